"""Release 0.4.0 left no proof of who has migrated a key, and its copies still count."""

import subprocess

import pytest
from support.audit_trail import development_node
from support.node import ACCOUNT, binary, eventually
from support.people import new_user
from support.policies import allow
from support.releases import FOURTH
from support.sealing import unformed


@pytest.mark.release
def test_only_a_copy_from_before_the_upgrade_needs_no_proof(tmp_path):
    with development_node("--ephemeral") as source, unformed(size=1) as cluster:
        profiles = tmp_path / "credentials"
        text = "[old]\naws_access_key_id = {}\naws_secret_access_key = {}\n"
        profiles.write_text(text.format(*source.credentials(ACCOUNT)))
        [node] = cluster.nodes

        def migrate(program):
            options = ["--from", source.endpoint, "--from-profile", "old", "--yes"]
            shell = node.shell(AWS_SHARED_CREDENTIALS_FILE=str(profiles))
            how = {"env": shell, "capture_output": True, "text": True, "timeout": 60}
            return subprocess.run([program, "migrate", *options], check=False, **how)

        def assert_kept():
            done = migrate(binary())
            assert done.returncode == 0 and "somebody else's" in done.stderr, done

        node.program = FOURTH.program()
        cluster.form()
        source.client().create_key()
        assert migrate(FOURTH.program()).returncode == 0
        assert_kept()

        node.program = None
        node.restart()
        eventually(lambda: node.polled_status().cluster_version >= 12, 30, node.output)
        assert_kept()

        original = source.client().create_key()["KeyMetadata"]["Arn"]
        tags = [{"TagKey": "keystead:migrated-from", "TagValue": original}]
        new_user(node, allow("kms:*")).client().create_key(Tags=tags)
        done = migrate(binary())
        assert done.returncode == 1 and "refused" in done.stdout, done
