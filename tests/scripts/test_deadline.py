"""The deadline of `.ci/run`. The tests change the table of usual times, and so need not wait."""

import fcntl
import os
import re

import pytest
from scripts.clones import ROOT, parts_of

PARTS = sorted(os.listdir(ROOT / "scripts/parts"))


def set_times(clone, **times):
    """All other steps take no time, and do not measure the speed."""
    steps = [*PARTS, "install-packages", "build-releases"]
    table = dict.fromkeys(steps, "usual = 0, cold = 0") | times
    lines = [f"{name} = {{ {time} }}\n" for name, time in table.items()]
    (clone.root / ".ci/usual-times.toml").write_text("".join(lines))


def add_test(clone, folder):
    (clone.root / "tests" / folder).mkdir(exist_ok=True)
    (clone.root / "tests" / folder / "test_it.py").write_text("def test_it(): assert True\n")


def ci(clone, *arguments):
    return clone.run(".ci/run", *arguments, KEYSTEAD_RELEASES="releases")


def left_out(done):
    return sorted("".join(re.findall(r"^LEFT OUT.*: (.*)", done.stdout, re.MULTILINE)).split())


def test_parts_that_cannot_end_in_time_are_named_with_a_command_that_runs_them(clone):
    long = ["console", "helm", "root"]
    set_times(clone, **dict.fromkeys(long, "usual = 601"))
    for name in long:
        clone.part(name, "echo a long part ran")
    for folder in "console", "helm", "cluster":
        add_test(clone, folder)
    done = ci(clone, "--deadline=10")
    assert (done.returncode, left_out(done)) == (0, long), done.stdout
    assert sorted(parts_of(done) + long) == PARTS
    assert "a long part ran" not in done.stdout

    command = re.search("This command runs them: (.*)", done.stdout)[1]
    assert sorted(parts_of(clone.run("sh", "-c", command))) == long


def test_the_basic_parts_run_after_the_deadline_and_their_failure_counts(clone):
    clone.part("cluster", "exit 1")
    clone.lacks("dockerd")
    done = ci(clone, "--deadline=0")
    assert done.returncode == 1
    assert "FAILED: cluster" in done.stdout and "was called" not in done.stdout
    assert parts_of(done) == parts_of(clone.run("scripts/test"))
    assert sorted(parts_of(done) + left_out(done)) == PARTS


def test_a_left_out_part_hides_neither_a_failure_nor_a_forgotten_test(clone):
    set_times(clone, helm=f"usual = {80 * 60}")
    clone.part("chaos", "exit 1")
    add_test(clone, "console")
    done = ci(clone)
    assert (done.returncode, left_out(done)) == (1, ["helm"])
    assert "FAILED: chaos" in done.stdout
    assert "are not slow:\n  tests/console/test_it.py" in done.stdout


def test_a_slow_machine_leaves_out_what_a_usual_one_has_time_for(clone):
    set_times(clone, cluster="usual = 0.01", helm="usual = 60")
    clone.part("cluster", "sleep 1")
    assert left_out(ci(clone)) == ["helm"]


def test_a_part_is_expected_to_take_longer_until_it_has_filled_the_cache(clone):
    set_times(clone, helm="usual = 1, cold = 601", deploy="usual = 1, cold = 6000")
    assert left_out(ci(clone)) == ["deploy"]
    assert left_out(ci(clone, "--deadline=10")) == ["deploy"]


def test_releases_are_not_built_without_time_for_it(clone):
    done = clone.run(".ci/run", "--deadline=10")
    assert done.returncode == 0, done.stdout
    assert "runs them: scripts/build-release && .ci/run releases " in done.stdout


def test_without_a_deadline_all_parts_run(clone):
    set_times(clone, helm="usual = 1e9")
    done = ci(clone, "--deadline=none")
    assert (done.returncode, sorted(parts_of(done))) == (0, PARTS)


def test_a_part_that_hangs_is_stopped_with_its_servers_and_fails_the_run(clone):
    set_times(clone)
    # The run's clock starts anew just before the part, so a slow machine still reaches it.
    clone.part("workflow", 'echo "$EPOCHSECONDS 0.06" >"$(echo "$TMPDIR"/*/limits)"')
    clone.part("lint-features", "setsid flock server.lock sleep 600 &>/dev/null & sleep 600")
    done = ci(clone)
    assert (done.returncode, left_out(done)) == (1, ["lint-tools"])
    assert "lint-features was stopped" in done.stdout and "FAILED: lint-features" in done.stdout
    with (clone.root / "server.lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)


@pytest.mark.parametrize("words", ["--deadline=soon", "--deadline", "unit --deadline=5"])
def test_a_wrong_deadline_runs_nothing(clone, words):
    done = ci(clone, *words.split())
    assert (done.returncode, parts_of(done)) == (1, [])
    assert "error: --deadline=" in done.stdout
