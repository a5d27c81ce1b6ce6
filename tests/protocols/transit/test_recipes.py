"""The recipes of the manual for OpenBao's agent and Spring Vault, with the real programs."""

import pathlib
import subprocess

from protocols.transit.sign_in import FOR_TOKENS, ISSUER, new_role
from support.node import ACCOUNT, clean_environment, eventually
from support.pages import blocks
from support.people import new_user
from support.policies import allow
from support.tools import tool
from support.vault_api import Vault, free_port, serving

PAGE = "docs/use/transit.md"


def recipe(heading, language, replacements):
    [text] = blocks(PAGE, [language])[heading]
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, str(new))
    return text


def test_the_agent_logs_in_and_adds_its_token(cluster, tmp_path):
    node, port = cluster.nodes[0], free_port()
    role = new_role(node, FOR_TOKENS)["RoleName"]
    (tmp_path / "jwt").write_text(ISSUER.token())
    replacements = {
        "https://keystead.example:9470": node.endpoint,
        "/etc/keystead/ca.pem": node.authority,
        "/var/run/secrets/keystead/token": tmp_path / "jwt",
        "/run/agent/token": tmp_path / "token",
        '"gateway"': f'"{role}"',
        ":8100": f":{port}",
    }
    (tmp_path / "agent.hcl").write_text(recipe("OpenBao's agent", "hcl", replacements))
    command, log = ["bao", "agent", "-config=agent.hcl"], tmp_path / "bao.log"
    with serving(command, port, tmp_path):
        eventually(lambda: "renewed auth token" in log.read_text(), 60, log.read_text)
        signed_in = Vault(node.endpoint, (tmp_path / "token").read_text(), node.authority)
        signed_in.write("keys/of-agent")
        through_agent = Vault(f"http://127.0.0.1:{port}", "")
        assert through_agent.write("datakey/plaintext/of-agent")["key_version"] == 1
        node.done("account", "revoke-sessions", "--account", ACCOUNT, "--role", role)
        assert through_agent.status("datakey/plaintext/of-agent") == 403


def test_spring_vault(cluster, tmp_path):
    node = cluster.nodes[0]
    key, secret = new_user(node, allow("kms:*")).access_key
    replacements = {
        "https://keystead.example:9470": node.endpoint,
        "/etc/keystead/ca.pem": node.authority,
    }
    (tmp_path / "vault.properties").write_text(recipe("Spring Vault", "properties", replacements))
    story = pathlib.Path(__file__).with_name("spring") / "Story.java"
    done = subprocess.run(
        ["java", "-cp", f"{tool('spring_vault')}/*", story],
        cwd=tmp_path,
        env=clean_environment(KEYSTEAD_KEY_ID=key, KEYSTEAD_SECRET=secret),
        capture_output=True,
        text=True,
        timeout=300,
    )
    assert done.returncode == 0, done.stderr
    expected = ["hello", "vault:v2:", "2", "[a, b]", "true", "false", "[spring-signer]"]
    assert done.stdout.splitlines() == [*expected, "the same token", "a new token"], done.stderr
