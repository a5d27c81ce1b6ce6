"""An administrator's shell, with a profile for each account in each Region."""

import os
import subprocess

from support.node import binary, clean_environment
from support.sealing import add

COMMAND_SECONDS = 120


class Terminal:
    def __init__(self, folder, nodes, program=None):
        self.folder, self.shares = folder, {}
        (folder / "bin").mkdir()
        (folder / "bin/keystead").symlink_to(program or binary().resolve())
        for node in nodes:
            _, shares = add(node, "--shares", "2/2")
            self.shares[node.cluster.region] = "\n".join(shares)
            for account in node.cluster.accounts:
                self.write_profile(node, account)

    def write_profile(self, node, account):
        cluster, (key, secret) = node.cluster, node.credentials(account)
        (profile := self.folder / f"{cluster.region}-{account}").mkdir()
        settings = {
            "region": cluster.region,
            "endpoint_url": node.endpoint,
            "ca_bundle": profile / "ca.pem",
            "aws_access_key_id": key,
            "aws_secret_access_key": secret,
        }
        lines = "".join(f"{name} = {value}\n" for name, value in settings.items())
        (profile / "aws-config").write_text(f"[profile admin]\n{lines}")
        (profile / "ca.pem").write_bytes(cluster.authority.pem)
        (profile / "operator-address").write_text(f"localhost:{node.ports['operators']}\n")
        operator = cluster.operators.issue(dns=["responder"])
        operator.write(profile / "operator.crt", profile / "operator.key")

    def run(self, line, region, account):
        """Standard input has the shares of a seal, which `keystead break-glass` asks for."""
        profile = self.folder / f"{region}-{account}"
        assert profile.is_dir(), f"there is no account {account} in {region}, for: {line}"
        environment = clean_environment(
            PATH=f"{self.folder / 'bin'}:{os.environ['PATH']}",
            KEYSTEAD_PROFILE=str(profile),
            AWS_CONFIG_FILE=str(profile / "aws-config"),
            AWS_DEFAULT_PROFILE="admin",
        )
        return subprocess.run(
            ["sh", "-c", line],
            env=environment,
            cwd=self.folder,
            input=self.shares[region],
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
        )
