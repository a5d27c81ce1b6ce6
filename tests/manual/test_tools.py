"""The pages about Kubernetes, test suites, published keys and measuring."""

import json

import jwt
import pytest
from manual.machine import eventually

KUBERNETES, SUITES, JWKS = "docs/use/kubernetes.md", "docs/use/test-suites.md", "docs/use/jwks.md"
MEASURING = "docs/operate/sizing.md"


@pytest.mark.runs(KUBERNETES, "Create a key and a user")
def test_the_plugin_works_with_the_key_and_the_settings(configured, text):
    node, control_plane = configured("kms-0", "control-plane")
    node.follow("keystead cluster init --account 111122223333\nkeystead server")
    endpoint = {"AWS_ENDPOINT_URL": "https://kms-0.example:9470", "AWS_CA_BUNDLE": "ca.pem"}
    node.environment |= node.exports() | endpoint | {"AWS_DEFAULT_REGION": "eu-central-1"}
    [create] = text(KUBERNETES, "Create a key and a user")
    node.run(create)
    first_credentials = node.read(f"{node.folder}/credentials")
    node.run(f"set +e\n{create}")
    assert node.read(f"{node.folder}/credentials") == first_credentials, "a repetition keeps them"
    for name in ("credentials", "ca.pem"):
        control_plane.write(f"/etc/keystead-kms/{name}", node.read(f"{node.folder}/{name}"))
    control_plane.run(*text(KUBERNETES, "Run the plugin", "ini"))
    control_plane.serve("keystead kubernetes serve $OPTIONS --timeout 30s")
    eventually(lambda: "the key works" in control_plane.read("/tmp/served"))


@pytest.mark.runs(SUITES, "Start a node", "Control the node", "Come from an emulator")
@pytest.mark.runs(JWKS, "Publish a key", "Sign a token")
def test_a_node_for_tests_signs_a_token(machines, text):
    [machine] = machines("suite")
    machine.write(f"{machine.folder}/seed.toml", *text(SUITES, "Start a node", "toml"))
    machine.follow(*text(SUITES, "Start a node"))
    machine.environment |= machine.exports()
    calls = json.loads(machine.run(*text(SUITES, "Control the node")))["calls"]
    assert [call.get("errorCode") for call in calls] == ["ThrottlingException"] * 2 + [None]
    assert "key/00000000-0000" in machine.run(*text(SUITES, "Come from an emulator"))
    published = machine.run(*text(JWKS, "Publish a key"))
    assert machine.run("curl $AWS_ENDPOINT_URL_KMS/.well-known/jwks.json") == published
    token = machine.run(*text(JWKS, "Sign a token")).strip()
    key = jwt.PyJWKSet.from_json(published)[jwt.get_unverified_header(token)["kid"]]
    assert jwt.decode(token, key, ["RS256"]) == {"sub": "alice"}


@pytest.mark.runs(MEASURING, "Measure your cluster")
def test_a_node_is_measured(machines, text):
    [machine] = machines("suite")
    machine.follow("keystead dev --ephemeral")
    machine.environment |= machine.exports()
    table, _, report = machine.run(*text(MEASURING, "Measure your cluster")).partition("{")
    assert "p99" in table and "failed" not in table
    assert json.loads("{" + report)["Succeeded"] > 0
