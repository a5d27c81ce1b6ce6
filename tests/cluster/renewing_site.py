"""A cluster with the certificates of a recovery kit, and a clock that jumps.

`keystead cluster install` needs root, so `install` here puts the same files in place.
"""

import contextlib
import pathlib
import subprocess
import tempfile

from cluster.machine_clock import MachineClock
from data import machine_secrets
from support.certificates import DAY
from support.cluster import SETTLE_SECONDS, Cluster
from support.node import REGION, binary, clean_environment, eventually

PASSPHRASE = "open sesame, please"


class Site(Cluster):
    """The kit's machines have the members' names, and its load balancer is `localhost`.

    `names` are instead the name of the only machine, and that of a load balancer if there is one.
    """

    def __init__(self, folder, size, first_program, settings=None, names=None, options=()):
        self.clock = MachineClock(folder)
        super().__init__(folder, settings, self.clock.environment, size=size)
        balancers = ["localhost"]
        if names:
            self.nodes[0].name, *balancers = names
        machines = ",".join(node.name for node in self.nodes)
        options = f"--region={REGION}", f"--machines={machines}", *options
        options += tuple(f"--load-balancer={name}" for name in balancers)
        self.first_summary = self.prepare("prod", *options, program=first_program)
        self.bundle.write_bytes((folder / "prod/admin/ca.pem").read_bytes())
        for node in self.nodes:
            self.install(node)

    @property
    def sections(self):
        return super().sections | {"client_ca": []}

    def on_laptop(self, *arguments, program=None):
        how = {"input": f"{PASSPHRASE}\n", "capture_output": True, "text": True, "timeout": 120}
        command, environment = [program or binary(), *arguments], self.environment
        return subprocess.run(command, cwd=self.folder, env=clean_environment(**environment), **how)

    def prepare(self, directory, *options, program=None):
        """A new kit becomes `recovery-kit.txt`, and its folders are those that `install` takes."""
        done = self.on_laptop("cluster", "prepare", directory, *options, program=program)
        assert done.returncode == 0, done.stderr
        kit = self.folder / directory / "recovery-kit.txt"
        if kit.exists():
            (self.folder / kit.name).write_text(kit.read_text())
            self.newest = kit.parent
        return done.stdout

    def from_kit(self, directory, *options):
        return self.prepare(directory, "--kit=recovery-kit.txt", *options)

    def install(self, node):
        source = self.newest / "machines" / node.name
        secrets = machine_secrets.read(source / "secrets.enc", PASSPHRASE)
        certificate = (source / "tls.crt").read_text()
        files = {"certificate": node.folder / "tls.crt", "key": node.folder / "tls.key"}
        node.data.mkdir(mode=0o700, parents=True, exist_ok=True)
        files["key"].write_text(secrets["tls_key"])
        files["certificate"].write_text(certificate)
        self.operators_file.write_text(secrets["operator_ca"])
        if issuer := secrets.get("issuer"):
            self.hand_over(node, issuer)
        node.own["tls"] = {name: str(file) for name, file in files.items()}
        if "\nrenew = true" in (source / "keystead.toml").read_text():
            node.own["tls"]["renew"] = True
        node.configure()

    def hand_over(self, node, issuer):
        (node.data / "draft").write_text(issuer + (node.folder / "tls.crt").read_text())
        (node.data / "draft").replace(node.data / "tls-issuer.pem")

    def issuers(self):
        """Returns the issuer of each machine in the newest folders."""
        files = self.newest.glob("machines/*/secrets.enc")
        return {
            file.parent.name: machine_secrets.read(file, PASSPHRASE)["issuer"] for file in files
        }

    def take_step(self, _place, words):
        """Runs a command of a health finding."""
        match words:
            case ["keystead", "cluster", "prepare", *rest]:
                self.prepare(*rest)
            case ["scp", "-r", source, _]:
                assert (self.folder / source).parent == self.newest / "machines"
            case ["ssh", "-t", _, "sudo", "keystead", "cluster", "install", host]:
                self.install(next(node for node in self.nodes if node.name == host))
            case ["sudo", "systemctl", "restart", "keystead"]:
                self.stop()
                self.start()
            case ["keystead", *rest, "--profile", profile]:
                done = self.use(profile, *rest)
                assert done.returncode == 0, done.stderr
            case _:
                raise AssertionError(words)

    def use(self, profile, *arguments, node=None):
        address = f"--address=localhost:{(node or self.nodes[0]).ports['operators']}"
        command = arguments or ["status"]
        return self.on_laptop(*command, f"--profile={self.folder / profile}", address)

    def renews(self, profile, node=None):
        """Whether one command replaces the profile's certificate."""
        file = self.folder / profile / "operator.crt"
        before = file.read_text()
        self.use(profile, node=node)
        return file.read_text() != before

    def is_trusted(self, node, in_days=0):
        """Whether OpenSSL will accept what the node serves now, with the clients' CAs."""
        time = int((self.clock.now() + in_days * DAY).timestamp())
        command = f"openssl s_client -connect 127.0.0.1:{node.ports['clients']} -attime {time}"
        command += f" -CAfile {self.bundle} -verify_hostname {node.name} -verify_return_error"
        command += " -x509_strict"
        done = subprocess.run(command.split(), input=b"", capture_output=True, timeout=60)
        return done.returncode == 0

    def wait(self, holds):
        eventually(holds, SETTLE_SECONDS, self.last_words)

    def await_renewal(self, *nodes):
        nodes = nodes or self.nodes
        self.wait(lambda: all(self.is_trusted(node, days) for node in nodes for days in (0, 330)))

    def await_issuers(self):
        self.wait(lambda: not any((node.data / "tls-issuer.pem").exists() for node in self.nodes))


@contextlib.contextmanager
def prepared(size=1, first_program=None, members_program=None, **more):
    """`first_program` writes the first kit. Both programs default to the one under test."""
    with tempfile.TemporaryDirectory(prefix="keystead-") as folder:
        site = Site(pathlib.Path(folder), size, first_program, **more)
        for node in site.nodes:
            node.program = members_program
        try:
            site.form().await_issuers()
            yield site
            site.stop()
        finally:
            site.kill()
