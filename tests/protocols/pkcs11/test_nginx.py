"""nginx serves TLS with the recipe of docs/use/pkcs11.md, and finds the module through p11-kit."""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import tempfile

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID
from protocols.pkcs11.signing_machine import PAGE, SigningMachine
from support import ports
from support.cluster import running
from support.node import eventually
from support.pages import blocks
from support.pkcs11_module import module_path

pytestmark = pytest.mark.root

WORKER_COUNT = 3
# With `reuseport`, the kernel spreads the connections over all workers.
CONFIGURATION = """
{top_of_recipe}
env KEYSTEAD_PKCS11_CONFIG;
user nobody nogroup;
worker_processes {worker_count};
pid {folder}/nginx.pid;
error_log {folder}/error.log;
events {{}}

http {{
    access_log off;
    client_body_temp_path {folder}/body;
    proxy_temp_path {folder}/proxy;
    fastcgi_temp_path {folder}/fastcgi;
    scgi_temp_path {folder}/scgi;
    uwsgi_temp_path {folder}/uwsgi;

    server {{
        listen 127.0.0.1:{port} ssl reuseport;
        {recipe}
        return 200 $pid;
    }}
}}
"""


class Nginx:
    """A daemon whose master runs as root, and whose workers do not."""

    def __init__(self, machine):
        self.machine = machine
        self.folder = machine.folder
        [self.port] = ports.take(1)
        top_of_recipe, recipe = blocks(PAGE, ["nginx"])["nginx"]
        configuration = CONFIGURATION.format(
            top_of_recipe=top_of_recipe,
            worker_count=WORKER_COUNT,
            folder=self.folder,
            port=self.port,
            recipe=recipe.replace("/etc/nginx", str(self.folder)),
        )
        (self.folder / "nginx.conf").write_text(configuration)

    def start(self):
        """In a mount namespace of the daemon's own, p11-kit knows only the tested module."""
        registry = self.folder / "modules"
        registry.mkdir()
        (registry / "keystead.module").write_text(f"module: {module_path()}\n")
        self.machine.run(
            "unset PKCS11_MODULE_PATH HOME\n"
            "unshare --mount sh -c 'mount --bind modules /usr/share/p11-kit/modules &&"
            f" exec /usr/sbin/nginx -e {self.folder}/error.log -c {self.folder}/nginx.conf'",
            AWS_CA_BUNDLE=shutil.copy(self.machine.node.authority, self.folder),
            KEYSTEAD_PKCS11_CONFIG=str(self.folder / "installed.toml"),
            KEYSTEAD_PKCS11_LOG="stderr",
        )
        pid_file = self.folder / "nginx.pid"
        eventually(lambda: pid_file.exists() and pid_file.read_text(), 30, self.errors)
        self.master = int(pid_file.read_text())

    def stop(self):
        os.kill(self.master, signal.SIGTERM)
        eventually(lambda: not (self.folder / "nginx.pid").exists(), 30, self.errors)

    def reload(self):
        """Returns when new workers have replaced all old ones."""
        old_workers = self.workers()
        os.kill(self.master, signal.SIGHUP)

        def is_reloaded():
            self.request()
            workers = self.workers()
            return len(workers) == WORKER_COUNT and workers.isdisjoint(old_workers)

        eventually(is_reloaded, 30, self.errors)

    def upgrade(self):
        """Replaces the master with a new process, as Debian's package does."""
        old_master = self.master
        pid_file = self.folder / "nginx.pid"
        old_pid_file = self.folder / "nginx.pid.oldbin"
        os.kill(old_master, signal.SIGUSR2)
        eventually(
            lambda: old_pid_file.exists() and pid_file.exists() and pid_file.read_text(),
            30,
            self.errors,
        )
        self.master = int(pid_file.read_text())
        os.kill(old_master, signal.SIGQUIT)
        eventually(lambda: not old_pid_file.exists(), 30, self.errors)
        eventually(lambda: len(self.workers()) == WORKER_COUNT, 30, self.errors)

    def workers(self):
        children = pathlib.Path(f"/proc/{self.master}/task/{self.master}/children")
        return set(map(int, children.read_text().split()))

    def errors(self):
        return (self.folder / "error.log").read_text()

    def request(self, version=ssl.TLSVersion.TLSv1_3):
        """Makes a full handshake, and returns the process id of the worker that has answered."""
        context = ssl.create_default_context(cafile=self.folder / "root.pem")
        context.minimum_version = context.maximum_version = version
        with (
            socket.create_connection(("127.0.0.1", self.port), timeout=30) as connection,
            context.wrap_socket(connection, server_hostname="localhost") as tls,
        ):
            tls.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return int(tls.makefile("rb").read().partition(b"\r\n\r\n")[2])

    def request_from_each_worker(self):
        """Returns the number of handshakes that this has taken."""
        waiting = self.workers()
        for count in range(1, 200):
            waiting.discard(self.request())
            if not waiting:
                return count
        pytest.fail(f"the workers {waiting} have answered no request: {self.errors()}")


@contextlib.contextmanager
def serving(cluster, spec):
    # The workers cannot enter the folders of pytest.
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        folder.chmod(0o755)
        machine = SigningMachine(cluster.nodes[0], folder, "web")
        machine.set_up(spec).get_certificate(ExtendedKeyUsageOID.SERVER_AUTH)
        [recipe] = machine.recipes("nginx")
        for number, node in enumerate(cluster.nodes):
            recipe = recipe.replace(f"https://kms-{number}.example:9470", node.endpoint)
        recipe = recipe.replace("sudo ", "").replace("/etc/keystead-pkcs11.toml", "installed.toml")
        assert ".example" not in recipe
        machine.run(recipe)
        nginx = Nginx(machine)
        nginx.start()
        try:
            eventually(lambda: len(nginx.workers()) == WORKER_COUNT, 30, nginx.errors)
            yield nginx
        finally:
            nginx.stop()
        assert "exited on signal" not in nginx.errors()


def user_id(process_id):
    status = pathlib.Path(f"/proc/{process_id}/status").read_text()
    return int(re.search(r"^Uid:\s+(\d+)", status, re.MULTILINE)[1])


@pytest.mark.parametrize(
    "spec", ["ECC_NIST_P256", pytest.param("RSA_2048", marks=pytest.mark.slow)]
)
def test_nginx_serves_through_a_reload_and_an_outage_until_its_key_is_disabled(spec):
    with running() as cluster, serving(cluster, spec) as nginx:
        machine = nginx.machine
        first, second, third = cluster.nodes

        def records():
            return machine.sign_records(cluster.nodes)

        def signature_count():
            return records().count((machine.caller, None))

        earlier_count = signature_count()
        handshake_count = nginx.request_from_each_worker()
        eventually(lambda: signature_count() >= earlier_count + handshake_count, 10, records)
        assert 0 not in map(user_id, nginx.workers())
        assert nginx.request(ssl.TLSVersion.TLSv1_2) in nginx.workers()

        nginx.reload()
        nginx.request_from_each_worker()

        # The workers call the first node. As it does not lead, its end causes no election.
        second.lead()
        first.kill()
        nginx.request_from_each_worker()
        nginx.reload()
        nginx.request_from_each_worker()

        kms = third.client()
        kms.disable_key(KeyId=machine.key_arn)
        for _ in range(2 * WORKER_COUNT):
            with pytest.raises(ssl.SSLError, match="INTERNAL_ERROR"):
                nginx.request()
        assert "is disabled" in nginx.errors()
        eventually(lambda: (machine.caller, "DisabledException") in records(), 10, records)

        kms.enable_key(KeyId=machine.key_arn)
        nginx.request_from_each_worker()


@pytest.mark.slow
def test_nginx_serves_while_each_node_in_turn_hangs_or_is_dead():
    with running() as cluster, serving(cluster, "ECC_NIST_P256") as nginx:
        for node in cluster.nodes:
            node.lead()
            node.pause()
            nginx.request_from_each_worker()
            node.resume()
            cluster.settle()

            node.lead()
            node.kill()
            nginx.request_from_each_worker()
            cluster.start()


@pytest.mark.slow
def test_nginx_keeps_its_credential_when_its_program_is_upgraded():
    with running() as cluster, serving(cluster, "ECC_NIST_P256") as nginx:
        nginx.upgrade()
        nginx.request_from_each_worker()
