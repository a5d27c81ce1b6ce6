"""A workload with a service account token, as the page about identity providers has it."""

import json

import pytest
from support.oidc import Issuer

PAGE = "docs/access/identity-providers.md"


@pytest.mark.runs(PAGE, "Register a provider", "Configure the workload")
@pytest.mark.runs("docs/access/access.md", "A key for one role")
def test_a_pod(configured, text):
    node, pod = configured("kms-0", "pod")
    issuer = Issuer("https://idp.example.com/tenant")
    sources = text(PAGE, "The issuer's keys", "toml")[0].split("[[oidc.issuer]]")
    settings = f"{node.read('/etc/keystead/keystead.toml')}\n[[oidc.issuer]]{sources[-1]}"
    node.write("/etc/keystead/keystead.toml", settings)
    node.write("/etc/keystead/idp-jwks.json", issuer.jwks())
    node.follow("keystead cluster init --account 111122223333\nkeystead server")
    endpoint = "https://kms-0.example:9470"
    node.environment |= node.exports() | {
        "AWS_ENDPOINT_URL": endpoint,
        "AWS_DEFAULT_REGION": "eu-central-1",
        "AWS_CA_BUNDLE": "ca.pem",
    }
    [provider] = text(PAGE, "Register a provider")
    node.run(provider)
    [policy] = text("docs/access/access.md", "A key for one role", "json")
    node.write("/etc/keystead/till.json", policy)
    [create] = text("docs/access/access.md", "A key for one role")
    key = json.loads(node.run(create))["KeyMetadata"]["KeyId"]
    node.run(f"aws kms create-alias --alias-name alias/till --target-key-id {key}")
    assert "AccessDenied" in node.run("keystead key encrypt alias/till 2>&1 <ca.pem", status=3)

    token = "/var/run/secrets/keystead/token"
    pod.write(token, f"{issuer.token()}\n")
    [variables] = text(PAGE, "Configure the workload")
    pod.run(variables)
    pod.run("printf hello >plain")
    encrypt = "aws kms encrypt --key-id alias/till --plaintext fileb://plain --query CiphertextBlob"
    assert pod.run(f"{encrypt} --output text | keystead key decrypt") == "hello"
    pod.write(token, issuer.token(sub="system:serviceaccount:shop:other"))
    assert "AccessDenied" in pod.run("keystead key decrypt 2>&1 </dev/null", status=3)
    decided = node.read("/var/log/keystead/audit.json").splitlines()[-1]
    assert "the trust policy does not allow it" in decided
