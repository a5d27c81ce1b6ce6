"""Ansible's modules for keys and for entities of IAM; the playbooks are in ansible."""

import pathlib
import subprocess
import uuid

import pytest
from support.tools import tool

pytestmark = [pytest.mark.sdk, pytest.mark.dev("it takes too long to repeat")]

PLAYBOOKS = pathlib.Path(__file__).parent / "ansible"


@pytest.mark.parametrize("playbook, name", [("kms_key", "alias=alias/"), ("iam", "name=")])
def test_playbook(node, tmp_path, playbook, name):
    venv = tool("ansible")
    settings = {
        "ANSIBLE_HOME": str(tmp_path),
        "ANSIBLE_LOCAL_TEMP": str(tmp_path),
        "ANSIBLE_LOCALHOST_WARNING": "false",
        "ANSIBLE_INVENTORY_UNPARSED_WARNING": "false",
        "ANSIBLE_NOCOLOR": "true",
        "LC_ALL": "C.UTF-8",
    }
    done = subprocess.run(
        [
            f"{venv}/bin/ansible-playbook",
            "--extra-vars",
            f"ansible_python_interpreter={venv}/bin/python {name}ansible-{uuid.uuid4()}",
            str(PLAYBOOKS / f"{playbook}.yml"),
        ],
        env=node.shell(**settings),
        capture_output=True,
        text=True,
        timeout=300,
    )
    assert done.returncode == 0, done.stdout + done.stderr
