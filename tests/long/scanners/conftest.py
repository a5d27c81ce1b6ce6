"""Three nodes with TLS that deliver their trail, and an auditor who follows the manual's recipe."""

import os
import pathlib
import subprocess
import sys

import pytest
from support.audit_trail import parse_lines
from support.bucket import NAME, bucket
from support.cluster import running
from support.node import OTHER_REGION, binary
from support.pages import blocks

from .account import create_identities, create_keys

PAGE = "docs/audit/scanners.md"


class Site:
    """Its Region is not us-east-1, which the scanners treat as the home of IAM."""

    def __init__(self, cluster, folder):
        self.node = cluster.nodes[0]
        self.folder = folder
        self.kms = self.node.client(region=OTHER_REGION)
        self.keys = create_keys(self.kms)
        create_identities(self.node.client("iam"))

        programs = folder / "programs"
        programs.mkdir()
        for program in (
            binary(),
            pathlib.Path(sys.executable).with_name("aws"),
            pathlib.Path(os.environ["PROWLER"]),
            pathlib.Path(os.environ["CUSTODIAN"]),
        ):
            (programs / program.name).symlink_to(program)
        # Even if the recipe forgot an endpoint, no call would leave this machine.
        self.variables = self.node.shell(
            AWS_ENDPOINT_URL=self.node.endpoint,
            HOME=str(folder),
            PATH=f"{programs}:{os.environ['PATH']}",
        )

    def run(self, script, status=0):
        """Runs commands in the administrator's shell, and returns what they have logged."""
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            cwd=self.folder,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=900,
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done.stderr

    def follow(self, heading, options="", status=0):
        """Runs the commands under a heading, the last one with further options."""
        [script] = blocks(PAGE)[heading]
        return self.run(f"{script.rstrip()} {options}", status)

    def name_of(self, key_id):
        [name] = [name for name, arn in self.keys.items() if arn.endswith(key_id)]
        return name

    def records_of_scanner(self):
        records = parse_lines(self.node.done("audit", "export"))
        return [one for one in records if one["userIdentity"].get("userName") == "scanner"]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with bucket(tmp_path_factory.mktemp("bucket")) as store:
        audit = {
            "deliver_to": f"s3://{NAME}/trail",
            "s3_endpoint": store.endpoint,
            "s3_region": OTHER_REGION,
        }
        credentials = {"AWS_ACCESS_KEY_ID": "writer", "AWS_SECRET_ACCESS_KEY": "secret"}
        with running({"audit": audit}, credentials, region=OTHER_REGION) as cluster:
            site = Site(cluster, tmp_path_factory.mktemp("auditor"))
            site.follow("Create the scanner's user")
            site.run('unset AWS_ENDPOINT_URL; . ./scanner.env; test -n "$AWS_ENDPOINT_URL"')
            yield site
