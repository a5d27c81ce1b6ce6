"""The tasks of the gateways and of the team's console. None of these tests needs a cluster."""

import pathlib
import tempfile

import pytest
import urllib3
from sign_in.team import certify
from support import ports
from support.expect import ABSENT_ID
from support.node import ACCOUNT, Process, binary, eventually
from tasks.faults import OF_GATEWAYS, SECONDS, await_restart, await_stop, needs_hooks

pytestmark = needs_hooks
JOBS = {
    "tang": ["GatewayProbe", "TlsReload"],
    "xks": ["EndpointChoice", "TlsReload"],
    "kubernetes": ["GatewayProbe"],
    "console": ["GatewayProbe", "TlsReload"],
}
assert set(OF_GATEWAYS) <= {job for jobs in JOBS.values() for job in jobs}


class Gateway(Process):
    def __init__(self, kind, folder, faults):
        listen, operations, nobody = (f"127.0.0.1:{port}" for port in ports.take(3))
        self.operations = f"http://{operations}"
        _, certificate, key = certify(folder, "127.0.0.1")
        tls = [f"--listen={listen}", f"--tls-certificate={certificate}", f"--tls-key={key}"]
        endpoint = f"--endpoint-url=http://{nobody}"
        (folder / "xks").write_text(f"{'A' * 20} {'s' * 43}")
        (folder / "config").write_text(
            f"[default]\nendpoint_url = http://{nobody}\nregion = us-east-1\n"
            "aws_access_key_id = test\naws_secret_access_key = test\n"
        )
        options = {
            "tang": [*tls, endpoint],
            "xks": [*tls, f"--credentials={folder}/xks", f"--key={ABSENT_ID}"],
            "kubernetes": [endpoint, f"--key={ABSENT_ID}", f"--socket={folder}/kms.sock"],
            "console": [
                *tls,
                endpoint,
                f"--url=https://{listen}",
                f"--issuer=https://{nobody}",
                "--client-id=console",
                f"--account={ACCOUNT}",
            ],
        }
        self.arguments = [kind, "serve", *options[kind], f"--operations-listen={operations}"]
        self.environment = faults.environment | {"AWS_CONFIG_FILE": str(folder / "config")}

    def command(self):
        return [binary(), *self.arguments]

    def _serves(self):
        return "Serving" in pathlib.Path(self.printed.name).read_text()

    def has_faults(self):
        metrics = urllib3.request("GET", f"{self.operations}/metrics", timeout=SECONDS)
        return "\nkeystead_task_faults 1\n" in metrics.data.decode()


@pytest.fixture
def folder():
    # A short name, for the path of the plugin's socket.
    with tempfile.TemporaryDirectory(prefix="keystead-") as name:
        yield pathlib.Path(name)


@pytest.mark.parametrize("task", ["ClientListener", "OperationsPort"])
@pytest.mark.parametrize("kind", JOBS)
def test_a_panic_in_a_listener_stops_the_gateway(folder, faults, kind, task):
    gateway = Gateway(kind, folder, faults).start()
    with faults.panicking(task):
        await_stop(gateway, task)


@pytest.mark.parametrize(("kind", "task"), [(kind, job) for kind in JOBS for job in JOBS[kind]])
def test_a_job_restarts_and_the_metrics_say_so(folder, faults, kind, task):
    with faults.panicking(task):
        gateway = Gateway(kind, folder, faults).start()
        await_restart(gateway, task)
        assert gateway.has_faults()
    assert gateway.stop() == 0


def test_periodic_work_that_hangs_shows_in_the_metrics(folder, faults):
    with faults.late_after(2), faults.hanging("EndpointChoice"):
        gateway = Gateway("xks", folder, faults).start()
        eventually(gateway.has_faults, SECONDS, gateway.output)
    assert gateway.stop() == 0
