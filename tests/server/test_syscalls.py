"""The kernel's view of changes."""

from support.tools import check_with_harness


def test_the_log_is_written_and_synced_before_the_reply():
    check_with_harness("syscalls")
