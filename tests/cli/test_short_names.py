"""Commands take short names for aliases, actions and principals. The API takes none."""

import json
import pathlib
import re
import select
import subprocess
import tempfile

import pytest
from support.certificates import Authority
from support.commands import Shell
from support.expect import refused
from support.iam_world import arn, fresh
from support.node import ACCOUNT, OTHER_ACCOUNT, ROOT, Node, Server, binary, eventually
from support.oidc import Issuer, Site
from support.policies import allow, policy, statement, text_of

SECONDS = 60
# What a command needs beside its key. A command that is not listed here needs nothing.
FURTHER_WORDS = {
    "access explain": "--principal root --action Decrypt",
    "access who-can": "--action Decrypt",
    "app create": "application",
    "decrypt": "file.encrypted --out copy",
    "encrypt": "file --out copy",
    "key alias add": "another",
    "key alias move": "present",
    "key allow": "--user bob",
    "key check-policy": "policy.json",
    "key disallow": "--user bob",
    "key import": "file",
    "key put-policy": "policy.json",
    "key schedule-deletion": "--yes",
    "key sign": "file",
    "key tag add": "team=a",
    "key tag remove": "team",
    "key verify": "file --signature file",
    "kmip enrol": "client",
    "kmip renew": "enrolled",
    "kv enrol": "mount",
    "migrate --key": "--from {endpoint} --from-profile old --plan",
    "migrate --to-key": "--from-kmip {address} --kmip-certificate operator.pem --plan",
    "provider connect": "--issuer {issuer} --issuer-ca issuer-ca.pem --client-id c --key-users g",
    "stored-key destroy": "id --yes",
    "stored-key restore": "id",
    "user create": "person",
}
# A missing alias is no error for these, so each has a test of its own below.
WITH_OWN_TESTS = {"audit export", "audit search", "audit tail", "kubernetes serve"}


def arguments_that_take_an_alias():
    """Returns each such command of the reference, with its option if the key is not positional."""
    page = (ROOT / "docs/reference/commands.md").read_text()
    row = re.compile(r"^\| `(--[\w-]+ )?[<\[]KEY[>\]]\.*` \|.*\balias", re.MULTILINE)
    return [
        (section.partition("\n")[0], option.strip())
        for section in page.split("\n## ")
        for option in row.findall(section)
    ]


@pytest.fixture(scope="module")
def node():
    """A server whose data are in ./keystead-data, and which operators may also call by address."""
    with tempfile.TemporaryDirectory(prefix="keystead-") as name:
        folder, authority, operators = pathlib.Path(name), Authority("nodes"), Authority("people")
        own = authority.issue(dns=["localhost"]).write(folder / "own.pem", folder / "own.key")
        operators.issue(dns=["olga"]).write(folder / "operator.pem", folder / "operator-key")
        (folder / "ca.pem").write_bytes(authority.pem)
        (folder / "operators.pem").write_bytes(operators.pem)
        admin = {"listen": "127.0.0.1:0", "client_ca": str(folder / "operators.pem")}
        settings = {
            "": {"data_dir": str(folder / "keystead-data")},
            "admin": admin | {"certificate": own[0], "key": own[1]},
        }
        server = Server(folder, settings).initialise().start()
        yield server
        assert server.stop() == 0


@pytest.fixture(scope="module")
def iam(node):
    return node.client("iam")


@pytest.fixture(scope="module")
def shell(node):
    return Shell(node, node.folder)


@pytest.fixture(scope="module")
def present(kms, iam):
    """The key alias/present, which the user bob and the role reader may use."""
    key = kms.create_key()["KeyMetadata"]
    kms.create_alias(AliasName="alias/present", TargetKeyId=key["KeyId"])
    use = {"PolicyName": "use", "PolicyDocument": text_of(policy(allow("kms:Decrypt")))}
    trust = text_of(policy(statement(Action="sts:AssumeRole", Resource=None)))
    for name, path in [("bob", "/"), ("carol", "/staff/")]:
        iam.create_user(UserName=name, Path=path)
        iam.put_user_policy(UserName=name, **use)
    for name, path in [("reader", "/"), ("worker", "/jobs/")]:
        iam.create_role(RoleName=name, Path=path, AssumeRolePolicyDocument=trust)
        iam.put_role_policy(RoleName=name, **use)
    return key


@pytest.fixture(scope="module")
def places(node, shell, present):
    """Writes the files that FURTHER_WORDS names, and gives the values of its placeholders."""
    (node.folder / "file").write_bytes(bytes(32))
    (node.folder / "policy.json").write_text(text_of(policy()))
    profile = "[old]\naws_access_key_id = {}\naws_secret_access_key = {}\n"
    (node.folder / "credentials").write_text(profile.format(*node.credentials()))
    shell.output("encrypt", "--key", "alias/present", "file")
    ciphertext = shell.output("key", "encrypt", "alias/present", stdin=b"text")
    (node.folder / "ciphertext").write_bytes(ciphertext)
    site = Site(node.folder)
    url = f"https://localhost:{site.port}"
    endpoints = {"authorization_endpoint": f"{url}/in", "token_endpoint": f"{url}/token"}
    discovery = {"issuer": url, "jwks_uri": f"{url}/keys"} | endpoints
    site.pages["/.well-known/openid-configuration"] = json.dumps(discovery)
    site.pages["/keys"] = Issuer(url).jwks()
    yield {"endpoint": node.endpoint, "address": f"127.0.0.1:{node.port}", "issuer": url}
    site.close()


def result(shell, *words):
    return json.loads(shell.output(*words, "--json"))


def await_output(node, words, pattern, meanwhile=lambda: None):
    """Runs a command that does not end by itself until it has printed the pattern."""
    how = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "bufsize": 0}
    printed = bytearray()
    with subprocess.Popen([binary(), *words], env=node.shell(), cwd=node.folder, **how) as process:

        def has_printed():
            meanwhile()
            if select.select([process.stdout], [], [], 0)[0]:
                printed.extend(process.stdout.read(65536))
            return re.search(pattern.encode(), printed)

        try:
            eventually(has_printed, SECONDS, printed.decode)
        finally:
            process.kill()


class TestAliases:
    def test_the_reference_has_every_command_that_this_file_names(self):
        arguments = arguments_that_take_an_alias()
        names = {command for command, _ in arguments} | set(map(" ".join, arguments))
        assert FURTHER_WORDS.keys() | WITH_OWN_TESTS | {"key describe", "key rotate"} <= names

    @pytest.mark.parametrize(
        ("command", "option"),
        [found for found in arguments_that_take_an_alias() if found[0] not in WITH_OWN_TESTS],
    )
    def test_every_command_completes_the_name(self, shell, places, command, option):
        further = FURTHER_WORDS.get(f"{command} {option}", FURTHER_WORDS.get(command, ""))
        line = f"{command} {option} missing {further.format(**places)}"
        typed = (shell.folder / "ciphertext").read_bytes()
        done = shell.run(*line.split(), stdin=typed, AWS_SHARED_CREDENTIALS_FILE="credentials")
        error = done.stderr.decode()
        assert done.returncode != 0 and "Usage:" not in error, error
        # Earlier releases refused the name, and advised the same line with alias/missing.
        assert "alias/missing" in error and "You probably mean" not in error, error

    def test_kubernetes_serve_completes_the_name(self, node, present):
        words = ["kubernetes", "serve", "--key", "present", "--socket", node.folder / "kms.sock"]
        await_output(node, words, f"the key works.*{present['Arn']}")

    def test_an_id_wins_over_an_alias_of_that_name(self, shell, kms, key, present):
        kms.create_alias(AliasName=f"alias/{present['KeyId']}", TargetKeyId=key["KeyId"])
        names = {"present": present, present["KeyId"]: present, f"alias/{present['KeyId']}": key}
        for name, expected in names.items():
            assert result(shell, "key", "describe", name)["KeyId"] == expected["KeyId"]

    def test_the_api_refuses_the_short_name(self, kms, present):
        with refused("NotFoundException"):
            kms.describe_key(KeyId="present")
        with refused("NotFoundException"):
            kms.encrypt(KeyId="present", Plaintext=b"text")
        with refused("ValidationException"):
            kms.create_alias(AliasName="short", TargetKeyId=present["KeyId"])

    def test_key_beside_address_is_still_the_file_of_the_operator(self, shell, node, present):
        """The name of that file could also be an alias."""
        port = node.logged("serving")["operators"].rpartition(":")[2]
        asking = f"access who-can --action kms:Decrypt --address localhost:{port} --ca ca.pem"
        for options in [
            "--cert operator.pem --key operator-key --key-id alias/present",
            "--tls-certificate operator.pem --tls-key operator-key --key present",
        ]:
            assert result(shell, *asking.split(), *options.split())["KeyArn"] == present["Arn"]
        where = "--address", f"localhost:{port}", "--ca", "ca.pem", "--cert", "operator.pem"
        found = shell.output("audit", "search", *where, "--key", "operator-key")
        assert present["KeyId"].encode() in found


class TestAuditTrail:
    @pytest.fixture
    def name(self, kms, iam, key):
        """The name of both an alias and a user."""
        name = fresh("billing")
        kms.create_alias(AliasName=f"alias/{name}", TargetKeyId=key["KeyId"])
        iam.create_user(UserName=name)
        kms.encrypt(KeyId=key["KeyId"], Plaintext=b"text")
        return name

    @pytest.mark.parametrize("command", ["search", "export"])
    def test_a_name_finds_both_the_key_and_the_user(self, shell, name, command):
        def operations(key):
            printed = shell.output("audit", command, "--key", key).decode()
            return set(re.findall(r"\b(?:CreateKey|CreateUser|Encrypt)\b", printed))

        everything = {"CreateKey", "CreateUser", "Encrypt"}
        eventually(lambda: "Encrypt" in operations(f"alias/{name}"), SECONDS, lambda: "no record")
        assert operations(name) == everything
        assert operations(f"alias/{name}") == everything - {"CreateUser"}

    def test_tail_follows_the_key_of_the_alias(self, node, kms, key, name):
        def use():
            kms.generate_data_key(KeyId=key["KeyId"], KeySpec="AES_256")

        await_output(node, ["audit", "tail", "--key", name], "GenerateDataKey", use)


class TestAccess:
    def test_an_action_without_its_service_is_one_of_kms(self, shell, present):
        answer = result(shell, "access", "who-can", "--action", "Decrypt", "--key", "present")
        assert (answer["Action"], answer["KeyArn"]) == ("kms:Decrypt", present["Arn"])
        assert arn("user", "bob") in [found["Principal"] for found in answer["Principals"]]

    @pytest.mark.parametrize(
        ("short", "full"),
        [
            ("root", arn("root", "", path="")),
            ("user/bob", arn("user", "bob")),
            ("user/carol", arn("user", "carol", "/staff/")),
            ("user/staff/carol", arn("user", "carol", "/staff/")),
            ("role/reader", arn("role", "reader")),
            ("role/worker", arn("role", "worker", "/jobs/")),
        ],
    )
    def test_a_short_principal_gets_the_answer_of_its_arn(self, shell, present, short, full):
        asking = "access", "explain", "--action", "Decrypt", "--key", "present", "--principal"
        answers = [result(shell, *asking, principal) for principal in (short, full)]
        for answer in answers:
            del answer["EvaluatedAtIndex"]
        assert answers[0] == answers[1] and answers[0]["Allowed"]


def test_among_several_accounts_only_an_id_an_arn_or_an_option_tells_the_account(tmp_path):
    """The shared node must keep its single account, so this test has a node of its own."""
    accounts = "--account", f"{ACCOUNT}:test:test", "--account", OTHER_ACCOUNT
    node = Node(["--data-dir", tmp_path / "keystead-data", *accounts]).start()
    shell, kms = Shell(node, tmp_path), node.client()
    key = kms.create_key()["KeyMetadata"]
    kms.create_alias(AliasName="alias/present", TargetKeyId=key["KeyId"])
    asking = "access", "explain", "--action", "Decrypt", "--principal", "root", "--key"
    done = shell.run(*asking, "present")
    assert done.returncode == 2 and b"Name the account too" in done.stderr
    for words in [[key["KeyId"]], [key["Arn"]], ["present", "--account", ACCOUNT]]:
        assert result(shell, *asking, *words)["Allowed"]
    assert node.stop() == 0
