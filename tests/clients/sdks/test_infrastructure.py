"""Terraform's AWS provider manages keys and entities: it makes them, imports and changes them,
finds nothing more to change, and leaves nothing. The resources are in terraform/main.tf."""

import json
import os
import pathlib
import shutil
import subprocess
import sys
from collections import Counter

import pytest
from support.node import binary

pytestmark = pytest.mark.sdk

RUN = pathlib.Path(__file__).parent / "terraform/run"
PROVIDER = "registry.terraform.io/hashicorp/aws/*/*/terraform-provider-aws*"
# What the provider asks about before it makes something, or because a user may have it.
LOOKED_FOR = {"NoSuchEntityException", "NotFoundException"}


def plugins():
    """The mirror that has the provider, where there is one."""
    for folder in map(pathlib.Path, ["/opt/tf-plugins", "/usr/share/terraform/plugins"]):
        if any(folder.glob(PROVIDER)):
            return folder
    return None


@pytest.mark.long
@pytest.mark.dev("the provider's run has a node of its own")
def test_from_making_to_destroying(tmp_path):
    mirror = plugins()
    if mirror is None or shutil.which("terraform") is None:
        pytest.skip("Terraform and its AWS provider are not installed")
    environment = os.environ | {"KEYSTEAD_BIN": str(binary()), "PYTHON": sys.executable}
    command = ["unshare", "--net", "--map-root-user", str(RUN), str(tmp_path), str(mirror)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=600)
    logs = {log.name: log.read_text() for log in tmp_path.glob("*.log")}
    assert done.returncode == 0, f"{done.stderr}\n{list(logs.values())[-1]}"

    assert "Resources: 19 imported" in logs["imported.log"]
    assert "No changes." in logs["same.log"]
    calls = [json.loads(line) for line in logs["node.log"].splitlines() if '"eventName"' in line]
    errors = Counter(call["errorCode"] for call in calls if "errorCode" in call)
    print(
        f"{len(calls)} calls of {len({call['eventName'] for call in calls})} operations; {errors}"
    )
    assert errors.keys() <= LOOKED_FOR, [call for call in calls if "errorCode" in call]
