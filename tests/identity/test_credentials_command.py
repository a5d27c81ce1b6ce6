"""`keystead credentials` lists and ends credentials of every kind, within the caller's rights."""

import csv
import hashlib
import json
import os
import re
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError
from protocols.transit.sign_in import FOR_TOKENS, ISSUER, new_role, register
from support import sessions
from support.archive_sites import lose_site
from support.audit_trail import development_node, keystead
from support.cluster import running
from support.node import ACCOUNT, OTHER_ACCOUNT, binary
from support.oidc import SUBJECT
from support.people import delete_user, iam_of, new_user, unique_name
from support.policies import allow
from support.remote_operators import Operator, records
from support.vault_api import Vault, lasting_token

VARIABLES = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"
REVOKE = "keystead:RevokeCredentials"


@pytest.fixture(scope="module")
def member(tmp_path_factory):
    (keys := tmp_path_factory.mktemp("issuer") / "jwks.json").write_text(ISSUER.jwks())
    issuers = [{"url": ISSUER.url, "jwks_file": str(keys)}]
    with running({"transit": {"account": ACCOUNT}, "oidc.issuer": issuers}, size=1) as cluster:
        register(cluster.nodes[0])
        yield cluster.nodes[0]


def run(member, caller, *words, status=0):
    """Runs a command with the credentials of an account's caller."""
    shell = member.shell(**dict(zip(VARIABLES, caller, strict=False)))
    done = keystead(*map(str, words), "--endpoint-url", member.endpoint, env=shell)
    assert done.returncode == status, done.stdout + done.stderr
    return done


def revoke(member, caller, *words, status=0):
    done = run(member, caller, "credentials", "revoke", *words, "--yes", "--json", status=status)
    return json.loads(done.stdout) if done.stdout else done.stderr


def ids(rows):
    return {row["Id"] for row in rows}


def works(member, credentials):
    try:
        member.client("sts", credentials=credentials).get_caller_identity()
    except ClientError as error:
        assert error.response["Error"]["Code"] == "InvalidClientTokenId"
        return False
    return True


def make_key(member, maker, user):
    key = member.client("iam", credentials=maker).create_access_key(UserName=user.name)["AccessKey"]
    return key["AccessKeyId"], key["SecretAccessKey"]


def enrol(member, maker):
    fingerprint = os.urandom(32).hex()
    run(member, maker, "kmip", "enrol", unique_name("array"), "--fingerprint", fingerprint)
    return fingerprint


def fingerprint_of(issued):
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(issued.certificate.decode())).hexdigest()


class Certificate:
    def __init__(self, member, user):
        issued = member.cluster.client_authorities[ACCOUNT].issue(uris=[user.arn])
        self.id = fingerprint_of(issued)
        base = member.cluster.folder / self.id
        self.file, key = issued.write(base.with_suffix(".crt"), base.with_suffix(".key"))
        self.vault = Vault(member.endpoint, "", member.authority, cert_file=self.file, key_file=key)

    def works(self):
        return self.vault.status("/auth/cert/login") == 200


def test_the_list_has_every_kind_or_names_it(member):
    user = new_user(member, allow("*"))
    enrolled, certificate = enrol(member, user.access_key), Certificate(member, user)
    vault = Vault(member.endpoint, lasting_token(member, user), member.authority)
    token, maker = vault.auth("token/create")["accessor"], user.access_key[0]
    assert certificate.works()
    reader = Operator(member.cluster, "auditor", is_reader=True)
    answer = json.loads(reader.done("credentials", "list", "--json"))
    rows = {row["Id"]: row for row in answer["Credentials"]}
    assert (rows[enrolled]["Kind"], rows[enrolled]["MadeBy"]) == ("kmip-certificate", maker)
    assert (rows[token]["Kind"], rows[token]["MadeBy"]) == ("token", maker)
    assert rows[certificate.id]["Owner"] == rows[maker]["Owner"] == user.arn
    assert rows[certificate.id]["LastUsed"] and rows[certificate.id]["Expires"]
    assert rows[maker]["LastUsed"] and not rows[enrolled]["LastUsed"]
    assert rows[fingerprint_of(reader.identity)]["Owner"] == "operator:auditor"
    assert "session" in {missing["Kind"] for missing in answer["NotListed"]}

    own = run(member, user.access_key, "credentials", "list", "--output", "csv")
    assert {row["Account"] for row in csv.DictReader(own.stdout.splitlines())} == {ACCOUNT}
    assert "operator-certificate" in own.stderr
    narrow = "credentials", "list", "--user", user.name, "--kind", "access-key", "--json"
    assert ids(json.loads(run(member, user.access_key, *narrow).stdout)["Credentials"]) == {maker}
    run(member, new_user(member).access_key, "credentials", "list", status=3)


def test_the_pages_of_an_operator_have_each_credential_of_all_accounts_once(tmp_path):
    with development_node("--data-dir", tmp_path, "--transit") as node:

        def create_tokens(count):
            vault = Vault(node.exports["VAULT_ADDR"], node.exports["VAULT_TOKEN"])
            return [vault.auth("token/create")["accessor"] for _ in range(count)]

        with ThreadPoolExecutor(10) as pool:
            made = [token for part in pool.map(create_tokens, [101] * 10) for token in part]
        made += [node.credentials(account)[0] for account in (ACCOUNT, OTHER_ACCOUNT)]
        listed = keystead("credentials", "list", "--json", "--data-dir", tmp_path).stdout
        assert sorted(row["Id"] for row in json.loads(listed)["Credentials"]) == sorted(made)


def test_each_descendant_needs_the_permission_of_its_kind(member):
    leaked, near, far = new_user(member, allow("*")), new_user(member), new_user(member)
    near_key, far_key = (make_key(member, leaked.access_key, user) for user in (near, far))
    enrolled, target = enrol(member, leaked.access_key), leaked.access_key[0]
    helper = new_user(member, allow("iam:DeleteAccessKey") | {"Resource": [leaked.arn, near.arn]})
    command = "credentials", "revoke", target, "--with-descendants"
    assert enrolled in run(member, helper.access_key, *command, "--dry-run").stdout
    assert "--yes" in run(member, helper.access_key, *command, status=1).stderr
    assert works(member, leaked.access_key)

    result = revoke(member, helper.access_key, target, "--with-descendants", status=1)
    assert ids(result["Ended"]) == {target, near_key[0]}
    assert ids(result["NotEnded"]) == {far_key[0], enrolled}
    assert not works(member, near_key) and works(member, far_key) and works(member, near.access_key)
    record = records(member, "RevokeCredentials")[-1]
    assert record["requestParameters"] == {"credentialId": target, "withDescendants": True}
    assert set(record["responseElements"]["ended"]) == ids(result["Ended"])

    assert enrolled in member.done(*command, "--yes")
    assert not works(member, far_key)
    assert "already revoked" in member.done(*command, "--yes")


def test_the_commands_of_a_trace_pass_over_deleted_keys(member):
    leaked, other = new_user(member, allow("*")), new_user(member)
    root = member.credentials(ACCOUNT)
    deleted = make_key(member, leaked.access_key, other)[0]
    iam_of(member).delete_access_key(UserName=other.name, AccessKeyId=deleted)
    later = make_key(member, leaked.access_key, other)
    revoke(member, member.credentials(OTHER_ACCOUNT), later[0], "--if-exists", status=3)

    def printed(key):
        answer = json.loads(member.run("audit", "trace", key, "--output", "json").stdout)
        return [command.split()[1:] for command in answer["EndWith"]]

    commands = printed(leaked.access_key[0])
    assert any(deleted in words for words in commands)
    for words in commands:
        run(member, root, *words, "--yes")
        member.done(*words, "--yes")
    assert not works(member, later)
    [misspelt] = printed("AKIAI44QH8DHBEXAMPLE")
    run(member, root, *misspelt, "--yes", status=3)


def test_no_caller_ends_more_than_with_the_older_operations(member):
    admin, victim = new_user(member, allow("*")), new_user(member)
    root, target = member.credentials(ACCOUNT), victim.access_key[0]
    assert "Only the root" in revoke(member, admin.access_key, root[0], status=3)
    session = sessions.keys_of(admin.client("sts").get_session_token())
    assert "session of a user" in revoke(member, session, target, status=3)
    revoker = new_user(member, allow(REVOKE)).access_key
    denial = revoke(member, revoker, target, status=3)
    absent = "AKIAIOSFODNN7EXAMPLE"
    assert revoke(member, revoker, absent, status=3) == denial.replace(target, absent)
    assert ids(revoke(member, revoker, "--user", victim.name, status=1)["NotEnded"]) == {target}
    for name in target, session[0]:
        revoke(member, member.credentials(OTHER_ACCOUNT), name, status=3)
    assert all(works(member, kept) for kept in (root, session, victim.access_key))


def test_a_session_ends_itself_but_no_other(member):
    sts = new_user(member).client("sts")
    first, second = (sessions.keys_of(sts.get_session_token()) for _ in range(2))
    assert REVOKE in revoke(member, first, second[0], status=3)
    assert ids(revoke(member, first, first[0])["Ended"]) == {first[0]}
    assert not works(member, first) and works(member, second)
    member.done("credentials", "revoke", second[0], "--yes")
    assert not works(member, second)


def test_certificates_do_not_return_with_a_new_user_of_the_name(member):
    user, root = new_user(member), member.credentials(ACCOUNT)
    stolen, kept, unseen = (Certificate(member, user) for _ in range(3))
    revoke(member, root, "--certificate", stolen.file)
    assert not stolen.works() and kept.works()
    assert "--account" in member.run("credentials", "revoke", "--user", user.name).stderr
    assert {kept.id, user.access_key[0]} <= ids(revoke(member, root, "--user", user.name)["Ended"])
    delete_user(iam_of(member), user.name)
    assert works(member, new_user(member, name=user.name).access_key)
    assert not any(certificate.works() for certificate in (stolen, kept, unseen))


def test_a_certificate_comes_through_a_pipe_as_with_kubectl_exec(member):
    certificate = Certificate(member, new_user(member))
    command = [binary(), "credentials", "revoke", "--certificate", "/dev/stdin", "--yes"]
    command += ["--endpoint-url", member.endpoint]
    with open(certificate.file, "rb") as file:
        subprocess.run(command, input=file.read(), env=member.shell(), check=True)
    assert not certificate.works()


def test_the_revocation_of_a_public_key_is_repeated_from_the_list_of_a_salvage(tmp_path):
    settings = {"transit": {"account": ACCOUNT}, "backup": {"folder": str(tmp_path / "backups")}}
    # In a folder of its own, a restore does not see the later backup.
    older, newer = tmp_path / "older" / "file", tmp_path / "newer" / "file"
    for file in older, newer:
        file.parent.mkdir()
    with running(settings, size=1) as cluster:
        [node] = cluster.nodes
        certificate = Certificate(node, new_user(node))
        node.done("backup", "create", older)
        node.done("credentials", "revoke", "--certificate", certificate.file, "--yes")
        node.done("backup", "create", newer)
        lose_site(cluster).done("backup", "restore", older, "--yes")
        node.start()
        salvage = "cluster", "salvage", newer, "--source-only"
        [public_key] = re.findall(r"public key (\w+)", node.done(*salvage))
        node.done("credentials", "revoke", public_key, "--yes")
        assert not certificate.works()
        assert public_key not in node.done(*salvage)


def test_the_rights_for_kmip_do_not_end_the_certificate_of_a_user(member):
    certificate = Certificate(member, new_user(member))
    enrolment = "kmip", "enrol", "decoy", "--certificate", certificate.file
    run(member, member.credentials(ACCOUNT), *enrolment)
    remover = new_user(member, allow("keystead:RemoveKmipCertificate"))
    revoke(member, remover.access_key, "--certificate", certificate.file)
    assert certificate.works()


def test_another_file_with_its_key_does_not_end_the_certificate_of_the_root(member, tmp_path):
    of_root = Certificate(member, SimpleNamespace(arn=f"arn:aws:iam::{ACCOUNT}:root"))
    assert of_root.works()
    with open(of_root.file) as original:
        altered = bytearray(ssl.PEM_cert_to_DER_cert(original.read()))
    altered[-1] ^= 1
    (file := tmp_path / "altered.crt").write_text(ssl.DER_cert_to_PEM_cert(bytes(altered)))
    revoker = new_user(member, allow(REVOKE)).access_key
    assert "Only the root" in revoke(member, revoker, "--certificate", file, status=3)
    assert of_root.works()


def test_a_person_gets_no_session_until_readmitted(member):
    role, sts = new_role(member, FOR_TOKENS)["Arn"], member.client("sts")

    def sign_in():
        request = {"RoleArn": role, "RoleSessionName": "ann", "WebIdentityToken": ISSUER.token()}
        return sessions.keys_of(sts.assume_role_with_web_identity(**request))

    earlier, person = sign_in(), ("--issuer", ISSUER.url, "--subject", SUBJECT)
    revoker = new_user(member, allow(REVOKE)).access_key
    revoke(member, revoker, *person)
    with pytest.raises(ClientError):
        sign_in()
    assert SUBJECT in member.done("credentials", "list")
    run(member, revoker, "credentials", "readmit", *person, status=3)
    member.done("credentials", "readmit", *person, "--account", ACCOUNT)
    assert works(member, sign_in()) and not works(member, earlier)


def test_only_an_operator_ends_an_operator(member):
    alice, bob = (Operator(member.cluster, name) for name in ("alice", "bob"))
    made = bob.done("account", "create", "444455556666").split("'")[1::2]
    target = fingerprint_of(bob.identity)
    assert "Only an operator" in revoke(member, member.credentials(ACCOUNT), target, status=3)
    bob.done("status")
    assert made[0] in alice.done("credentials", "revoke", target, "--with-descendants", "--yes")
    bob.refusal("status")
    assert not works(member, tuple(made))


def test_older_commands_say_what_they_leave_working(member):
    user, root = new_user(member, allow("*")), member.credentials(ACCOUNT)
    key, enrolled = user.access_key[0], enrol(member, user.access_key)
    done = member.run("account", "revoke-sessions", "--account", ACCOUNT, "--user", user.name)
    assert key in done.stderr
    advice = run(member, root, "access-key", "delete", key, "--yes").stderr.split("`")[1]
    assert enrolled in run(member, root, *advice.split()[1:], "--yes").stdout


def test_a_pruned_role_shows_its_kmip_certificates(member, tmp_path):
    other = member.credentials(OTHER_ACCOUNT)
    enrolled = enrol(member, other)
    (file := tmp_path / "accounts.toml").write_text(f'[[account]]\nid = "{OTHER_ACCOUNT}"\n')
    assert enrolled in member.done("apply", "--file", file, "--prune", "--yes")
    assert enrolled not in run(member, other, "kmip", "list").stdout
