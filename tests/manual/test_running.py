"""What operators and administrators do with a cluster that runs."""

import json

import pytest
from manual.conftest import certificate
from manual.machine import eventually


@pytest.mark.runs("docs/operate/upgrade.md", "Upgrade")
@pytest.mark.runs("docs/reference/earlier-upgrades.md", "From 0.1.0")
def test_upgrade(cluster, text):
    [restart] = text("docs/operate/upgrade.md", "Upgrade")
    [policies] = text("docs/reference/earlier-upgrades.md", "From 0.1.0")
    cluster[0].run(restart)
    cluster[0].run("keystead backup create state.backup")
    cluster[0].run(policies)


@pytest.mark.runs("docs/operate/members.md", "Replace the cluster CA")
def test_new_authority(cluster, text):
    [rotate] = text("docs/operate/members.md", "Replace the cluster CA")
    assert "trust no other" in cluster[0].run(rotate)


@pytest.mark.runs("docs/access/access.md", "Sessions", "Accounts")
def test_sessions_and_accounts(cluster, text):
    machine = cluster[2]
    trust = {"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": "*"}}
    machine.write("/etc/keystead/trust.json", json.dumps(trust | {"Version": "2012-10-17"}))
    machine.run(
        "aws iam create-role --role-name deploy --assume-role-policy-document file://trust.json"
    )
    [revoke] = text("docs/access/access.md", "Sessions")
    machine.run(revoke)
    [accounts] = text("docs/access/access.md", "Accounts")
    # The cluster has this one.
    machine.run(accounts.replace("111122223333", "444455556666"))


@pytest.mark.runs("docs/access/access.md", "Declared accounts")
def test_declared_accounts(cluster, configured, text):
    machine = cluster[0]
    page = "docs/access/access.md"
    machine.write("/etc/keystead/declared.toml", text(page, "Declared accounts", "toml")[0])
    allow = {"Statement": {"Effect": "Allow", "Action": "kms:*", "Resource": "*"}}
    trust = {"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": "*"}}
    for name, policy in ("use-keys", allow), ("web-trust", trust):
        machine.write(f"/etc/keystead/{name}.json", json.dumps(policy | {"Version": "2012-10-17"}))
    running, new = text(page, "Declared accounts")[0].split("keystead cluster init")
    machine.run(running, ["yes", "yes"])
    [other] = configured("kms-0")
    for file in "declared.toml", "use-keys.json", "web-trust.json":
        machine.copy(other, f"/etc/keystead/{file}")
    founding, development = f"keystead cluster init{new}".splitlines()
    other.run(founding)
    other.follow(development)


@pytest.mark.runs("docs/access/services.md", "Register a service")
def test_services(cluster, text):
    [commands] = text("docs/access/services.md", "Register a service")
    add, *others, delete = commands.splitlines()
    printed = cluster[0].follow(add)
    cluster[0].run("\n".join(others))
    key = cluster[0].exports()["AWS_ACCESS_KEY_ID"]
    assert key in printed
    cluster[0].run(delete.replace("AKIA…", key))


@pytest.mark.runs(
    "docs/operate/seals.md",
    "Unseal a node",
    "Rotate the root key",
    "Restore access after a lockout",
)
def test_seals(cluster, text):
    leader, sealed = cluster[0], cluster[1]
    [rotate] = text("docs/operate/seals.md", "Rotate the root key")
    leader.run(rotate, ["yes"])
    leader.run("keystead seal add --passphrase", ["open sesame, please", "open sesame, please"])
    sealed.run("keystead node seal", ["yes"])
    by_people, by_member = text("docs/operate/seals.md", "Unseal a node")

    def is_sealed():
        # The port is closed while the node starts again.
        return "sealed" in sealed.run("curl --silent http://127.0.0.1:9472/readyz || true")

    eventually(is_sealed)
    sealed.run(by_people, ["open sesame, please"])
    sealed.run("keystead node seal", ["yes"])
    eventually(is_sealed)
    on_member, on_sealed = by_member.replace("NODE", "kms-1").splitlines()
    leader.run(on_member)
    leader.copy(sealed, "/etc/keystead/token")
    sealed.run(on_sealed)
    key = leader.run(
        "aws kms describe-key --key-id alias/first --query KeyMetadata.KeyId --output text"
    )
    [restore] = text("docs/operate/seals.md", "Restore access after a lockout")
    restore = restore.replace("KEY", key.strip()).replace("ACCOUNT", "111122223333")
    # An empty line says that there are no more shares.
    assert "AWS_SECRET_ACCESS_KEY" in leader.run(restore, ["open sesame, please", ""] * 2)


@pytest.mark.runs("docs/operate/operators.md", "Operators on other machines")
def test_operators_on_other_machines(configured, text):
    machine, laptop = configured("kms-0", "laptop")
    page, heading = "docs/operate/operators.md", "Operators on other machines"
    machine.run(certificate("DNS:alice.operators.example", name="alice", ca="operators"))
    settings = machine.read("/etc/keystead/keystead.toml") + text(page, heading, "toml")[0]
    machine.write("/etc/keystead/keystead.toml", settings)
    machine.follow("keystead cluster init --account 111122223333\nkeystead server")
    machine.copy(laptop, "/etc/keystead/alice.crt", "/etc/keystead/alice.key")
    [status] = text(page, heading)
    assert "kms-0" in laptop.run(status)
