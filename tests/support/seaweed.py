"""SeaweedFS on loopback. Its S3 gateway is a process of its own, so that a test can end it."""

import json
import subprocess
from pathlib import Path

import botocore.config
import botocore.exceptions
from support import ports
from support.node import REGION, clean_environment, eventually, new_client

HOST = "127.0.0.1"
SERVERS = ("master", "volume", "filer", "s3")
ADMINISTRATOR = ("administrator", "administrator-secret")


def take_ports():
    """Two for each server. By SeaweedFS's convention, gRPC is 10,000 above the HTTP port."""
    while True:
        for_grpc = ports.take(len(SERVERS))
        for_http = [port - 10_000 for port in for_grpc]
        # `ports.take` gives out no lower port, so the claim of a gRPC port covers its HTTP port.
        if for_http[-1] < ports.FIRST_PORT and all(map(ports.is_free, for_http)):
            break
    numbers = {}
    for name, http_port, grpc_port in zip(SERVERS, for_http, for_grpc, strict=True):
        numbers |= {f"{name}.port": http_port, f"{name}.port.grpc": grpc_port}
    return numbers


class Seaweed:
    def __init__(self, program, folder):
        self.program, self.folder, self.processes = program, folder, {}
        self.ports = take_ports()
        self.endpoint = f"http://{HOST}:{self.ports['s3.port']}"
        self.s3 = new_client(
            "s3",
            region_name=REGION,
            endpoint_url=self.endpoint,
            aws_access_key_id=ADMINISTRATOR[0],
            aws_secret_access_key=ADMINISTRATOR[1],
            config=botocore.config.Config(retries={"total_max_attempts": 1}),
        )

    def start_storage(self):
        """For about its first 15 s, the master warms up and lets uploads wait."""
        self._launch(
            "server",
            "-dir=.",
            f"-ip={HOST}",
            "-master.telemetry=false",
            "-master.peers=none",
            "-master.volumeSizeLimitMB=16",
            "-volume.max=32",
            "-volume.minFreeSpace=0",
            "-filer",
            "-filer.localSocket=filer.sock",
            *(f"-{name}={port}" for name, port in self.ports.items() if not name.startswith("s3")),
        )

    def admit(self, actions):
        """Says what each pair of access key and secret may do, from the gateway's next start on."""
        identities = [
            {"name": key, "credentials": [{"accessKey": key, "secretKey": secret}], "actions": may}
            for (key, secret), may in (actions | {ADMINISTRATOR: ["Admin"]}).items()
        ]
        (self.folder / "s3.json").write_text(json.dumps({"identities": identities}))

    def start_gateway(self):
        self._launch(
            "s3",
            f"-filer={HOST}:{self.ports['filer.port']}",
            f"-port={self.ports['s3.port']}",
            f"-port.grpc={self.ports['s3.port.grpc']}",
            "-port.iceberg=0",
            "-localSocket=s3.sock",
            "-config=s3.json",
        )
        eventually(self._answers, 60, (self.folder / "weed.log").read_text)

    def kill(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def close(self):
        for name in list(self.processes):
            self.kill(name)
        # No option moves these sockets.
        for name in SERVERS:
            port = self.ports[f"{name}.port.grpc"]
            Path(f"/tmp/seaweedfs-{name}-grpc-{port}.sock").unlink(missing_ok=True)

    def _launch(self, name, *arguments):
        environment = clean_environment(
            HOME=str(self.folder),
            TMPDIR=str(self.folder),
            # By default a bucket gets seven volumes, which can take seconds each.
            WEED_MASTER_VOLUME_GROWTH_COPY_1="1",
        )
        with (self.folder / "weed.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                [self.program, name, f"-ip.bind={HOST}", *arguments],
                cwd=self.folder,
                env=environment,
                stdout=log,
                stderr=log,
            )

    def _answers(self):
        try:
            self.s3.list_buckets()
        except (botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError):
            return False
        return True
