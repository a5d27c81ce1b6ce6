"""`scripts/test`, `scripts/lint`, `.ci/run` and their helpers, in a copy that compiles nothing."""

import re
import shutil

import pytest
from scripts.clones import ROOT

TWO_TESTS = """
import pathlib, pytest
@pytest.mark.core
def test_core(): pathlib.Path("core.ran").touch(exist_ok=False)
def test_extra(): pathlib.Path("extra.ran").touch(exist_ok=False)
"""
CLIENT = """
import os
import boto3
from botocore.utils import get_environ_proxies as proxies
def test_it():
    assert boto3.Session().region_name is None
    assert "KEYSTEAD_PROFILE" not in os.environ
    assert not proxies("http://127.0.0.1") and not proxies("http://own.invalid")
    assert proxies("http://downloads.invalid")
"""


@pytest.fixture
def clone(clone):
    clone.write("tests/test_two.py", TWO_TESTS)
    return clone


def ran(clone):
    return {file.stem for file in clone.root.glob("tests/*.ran")}


def ci(clone, *arguments):
    return clone.run(".ci/run", *arguments, KEYSTEAD_RELEASES="releases")


@pytest.mark.parametrize("failing", [None, "rust", "lint", "extra"])
def test_ci_runs_each_test_once_and_goes_on_after_a_failure(clone, failing):
    clone.cargo(f"touch tests/rust.ran; [ {failing} != rust ]")
    clone.script("scripts/checks/clippy", f"[ {failing} != lint ]")
    clone.script("scripts/checks/site", "touch tests/lint.ran")
    clone.write("tests/test_more.py", f"def test_it(): assert {failing != 'extra'}")
    done = ci(clone)
    assert done.returncode == bool(failing), done.stdout
    assert ran(clone) == {"rust", "core", "lint", "extra"}


def test_ci_builds_the_program_and_the_rust_tests_with_the_same_settings(clone):
    with (clone.root / "scripts/lib/common.sh").open("a") as file:
        file.write('cargo_in() { printf "%s\\n" "$@" | grep optimised >>"$ROOT/settings"; }\n')
    done = ci(clone)
    assert done.returncode == 0, done.stdout
    settings = set((clone.root / "settings").read_text().splitlines())
    assert settings == {f"--config={clone.root}/.ci/optimised.toml"}


def test_after_the_deadline_the_promises_are_tested_and_the_rest_is_named(clone):
    done = ci(clone, "--deadline=0")
    assert (done.returncode, ran(clone)) == (0, {"core"}), done.stdout
    assert "LEFT OUT; this runs them: scripts/test test_two.py\n" in done.stdout


@pytest.mark.parametrize("words", [["--deadline=soon"], ["--deadline=5", "api"], ["--deadline"]])
def test_a_wrong_deadline_runs_nothing(clone, words):
    done = ci(clone, *words)
    assert (done.returncode, ran(clone)) == (1, set())
    assert "usage: .ci/run" in done.stdout


@pytest.mark.parametrize("script", ["scripts/test", "scripts/lint"])
@pytest.mark.parametrize("word", ["nothing", "../scripts/test", "", "-x"])
def test_a_wrong_name_runs_nothing(clone, script, word):
    done = clone.run(script, word)
    assert (done.returncode, ran(clone)) == (1, set())
    assert re.search(f"error: .*'{word}'", done.stdout)


def test_a_path_may_start_in_the_current_folder(clone):
    assert clone.run("scripts/test", "tests/test_two.py::test_extra").returncode == 0
    assert ran(clone) == {"extra"}


def test_a_strict_run_needs_the_skip_of_a_linter_listed(clone):
    clone.script("scripts/checks/site", "skipped there is no frobnicator")
    assert clone.run("scripts/lint", "site").returncode == 0
    assert clone.run("scripts/lint", "site", KEYSTEAD_STRICT_TESTS="1").returncode == 1


def test_each_ignored_rust_test_has_an_allowed_reason():
    sources = "".join(file.read_text() for file in ROOT.glob("crates/**/*.rs"))
    reasons = set(re.findall(r'#\[ignore(?: = "(.*)")?\]', sources))
    allowed = set((ROOT / "tests/allowed-skips.txt").read_text().splitlines()) - {""}
    assert set() < reasons <= allowed


def test_an_interrupt_ends_the_run(clone):
    clone.cargo("trap 'exit 2' INT; kill -INT 0; sleep 5")
    done = clone.run("env", "--default-signal=INT", "setsid", "--wait", "scripts/test")
    assert (done.returncode, ran(clone)) == (130, set())


def test_a_run_that_passes_leaves_nothing_and_its_peak_is_shown(clone):
    clone.cargo('head -c 2500000 /dev/urandom >"$(mktemp)"')
    assert "held at most 3 MB" in clone.run("scripts/test", "rust").stdout
    assert not list(clone.temporary.iterdir())


def test_a_strict_run_fails_beyond_two_gigabytes(clone):
    clone.program("du", "echo 2001")
    done = clone.run("scripts/test", KEYSTEAD_STRICT_TESTS="1")
    assert done.returncode == 1
    assert "may hold 2000 MB" in done.stdout


def test_quotes_in_the_name_of_the_cache_delete_nothing(clone):
    (clone.root / "and").mkdir()
    clone.write("sources/build_version.cc", "")
    cache = f"{clone.bin}/Bob's and Al's"
    script = "crates/base/rocksdb-library/compile"
    done = clone.run(script, "quick", "sources", KEYSTEAD_CACHE=cache)
    assert "compiling RocksDB" in done.stdout
    assert (clone.root / "and").exists()


def test_missing_rust_is_named(clone):
    for name in "bash", "dirname", "realpath", "sed", "sha256sum", "cut", "git":
        (clone.bin / name).symlink_to(shutil.which(name))
    done = clone.run("scripts/test", "rust", HOME=str(clone.bin), PATH=str(clone.bin))
    assert done.returncode == 1
    assert "Rust is missing" in done.stdout


def test_relative_paths_hold_in_other_folders(clone):
    clone.cargo('cd /; echo "in $CACHE and $KEYSTEAD_BIN"')
    done = clone.run("scripts/test", "rust", KEYSTEAD_CACHE="cache", KEYSTEAD_BIN="program")
    assert f"in {clone.root}/cache and {clone.root}/program" in done.stdout


def test_the_commit_chooses_the_sample(clone):
    clone.cargo('echo "sample $KEYSTEAD_SEED"')

    def sample(**variables):
        done = clone.run("scripts/test", "rust", **variables)
        return re.search(r"^sample (\d+)$", done.stdout, re.MULTILINE).groups()

    first = sample()
    clone.program("date", "echo 86400000000000")
    assert sample() == first
    clone.commit("second")
    assert sample()[0] != first[0]
    assert sample(KEYSTEAD_SEED=first[0]) == first
    assert "KEYSTEAD_SEED must be" in clone.run("scripts/test", KEYSTEAD_SEED="x").stdout


def test_the_core_tests_install_nothing_of_the_extra_ones(clone):
    clone.lacks("dockerd", "prometheus", "javac", "node", "strace")
    done = clone.run("scripts/test")
    assert done.returncode == 0, done.stdout
    assert "was called" not in done.stdout


def test_missing_packages_are_named_before_anything_is_done(clone):
    clone.lacks("g++", "dockerd")
    done = clone.run("scripts/test", "all")
    assert (done.returncode, ran(clone)) == (1, set())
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
    clone.cargo('echo "builds with $RUSTUP_TOOLCHAIN"')
    done = clone.run("scripts/test", "rust", RUSTUP_TOOLCHAIN="", HOME=str(clone.bin))
    assert "builds with stable" in done.stdout
    assert says in done.stdout if says else "rustup" not in done.stdout


def test_nothing_beside_the_clone_is_executed(clone):
    program = clone.root.parent / "shared/rocksdb/use"
    program.parent.mkdir(parents=True)
    program.write_text("#!/bin/sh\necho executed >&2\n")
    program.chmod(0o755)
    # It has no Cargo.toml, so it fails when it begins to compile.
    done = clone.run("scripts/rocksdb")
    assert "executed" not in done.stdout + clone.run("scripts/test", "rust").stdout
    assert "executed" in ci(clone, "--deadline=none").stdout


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


def test_rocksdb_static_needs_a_folder(clone):
    clone.cargo('echo "static: ${ROCKSDB_STATIC-unset}"')
    for folder, seen in ("", "unset"), ("prebuilt", "1"):
        done = clone.run("scripts/test", "rust", ROCKSDB_STATIC="1", ROCKSDB_LIB_DIR=folder)
        assert f"static: {seen}" in done.stdout


def test_built_programs_need_no_compiler(clone):
    clone.lacks("g++")
    done = clone.run("scripts/test", "test_two.py", KEYSTEAD_BIN="a", KEYSTEAD_HARNESS="b")
    assert done.returncode == 0, done.stdout


def test_clients_get_neither_the_profile_nor_the_proxy_of_the_user(clone):
    clone.write("config", "[default]\nregion = mars")
    clone.write("tests/test_client.py", CLIENT)
    aws = {"AWS_PROFILE": "gone", "AWS_CONFIG_FILE": str(clone.root / "config")}
    proxy = {"http_proxy": "http://proxy.invalid", "NO_PROXY": "own.invalid"}
    done = clone.run("scripts/test", "test_client.py", KEYSTEAD_PROFILE="prod", **aws, **proxy)
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize(
    "words",
    [
        "cluster test_one.py",
        "cluster -x tests/cluster/test_one.py::test_it",
        "conformance cluster --ignore cluster/test_other.py",
    ],
)
def test_a_path_narrows_a_long_check(clone, words):
    clone.write("tests/cluster/test_one.py", "def test_it(): pass")
    clone.write("tests/cluster/test_other.py", "def test_it(): assert False")
    for folder in "recovery", "regions", "seals", "upgrades":
        (clone.root / "tests" / folder).mkdir()
    done = clone.run("scripts/long", *words.split(), "-n0")
    assert done.returncode == 0 and "1 passed" in done.stdout, done.stdout


@pytest.mark.parametrize(
    "word, advice",
    [("quick", "instead: scripts/test api"), ("conformance/test_two.py", "name: test_two.py")],
)
def test_a_former_name_leads_to_the_present_one(clone, word, advice):
    done = clone.run("scripts/test", word)
    assert done.returncode == 1 and advice in done.stdout


def run_real_cargo(clone, arguments="--version", **variables):
    shutil.copy(ROOT / "scripts/lib/common.sh", clone.root / "scripts/lib")
    clone.script("scripts/try", f'cargo_in "$ROOT" {arguments}')
    return clone.run("scripts/try", **variables)


def test_the_crates_of_another_checkout_are_compiled_again(clone, tmp_path):
    # The real Cargo is the judge, because its versions keep their fingerprints in different places.
    target = tmp_path / "shared-target"
    clone.write("Cargo.toml", '[package]\nname = "keystead-kms"\nedition = "2024"\n')
    clone.write("src/lib.rs", "")

    def compiles():
        done = run_real_cargo(clone, "check --offline", CARGO_TARGET_DIR=str(target))
        assert done.returncode == 0, done.stdout
        return "Checking keystead-kms" in done.stdout

    assert compiles()
    assert not compiles()
    (target / "checkout").write_text("/another/checkout\n")
    assert compiles()


def test_a_folder_without_rocksdb_is_refused_before_the_build(clone, tmp_path):
    done = run_real_cargo(clone, ROCKSDB_LIB_DIR=str(tmp_path))
    assert done.returncode == 1 and "neither librocksdb.a" in done.stdout
