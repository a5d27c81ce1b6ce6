"""`scripts/test` and its helpers, in a copy whose parts are a few lines of shell."""

import os
import re
import shlex
import shutil

import pytest
from scripts.clones import PYTEST, ROOT, parts_of

SKIPPING = """
import pytest
def test_runs(): assert True
@pytest.mark.parametrize("number", [1, 2])
def test_skips(number): pytest.skip("there is no frobnicator")
"""
SHARED = """
import pytest
def test_always(): assert True
@pytest.mark.slow
@pytest.mark.parametrize("number", range(7))
def test_slow(number): assert True
@pytest.mark.matrix
@pytest.mark.parametrize("number", range(30))
def test_cell(number): assert True
"""


def test_every_part_is_basic_or_extra(clone):
    basic, extra = (parts_of(clone.run("scripts/test", *more)) for more in ([], ["extra"]))
    assert sorted(basic + extra) == sorted(os.listdir(ROOT / "scripts/parts"))
    assert sorted(parts_of(clone.run("scripts/test", "all"))) == sorted(basic + extra)


@pytest.mark.parametrize("name", ["grpc", "packages"])
def test_a_failure_on_either_side_fails_the_extra_parts(clone, name):
    clone.part(name, "echo it broke; exit 1")
    done = clone.run("scripts/test", "extra")
    assert done.returncode == 1
    assert "it broke" in done.stdout and f"FAILED: {name}" in done.stdout


def test_a_failed_part_fails_the_run_and_the_others_still_run(clone):
    clone.part("lint", "exit 7")
    done = clone.run("scripts/test", "lint", "unit")
    assert (done.returncode, parts_of(done)) == (1, ["lint", "unit"])
    assert "FAILED: lint" in done.stdout


def test_the_report_repeats_the_end_of_a_failed_part_that_names_no_test(clone):
    clone.part("lint", "seq 1000 1100; echo violation: the node grew; exit 1")
    closing = clone.run("scripts/test", "lint", "unit").stdout.partition("FAILED: lint")[2]
    assert "violation: the node grew" in closing and "1000" not in closing.split()


def test_a_crash_of_pytest_is_no_skip(clone):
    clone.part("unit", "skipped one check; echo INTERNALERROR; exit 3")
    done = clone.run("scripts/test", "unit")
    assert done.returncode == 1
    assert "FAILED: unit" in done.stdout


def test_a_part_whose_tests_were_all_skipped_has_not_passed(clone):
    (clone.root / "skipping.py").write_text(SKIPPING)
    clone.part("unit", f"{PYTEST} skipping.py -k test_skips")
    assert re.search(r"^unit +skipped", clone.run("scripts/test", "unit").stdout, re.MULTILINE)


def test_missing_rust_is_named(clone):
    for name in "bash", "dirname", "realpath", "sed", "sha256sum", "cut", "git":
        (clone.bin / name).symlink_to(shutil.which(name))
    done = clone.run("scripts/test", "unit", HOME=str(clone.bin), PATH=str(clone.bin))
    assert done.returncode == 1
    assert "Rust is missing" in done.stdout


def test_relative_paths_hold_in_other_folders(clone):
    clone.part("unit", 'cd /; echo "in $CACHE and $KEYSTEAD_BIN"')
    done = clone.run("scripts/test", "unit", KEYSTEAD_CACHE="cache", KEYSTEAD_BIN="program")
    assert f"in {clone.root}/cache and {clone.root}/program" in done.stdout


def test_quotes_in_the_name_of_the_cache_delete_nothing(clone):
    (clone.root / "and").mkdir()
    done = clone.run("scripts/rocksdb", KEYSTEAD_CACHE=f"{clone.bin}/Bob's and Al's")
    assert "compiling RocksDB" in done.stdout
    assert (clone.root / "and").exists()


def test_an_interrupt_ends_the_run(clone):
    clone.part("lint", "trap 'exit 2' INT; trap '' PIPE; kill -INT 0; sleep 5")
    clone.part("unit", "echo went on")
    done = clone.run("env", "--default-signal=INT", "setsid", "--wait", "scripts/test")
    assert done.returncode == 130
    assert "went on" not in done.stdout


@pytest.mark.parametrize("words", [["nothing"], ["../test"], ["lint unit"], ["all", "lint"]])
def test_a_wrong_name_runs_nothing(clone, words):
    done = clone.run("scripts/test", *words)
    assert (done.returncode, parts_of(done)) == (1, [])
    assert re.search(f"error: .*'{words[0]}'", done.stdout)


@pytest.mark.parametrize(
    "body, count",
    [
        (f"{PYTEST} skipping.py", 2),
        ("skipped there is no frobnicator", 1),
        ("skipped there is no frobnicator; exit 3", 1),
        ("echo 'test it::works ... ignored, there is no frobnicator'", 1),
    ],
    ids=["pytest", "check", "part", "rust"],
)
def test_skips_are_counted_and_a_strict_run_needs_them_listed(clone, body, count):
    (clone.root / "skipping.py").write_text(SKIPPING)
    clone.part("unit", body)
    done = clone.run("scripts/test", "unit")
    assert done.returncode == 0, done.stdout
    assert f"{count} in unit: there is no frobnicator\n" in done.stdout
    assert re.search(rf"^total +\S+ +{count} ", done.stdout, re.MULTILINE)

    strict = clone.run(".ci/run", "unit")
    assert strict.returncode == 1
    assert "there is no frobnicator  NOT ALLOWED" in strict.stdout
    with (clone.root / "tests/allowed-skips.txt").open("a") as file:
        file.write("there is no frobnicator\n")
    assert clone.run(".ci/run", "unit").returncode == 0


def test_ci_runs_the_extra_parts_after_a_failure_and_still_fails(clone):
    clone.part("lint", "exit 1")
    done = clone.run(".ci/run", KEYSTEAD_RELEASES="releases")
    assert done.returncode == 1
    assert sorted(parts_of(done)) == sorted(os.listdir(ROOT / "scripts/parts"))


def test_ci_fails_if_no_part_runs_a_function_that_is_not_slow(clone):
    (clone.root / "tests/conformance/test_shared.py").write_text(SHARED)
    pytest = f"cd tests/conformance; {PYTEST} -p share --share 1/10"

    def ci(arguments):
        clone.part("unit", f"{pytest} {arguments}")
        return clone.run(".ci/run", KEYSTEAD_RELEASES="releases")

    done = ci("-m 'not slow'")
    assert done.returncode == 0, done.stdout
    assert "left out 1 of 3 test functions in Python.\n    1 that are slow\n" in done.stdout
    done = ci("-k 'not test_always'")
    assert done.returncode == 1
    assert "are not slow:\n  tests/conformance/test_shared.py::test_always\n" in done.stdout


def test_ci_does_not_miss_the_functions_of_a_skipped_part(clone):
    (clone.root / "tests/deploy/helm").mkdir()
    (clone.root / "tests/deploy/helm/test_shared.py").write_text(SHARED)
    clone.part("helm", "skipped a measurement; exit 3")
    done = clone.run(".ci/run", KEYSTEAD_RELEASES="releases")
    assert done.returncode == 0, done.stdout
    assert "2 of the skipped part helm" in done.stdout


def test_the_commit_chooses_the_sample(clone):
    clone.part("unit", 'echo "sample $KEYSTEAD_SEED $(share 1000000)"')

    def sample(**variables):
        done = clone.run("scripts/test", "unit", **variables)
        return re.search(r"^sample (\d+) (\d+)/1000000$", done.stdout, re.MULTILINE).groups()

    first = sample()
    clone.program("date", "echo 86400000000000")
    assert sample() == first
    clone.commit("second")
    assert sample()[0] != first[0]
    assert sample(KEYSTEAD_SEED=first[0]) == first
    assert "KEYSTEAD_SEED must be" in clone.run("scripts/test", KEYSTEAD_SEED="x").stdout


def test_each_file_is_in_one_share_and_the_core_files_in_all(clone):
    names = [f"test_{letter}.py" for letter in "abcde"]
    for name in names:
        (clone.root / "tests" / name).touch()
    clone.part("unit", 'echo "files:" $(share_of_files 2 "$ROOT/tests" test_c.py)')

    def files(seed):
        done = clone.run("scripts/parts/unit", KEYSTEAD_SEED=str(seed))
        return tuple(done.stdout.removeprefix("files:").split())

    one, other = {files(seed) for seed in range(1, 9)}
    assert sorted(one + other) == sorted([*names, "test_c.py"])


def test_the_shares_together_have_every_test(clone):
    (clone.root / "shared.py").write_text(SHARED)

    def collected(share):
        command = [*shlex.split(PYTEST), "-p", "share", "--collect-only", "--share", share]
        done = clone.run(*command, "shared.py", PYTHONPATH="tests/conformance")
        return set(re.findall(r"::(test_\S+)", done.stdout))

    everything, shares = collected("1/1"), [collected(f"{k}/3") for k in (1, 2, 3)]
    assert len(everything) == 38
    assert set.union(*shares) == everything
    assert [sum("slow" in name for name in share) for share in shares] == [3, 2, 2]
    assert all("test_always" in share for share in shares)


def test_a_share_has_each_of_two_functions_with_one_name(clone):
    cell = "    @pytest.mark.matrix\n    def test_cell(self): assert True\n"
    classes = "".join(f"class Test{name}:\n{cell}" for name in "ABC")
    (clone.root / "twins.py").write_text(f"import pytest\n{classes}")
    command = [*shlex.split(PYTEST), "-p", "share", "--share", "1/3", "twins.py"]
    assert "3 passed" in clone.run(*command, PYTHONPATH="tests/conformance").stdout


def test_the_basic_parts_install_nothing_of_the_extra_ones(clone):
    clone.lacks("dockerd", "prometheus", "javac", "node", "strace")
    done = clone.run("scripts/test")
    assert done.returncode == 0, done.stdout
    assert "was called" not in done.stdout


def test_missing_packages_are_named_before_anything_is_done(clone):
    clone.lacks("g++", "dockerd")
    done = clone.run("scripts/test", "all")
    assert (done.returncode, parts_of(done)) == (1, [])
    assert "installs them as root: g++ docker.io\n" in done.stdout.partition("was called")[0]


@pytest.mark.parametrize("version, says", [(None, ""), ("1.2.3", "going on with")])
def test_without_a_network_an_installed_toolchain_builds(clone, version, says):
    pinned = re.search(r'channel = "(.*)"', (ROOT / "rust-toolchain.toml").read_text())[1]
    clone.program(
        "rustup",
        f"""case "$1 $2" in
          "toolchain list" | "default ") echo "stable (default)" ;;
          "run stable") echo "rustc {version or pinned} (0 2000-01-01)" ;;
          *) exit 1 ;;
        esac""",
    )
    clone.program("rustc", "echo rustc 1.2.3")
    clone.part("unit", 'echo "builds with $RUSTUP_TOOLCHAIN"')
    done = clone.run("scripts/test", "unit", RUSTUP_TOOLCHAIN="", HOME=str(clone.bin))
    assert "builds with stable" in done.stdout
    assert says in done.stdout if says else "rustup" not in done.stdout


def test_nothing_beside_the_clone_is_executed(clone):
    program = clone.root.parent / "shared/rocksdb/use"
    program.parent.mkdir(parents=True)
    program.write_text("#!/bin/sh\necho executed >&2\n")
    program.chmod(0o755)
    # It has no Cargo.toml, so it fails when it begins to compile.
    done = clone.run("scripts/rocksdb")
    assert "compiling RocksDB" in done.stdout
    assert "executed" not in done.stdout + clone.run("scripts/test", "unit").stdout
    assert "executed" in clone.run(".ci/run", "unit").stdout


def test_a_prebuilt_rocksdb(clone):
    done = clone.run("scripts/rocksdb", ROCKSDB_LIB_DIR=str(clone.bin))
    assert done.returncode == 1
    assert "has neither librocksdb.a nor librocksdb.so" in done.stdout
    (clone.bin / "librocksdb.a").touch()
    done = clone.run("scripts/rocksdb", ROCKSDB_LIB_DIR=str(clone.bin))
    assert f"ROCKSDB_LIB_DIR={clone.bin} ROCKSDB_STATIC=1" in done.stdout


@pytest.mark.parametrize(
    "version, error", [("9.9.9", "of: 0.1.0 0.2.0 0.3.0"), ("0.1.0", "lacks commit e3eb8a6")]
)
def test_a_release_that_cannot_be_built(clone, version, error):
    done = clone.run("scripts/build-release", version)
    assert done.returncode == 1
    assert error in done.stdout
