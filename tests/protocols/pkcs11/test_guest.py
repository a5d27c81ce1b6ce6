"""The module is a good guest in the process of a C program. `guest/host.c` is that program."""

import contextlib
import hashlib
import os
import re
import signal
import subprocess

import pytest
from protocols.pkcs11.guest import Key, Result, signals_in, status_field
from protocols.pkcs11.guest.fixtures import (  # noqa: F401
    host_program,
    signing_key,
    start_host,
    tls_node,
)
from support.node import ACCOUNT, eventually, serving
from support.pkcs11_module import module_path

# ruff: noqa: F811

SPECS = ["RSA_2048", "ECC_NIST_P521", "ECC_SECG_P256K1", "ECC_NIST_EDWARDS25519", "ML_DSA_87"]
# What a thread may get if another one calls C_Finalize meanwhile.
AFTER_FINALIZE = {
    Result.OK,
    Result.CRYPTOKI_NOT_INITIALIZED,
    Result.SESSION_HANDLE_INVALID,
    Result.SESSION_CLOSED,
    Result.FUNCTION_CANCELED,
}


def quick_and_slow(quick_count, slow_count):
    counts = [quick_count, pytest.param(slow_count, marks=pytest.mark.slow)]
    return pytest.mark.parametrize("count", counts)


def connections_of(host):
    """Returns the host's TCP sockets, as /proc names them."""
    tables = (table.read_text().splitlines()[1:] for table in (host.proc / "net").glob("tcp*"))
    tcp_sockets = {f"socket:[{row.split()[9]}]" for rows in tables for row in rows}
    return tcp_sockets.intersection(host.descriptors().values())


def await_signatures(host, count):
    wanted = len(host.signatures()) + count
    eventually(lambda: len(host.signatures()) >= wanted, 120, host.describe)


def await_threads(host, count):
    """Waits, because a thread that has resolved a name may stay for a moment."""
    eventually(lambda: len(host.threads()) == count, 30, host.threads)


class TestLibrary:
    def test_it_imports_no_allocator_that_only_some_hosts_have(self):
        command = ["nm", "--dynamic", "--undefined-only", "--just-symbols", module_path()]
        imports = subprocess.check_output(command, text=True)
        assert "malloc" in imports
        assert "sdallocx" not in imports and "OPENSSL_memory" not in imports

    def test_it_exports_only_the_entry_points(self):
        command = ["nm", "--dynamic", "--defined-only", "--just-symbols", module_path()]
        symbols = subprocess.check_output(command, text=True).split()
        assert sorted(symbols) == ["C_GetFunctionList", "C_GetInterface", "C_GetInterfaceList"]

    def test_it_stays_loaded_and_needs_only_the_runtime_of_c(self):
        section = subprocess.check_output(["readelf", "--dynamic", module_path()], text=True)
        assert "NODELETE" in section
        needed = set(re.findall(r"\(NEEDED\).*\[lib(\w+)\.so", section))
        assert "c" in needed
        assert needed <= {"c", "m", "dl", "pthread", "rt", "gcc_s"}


class TestFork:
    def test_children_sign_and_the_parent_keeps_its_connection(self, start_host):
        host = start_host().open()
        # The first of these children has a parent that has never signed.
        for behaviour in ("goes-on", "initializes", "clears-variables", "forks"):
            host.fork(behaviour)
            host.succeed("sign")
        connections = connections_of(host)
        for behaviour in ("goes-on", "initializes", "finalizes", "exits"):
            host.fork(behaviour)
            host.succeed("sign")
        assert connections and connections_of(host) == connections
        assert len(host.signatures()) == 15
        assert host.log() == ""

    @pytest.mark.parametrize("behaviour", ["goes-on", "initializes"])
    @quick_and_slow(8, 300)
    def test_while_threads_sign(self, start_host, behaviour, count):
        host = start_host().open()
        host.ask("start-signing 4")
        host.fork(behaviour, count)
        assert set(host.stop_threads()) == {Result.OK}, host.describe()

    @quick_and_slow(15, 600)
    def test_while_a_thread_initializes_connects_and_finalizes(self, start_host, count):
        host = start_host().open()
        host.ask("start-restarting")
        host.fork("initializes", count)
        assert set(host.stop_threads()) == {Result.OK}, host.describe()


class TestThreads:
    def test_each_of_many_threads_gets_the_signature_of_its_own_message(self, start_host):
        host = start_host().open()
        host.ask("start-signing 64")
        await_signatures(host, 128)
        results = host.stop_threads()
        assert results == {Result.OK: len(host.signatures())}, host.describe()

    @quick_and_slow(3, 100)
    def test_finalize_while_others_sign(self, start_host, count):
        host = start_host().open()
        host.ask("start-signing 8")
        for _ in range(count):
            await_signatures(host, 8)
            host.succeed("finalize", "initialize")
        host.succeed("finalize")
        assert set(host.stop_threads()) <= AFTER_FINALIZE, host.describe()
        await_threads(host, 0)
        assert not connections_of(host)

    @pytest.mark.matrix
    @pytest.mark.parametrize("spec", SPECS)
    def test_a_thread_with_a_small_stack_does_everything(self, start_host, tls_node, spec):
        host = start_host(key=Key.create(tls_node.client(), spec))
        host.ask("load")
        host.succeed("with-stack 64")
        assert len(host.signatures()) == 1


class TestUnloading:
    def test_loading_again_leaves_no_thread_and_no_more_descriptors(self, start_host):
        host = start_host()
        descriptors = []
        for _ in range(4):
            host.open().succeed("sign", "finalize")
            host.ask("unload")
            await_threads(host, 0)
            descriptors.append(host.descriptors())
        assert descriptors[-1] == descriptors[0]

    def test_unloading_without_finalize_does_no_harm(self, start_host):
        host = start_host().open()
        host.succeed("sign")
        host.ask("unload")
        host.fork("exits")
        host.ask("load")
        assert host.result_of("initialize") == Result.CRYPTOKI_ALREADY_INITIALIZED
        host.succeed("sign")

    @pytest.mark.slow
    def test_the_host_may_exit_while_threads_sign(self, start_host):
        host = start_host().open()
        host.ask("start-signing 8")
        await_signatures(host, 20)
        host.process.stdin.close()
        assert host.process.wait(30) == 0, host.describe()


class TestProcess:
    def test_the_settings_of_the_process_stay(self, start_host):
        host = start_host()

        def settings():
            fields = ("Umask", "SigBlk", "NoNewPrivs", "Seccomp", "VmLck")
            return {name: status_field(host.proc, name) for name in fields} | {
                "handlers and dumpable flag": host.ask("settings"),
                "limits": (host.proc / "limits").read_text(),
                "core dump filter": (host.proc / "coredump_filter").read_text(),
                "folder": (host.proc / "cwd").resolve(),
            }

        before = settings()
        host.open().succeed("sign")
        assert settings() == before
        host.succeed("finalize")
        assert settings() == before
        assert host.stderr() == ""

    def test_its_one_thread_blocks_all_signals(self, start_host):
        host = start_host().open()
        host.succeed("sign")
        catchable = signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}
        for thread in host.threads():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                assert signals_in(status_field(thread, "SigBlk")) >= catchable
        await_threads(host, 1)

    def test_programs_that_the_host_starts_inherit_no_descriptor(self, start_host):
        host = start_host()
        own_descriptors = host.descriptors().keys()
        host.open().succeed("sign")
        await_threads(host, 1)
        added = host.descriptors().keys() - own_descriptors
        assert added
        for number in added:
            flags = re.search(r"flags:\s+(\d+)", (host.proc / f"fdinfo/{number}").read_text())[1]
            assert int(flags, 8) & os.O_CLOEXEC, host.descriptors()[number]

    @pytest.mark.matrix
    @pytest.mark.parametrize("is_openssl_first", [True, False])
    def test_a_host_with_its_own_openssl(self, start_host, is_openssl_first):
        host = start_host()
        digest = hashlib.sha256(b"text").hexdigest()
        if is_openssl_first:
            assert host.ask("openssl text") == digest
        host.open().succeed("sign")
        assert host.ask("openssl text") == digest
        host.succeed("sign", "finalize")
        assert host.ask("openssl text") == digest

    @pytest.mark.slow
    def test_a_killed_node_raises_no_sigpipe(self, start_host, tmp_path):
        with serving(tmp_path / "node") as server:
            server.settings = {"listen": {"clients": f"127.0.0.1:{server.port}"}}
            host = start_host(node=server, key=Key.create(server.client())).open()
            assert signal.SIGPIPE not in signals_in(status_field(host.proc, "SigIgn"))
            host.ask("start-signing 8")
            await_signatures(host, 20)
            server.process.kill()
            server.process.wait()
            server.configure().start()
            await_signatures(host, 20)
            assert set(host.stop_threads()) <= {Result.OK, Result.DEVICE_ERROR}, host.describe()


@pytest.mark.long
class TestPackagedModule:
    """These need a module that was built alone, as that of the packages is.

    In a build of the whole workspace, tokio has its feature `signal`, and keeps two sockets open.
    """

    def test_finalize_closes_all_descriptors(self, start_host):
        host = start_host()
        descriptors = host.descriptors()
        host.open().succeed("sign", "finalize")
        await_threads(host, 0)
        assert host.descriptors() == descriptors

    def test_a_child_may_close_the_descriptors_that_it_inherits(self, start_host):
        host = start_host().open()
        host.succeed("sign")
        host.fork("closes-files")
        host.succeed("sign")


class TestAtRest:
    """strace shows what the module does before its first signature."""

    def start_traced(self, start_host, trace, **variables):
        wrapper = ["strace", "--follow-forks", "--trace=%file,%process,%network", "-o", trace]
        return start_host(
            wrapper=wrapper,
            AWS_ACCESS_KEY_ID=None,
            AWS_SHARED_CREDENTIALS_FILE=str(trace.with_name("aws-credentials")),
            AWS_CONFIG_FILE=str(trace.with_name("aws-config")),
            **variables,
        )

    def activities(self, trace):
        return set(re.findall(r"clone|socket|aws-credentials|aws-config", trace.read_text()))

    def test_without_its_file_it_has_no_slot_and_does_nothing(self, start_host, tmp_path):
        trace = tmp_path / "trace"
        absent = str(tmp_path / "absent.toml")
        host = self.start_traced(start_host, trace, KEYSTEAD_PKCS11_CONFIG=absent)
        host.ask("load")
        host.succeed("initialize")
        assert host.ask("slots") == "0"
        host.succeed("finalize")
        assert absent in trace.read_text()
        assert self.activities(trace) == set()
        assert host.stderr() == ""

    def test_with_its_file_it_waits_for_the_first_signature(self, start_host, tls_node, tmp_path):
        key_id, secret = tls_node.credentials(ACCOUNT)
        profile = f"[default]\naws_access_key_id = {key_id}\naws_secret_access_key = {secret}\n"
        (tmp_path / "aws-credentials").write_text(profile)
        trace = tmp_path / "trace"
        host = self.start_traced(start_host, trace).open()
        assert self.activities(trace) == set()
        host.succeed("sign")
        assert self.activities(trace) == {"clone", "socket", "aws-credentials", "aws-config"}
