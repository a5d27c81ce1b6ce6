"""A run ends, and leaves no server, if a test hangs or crashes or the script is killed."""

import fcntl

import pytest

# The server holds a lock for as long as it lives.
SERVING = """
import fcntl, os, pytest, subprocess, time
@pytest.fixture
def server():
    with open("lock", "x") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.Popen("sleep 120; true", shell=True, stdin=lock, start_new_session=True)
def hang(): time.sleep(120)
def test_it(server, request): """


def assert_server_has_ended(clone):
    with (clone.root / "tests/lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)


@pytest.mark.parametrize("body", ["hang()", "request.addfinalizer(hang); assert False"])
def test_a_test_that_hangs_is_stopped_and_shows_where(clone, body):
    clone.write("tests/test_a.py", SERVING + body)
    done = clone.run("scripts/test", ".", "-n1", KEYSTEAD_HANG_SECONDS="5")
    assert done.returncode == 1 and " in hang\n" in done.stdout, done.stdout
    assert_server_has_ended(clone)


def test_a_crashed_worker_fails_its_test_once(clone):
    clone.write("tests/test_a.py", SERVING + "os._exit(1)")
    clone.write("tests/test_b.py", "def test_it(): pass")
    done = clone.run("scripts/test", ".", "-n1")
    assert done.returncode == 1 and done.stdout.count("FAILED test_a.py::test_it") == 1, done.stdout
    assert_server_has_ended(clone)


def test_the_tests_end_with_a_killed_script(clone):
    clone.write("tests/test_a.py", SERVING + "os.kill(int(os.environ['SCRIPT']), 9); hang()")
    done = clone.run("sh", "-c", "SCRIPT=$$ exec scripts/test test_a.py")
    assert done.returncode == -9 and "passed" not in done.stdout, done.stdout
    assert_server_has_ended(clone)


def test_a_script_within_that_hangs_is_stopped(clone):
    clone.write("tests/inner/test_a.py", "def test_it(): pass")
    clone.script("tests/inner/within", "sleep 120")
    done = clone.run("scripts/test", "inner", "-n0", KEYSTEAD_HANG_SECONDS="1")
    assert done.returncode == 1 and "ended with status 124" in done.stdout, done.stdout


def test_only_long_checks_have_no_limit(clone):
    clone.cargo('echo "limit $KEYSTEAD_HANG_SECONDS"')
    clone.script("scripts/long.d/rust", "scripts/test rust")
    assert "limit 900" in clone.run("scripts/test", "rust").stdout
    assert "limit 0" in clone.run("scripts/long", "rust").stdout
