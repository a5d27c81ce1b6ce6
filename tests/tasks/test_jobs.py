"""Each job of a node restarts after a panic, periodic work that hangs is reported, and a request
that panics ends alone."""

import contextlib

import grpc
import pytest
from botocore.exceptions import BotoCoreError
from support import health
from support.archive_sites import encrypt, new_key, opens
from support.node import eventually
from tasks.busy_node import busy_node
from tasks.faults import (
    JOBS,
    PERIODIC,
    SECONDS,
    SECRET,
    await_restart,
    needs_hooks,
    of_nodes,
    task_of,
)

pytestmark = needs_hooks
# On the test's node, these have finished soon after its start.
ONLY_AT_START = ["AuditFirstReport"]
# While these hang, the jobs that they would start do not exist.
PARENTS = ["KeyStores", "RegionSenders"]
# No task that is well pauses for this long without saying so.
LATE_SECONDS = 15


@pytest.fixture(scope="module")
def node(tmp_path_factory, faults):
    with busy_node(tmp_path_factory.mktemp("node"), faults) as node:
        yield node


def reported(node, condition):
    return {task_of(finding["Subject"]) for finding in health.findings(node, condition)}


def test_health_has_a_failure_until_the_job_has_recovered(node, faults):
    node.restart()
    with faults.panicking("DueWork"):
        finding = health.see(node, "TaskFailed")
    assert (finding["Subject"], finding["Severity"]) == ("DueWork", "Critical")
    assert node.metric("keystead_task_faults") == 1 and node.is_ready
    with faults.recovered_after(1):
        health.see_end(node, "TaskFailed")
        assert node.metric("keystead_task_faults") == 0


@pytest.mark.parametrize("task", of_nodes(JOBS))
def test_a_job_restarts_after_a_panic(node, faults, task):
    with faults.panicking(task):
        if task in ONLY_AT_START:
            node.restart()
        if task == "KeyStoreConnection":
            node.store.disconnect()
            node.client().connect_custom_key_store(**node.store.named)
        await_restart(node, task)
        assert task in reported(node, "TaskFailed")
    kms = node.client()
    assert opens(kms, encrypt(kms, new_key(kms)))
    if task == "KeyStoreConnection":
        assert node.store.settled() == ("CONNECTED", None)


def test_all_periodic_work_is_reported_while_it_hangs(node, faults):
    def await_late(tasks):
        def unreported():
            return set(tasks) - reported(node, "TaskLate")

        eventually(lambda: not unreported(), SECONDS, unreported)

    children = [task for task in of_nodes(PERIODIC) if task not in PARENTS]
    with faults.late_after(LATE_SECONDS), contextlib.ExitStack() as hangs:
        hangs.enter_context(faults.hanging(*children))
        # Now no task is in a long pause.
        node.restart()
        hangs.enter_context(faults.hanging(*PARENTS))
        await_late(of_nodes(PERIODIC))
        assert health.see(node, "TaskLate")["Severity"] == "Critical"
        hangs.close()
        health.see_end(node, "TaskLate")


def test_a_request_that_panics_ends_alone(node, faults):
    kms = node.restart().client()
    with node.channel() as channel:
        states = []
        list_keys = channel.unary_unary("/keystead.kms.v1.KeyManagementService/ListKeys")
        list_keys(b"")
        channel.subscribe(states.append)
        with faults.panicking("Request"):
            with pytest.raises(BotoCoreError):
                kms.list_keys()
            with pytest.raises(grpc.RpcError):
                list_keys(b"")
        list_keys(b"")
        assert set(states) == {grpc.ChannelConnectivity.READY}
    assert opens(kms, encrypt(kms, new_key(kms)))
    assert node.output().count("panicked at") == 2 and SECRET not in node.output()
    assert not reported(node, "TaskFailed")
