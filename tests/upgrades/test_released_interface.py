"""Whatever worked against a released program keeps working: its commands, flags, members of output,
settings, variables, routes and metrics, each used once with it and with the program under test."""

import itertools
import json
import re
import subprocess

import pytest
import urllib3
from support.node import ACCOUNT, OTHER_ACCOUNT, binary, clean_environment, eventually
from support.releases import LAST, RELEASES
from support.sealing import initialise, unformed

JSON = ("--output", "json")
ROUTES = ("healthz", "readyz", "metrics", "")
TRUST = {
    "Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": ACCOUNT}}
}
DECLARED = f'[[account]]\nid = "{ACCOUNT}"\n[[account.user]]\nname = "ann"\n'
DECLARED += f"[[account.role]]\nname = 'all'\ntrust_policy = '{json.dumps(TRUST)}'\n"
PERSON = f"arn:aws:iam::{ACCOUNT}:user/ann"
ASKED = ("--action", "kms:Decrypt", "--key-id", "{key}")
EXPLAINED = [
    ("explain", "--principal", PERSON, *ASKED, "--context", "aws:SourceIp=10.0.0.1", *JSON),
    ("explain", "--principal", PERSON, *ASKED, "--account", ACCOUNT, "--json"),
]
PUBLISHED = "alias/well-known/jwks/files"
SIGNING = ("--spec", "ECC_NIST_P256", "--usage", "SIGN_VERIFY")
KEY_POLICY = {
    "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Principal": {"AWS": ACCOUNT}}
}
# In this order; `{...}` stands for what an earlier command made.
COMMANDS = [
    ("config", "check"),
    ("status",),
    ("status", *JSON),
    ("account", "create", OTHER_ACCOUNT),
    ("account", "suspend", OTHER_ACCOUNT),
    ("account", "resume", OTHER_ACCOUNT),
    ("account", "revoke-sessions", "--account", OTHER_ACCOUNT),
    ("account", "list", *JSON),
    ("apply", "--file", "{declared}", "--plan"),
    ("apply", "--file", "{declared}", "--yes"),
    ("apply", "-f", "{declared}", "--prune", "--yes"),
    ("key", "create", "--alias", "alias/first", "--description", "of a test", *JSON),
    ("key", "create", "--spec", "ECC_NIST_P256", "--usage", "SIGN_VERIFY", *JSON),
    ("key", "list", *JSON),
    ("key", "describe", "alias/first", *JSON),
    ("key", "encrypt", "alias/first", "--context", "a=b", *JSON),
    ("key", "decrypt", "--key", "alias/first", "--context", "a=b", *JSON),
    ("key", "rotate", "--key-id", "{key}", *JSON),
    *EXPLAINED,
    ("who-can", *ASKED, *JSON),
    ("who-can", *ASKED, "--json"),
    ("report", "--older-than", "1d", *JSON),
    ("report", "--json"),
    (
        "key",
        "schedule-deletion",
        "--key-id",
        "{key}",
        "--pending-window-in-days",
        "7",
        "--yes",
        *JSON,
    ),
    ("key", "erasure-status", "--key-id", "{key}", *JSON),
    ("service", "add", "s3.amazonaws.com"),
    ("service", "new-key", "s3.amazonaws.com"),
    ("service", "suspend", "s3.amazonaws.com"),
    ("service", "resume", "s3.amazonaws.com"),
    ("service", "list", *JSON),
    ("cluster", "status", *JSON),
    ("cluster", "token", "--valid-for", "5m"),
    ("cluster", "issue-node-cert"),
    ("cluster", "transfer-leader"),
    ("cluster", "promote", "nobody"),
    ("cluster", "remove", "nobody"),
    ("region", "card"),
    ("region", "peer", "list", *JSON),
    ("region", "status", *JSON),
    ("seal", "add", "--shares", "2/3"),
    ("seal", "status", *JSON),
    ("root", "status", *JSON),
    ("root", "rotate-domain-key"),
    ("root", "rotate", "--shares", "2/3", "--yes"),
    ("backup", "create", "{backup}"),
    ("backup", "verify", "{backup}", *JSON),
    ("backup", "schedule", *JSON),
    ("backup", "restore", "{backup}", "--yes"),
    ("cluster", "recover", "--yes"),
]
# What later releases added. It runs after the commands above.
ADDED_COMMANDS = {
    "0.2.0": [
        ("apply", "--file", "{declared}", "--prune", "--deletions", "0", "--yes"),
        ("backup", "check-policies", "{backup}", *JSON),
        ("region", "report", *JSON),
        ("region", "fail-over", "eu-west-1", "--yes", *JSON),
        ("diagnose", "--log", "{log}"),
        ("token", "--duration", "900"),
        ("completions", "bash"),
        ("man-pages", "{pages}"),
        ("cluster", "rotate-authority"),
        ("account", "revoke-sessions", "--account", ACCOUNT, "--role", "all", "--chained"),
    ],
    "0.3.0": [
        ("key", "create", "--alias", "alias/files", *JSON),
        ("encrypt", "{declared}", "--key", "alias/files", "--context", "a=b", "--sign"),
        ("decrypt", "{declared}.encrypted", "--context", "a=b", "--out", "{log}", "--force"),
        ("key", "disable", "alias/files", *JSON),
        ("key", "enable", "alias/files", *JSON),
        ("key", "cancel-deletion", "{key}", *JSON),
        ("key", "get-policy", "alias/files", *JSON),
        ("key", "put-policy", "alias/files", "{policy}", "--plan", *JSON),
        ("key", "put-policy", "alias/files", "{policy}", *JSON),
        ("key", "usage", "alias/files", "--since", "1h", *JSON),
        ("key", "create", "--alias", PUBLISHED, *SIGNING, *JSON),
        ("key", "public-key", PUBLISHED, *JSON),
        ("key", "sign", PUBLISHED, "{declared}", *JSON),
        ("key", "sign", PUBLISHED, "{declared}", "--out", "{signature}"),
        ("key", "verify", PUBLISHED, "{declared}", "--signature", "{signature}", *JSON),
        ("key", "withdraw", "--key-id", "{last_key}", *JSON),
        ("audit", "search", "--operation", "CreateKey", "--limit", "1", *JSON),
        ("audit", "export", "--key-id", "alias/files", "--format", "cloudtrail"),
        ("audit", "export", "--since", "1h", "--format", "csv"),
        ("audit", "key"),
        ("audit", "checkpoints"),
        ("audit", "prove", "{event}"),
        ("audit", "verify", *JSON),
        ("backup", "create", "--local", "{backup}.local"),
        ("backup", "compare", "{backup}", "{backup}.local", *JSON),
        ("report", "--fips", *JSON),
        ("bench", "--seconds", "1", "--rate", "10", "--connections", "1", *JSON),
        ("cluster", "repair"),
    ],
    "0.4.0": [
        ("key", "create", "--tag", "a=b", "--key-user", "user/ann", "--multi-region", *JSON),
        ("key", "create", "--policy", "{policy}", "--origin", "EXTERNAL", *JSON),
        ("key", "check-policy", "alias/files", "{policy}", "--strict", *JSON),
        ("key", "usage", "alias/files", "--from-records", *JSON),
        ("token", "--lasting"),
        ("audit", "trace", "{access_key}", "--since", "1h", *JSON),
        ("audit", "verify", "--since", "1h", *JSON),
        ("backup", "record-drill"),
        ("backup", "verify", "{archive}", *JSON),
        ("cluster", "salvage", "{backup}.local", "--all", "--yes", *JSON),
        ("cluster", "confirm-time", "--yes"),
        ("cluster", "reset-time", "--yes"),
    ],
}
# On the port for clients.
ADDED_ROUTES = {
    "0.2.0": [f"{ACCOUNT}/.well-known/jwks.json"],
    "0.4.0": ["v1/sys/health", "v1/sys/seal-status", "v1/sys/leader"],
}
# The variables of the node that turn on what these commands and routes need.
ADDED_FEATURES = {
    "0.4.0": {
        "KEYSTEAD_TRANSIT_ACCOUNT": ACCOUNT,
        "KEYSTEAD_BACKUP_ARCHIVE": "true",
        "KEYSTEAD_BACKUP_ARCHIVE_TO": "{archive}",
        "KEYSTEAD_BACKUP_ARCHIVE_BEFORE_USE": "true",
    },
}
WITHOUT_CONFIGURATION = ("key", "token", "completions", "man-pages", "encrypt", "decrypt", "bench")
OF_OPERATORS = {"erasure-status", "withdraw"}
# A user without a policy is denied, a node that runs has its data folder in use, no other Region
# is connected, no state has diverged, and nothing is at the root of the port for operations.
REFUSED = {
    *EXPLAINED,
    ("cluster", "transfer-leader"),
    ("cluster", "promote", "nobody"),
    ("cluster", "remove", "nobody"),
    ("backup", "restore", "{backup}", "--yes"),
    ("cluster", "recover", "--yes"),
    ("region", "fail-over", "eu-west-1", "--yes", *JSON),
    ("cluster", "repair"),
    "",
}
# Each setting that a file or a variable can say, where it says something else than nothing.
SETTINGS = {
    "name": "one",
    "shutdown_grace": "5s",
    "listen.clients": "127.0.0.1:0",
    "listen.operations": "127.0.0.1:0",
    "listen.peers": "127.0.0.1:9471",
    "listen.regions": "127.0.0.1:9474",
    "listen.allow_plain_http": "true",
    "cluster.advertise": "localhost:9471",
    "cluster.seeds": "localhost:9471",
    "cluster.join_secret": "{folder}/join.secret",
    "cluster.expect": "3",
    "cluster.learner": "false",
    "cluster.unseal_members": "true",
    "reads.mode": "bounded",
    "reads.bound": "50ms",
    "proxies.trusted": "10.0.0.0/8",
    "proxies.protocol": "true",
    "proxies.forwarded": "false",
    "tls.certificate": "{folder}/tls.crt",
    "tls.key": "{folder}/tls.key",
    "admin.listen": "127.0.0.1:9473",
    "admin.client_ca": "{folder}/operators.pem",
    "admin.certificate": "{folder}/tls.crt",
    "admin.key": "{folder}/tls.key",
    "seal.path": "{folder}/seal.key",
    "backup.folder": "{folder}",
    "backup.every": "12h",
    "backup.keep": "3",
    "audit.path": "{folder}/audit.json",
    "storage.min_free": "1MiB",
    "keys.use_interval": "30s",
    "keys.erase_within": "30m",
    "quotas.keys_per_account": "5",
    "quotas.aliases_per_key": "5",
    "quotas.grants_per_key": "5",
    "quotas.tags_per_key": "5",
    "quotas.policy_size": "5000",
}
ADDED_SETTINGS = {
    "0.2.0": {
        "jwks.account": OTHER_ACCOUNT,
        "backup.copy_to": "s3://bucket/prefix",
        "backup.s3_region": "us-east-1",
        "backup.s3_endpoint": "https://localhost:9000",
        "otlp.endpoint": "https://localhost:4318",
        "otlp.ca_file": "{folder}/operators.pem",
        "otlp.headers_file": "{folder}/headers",
        "otlp.interval": "10s",
        "otlp.trace_one_in": "5",
        "attestation.ca_file": "{folder}/operators.pem",
    },
    "0.3.0": {
        "listen.dual_stack": "true",
        "cluster.create_on_request": "true",
        "outbound.proxy": "http://localhost:3128",
        "outbound.no_proxy": "example.com",
        "security.require_token_proof": "true",
        "security.require_publish_permission": "true",
        "fips.require_module": "false",
        "fips.refuse_unapproved": "true",
        "audit.directory": "{folder}/trail",
        "audit.max_size": "70%",
        "audit.when_full": "stop",
        "audit.keep_for": "30d",
        "audit.keep_changes_for": "365d",
        "audit.sync_before_reply": "true",
        "audit.rotate_at": "100MiB",
        "audit.rotate_keep": "5",
        "audit.deliver_to": "s3://audit/prefix",
        "audit.deliver_every": "1m",
        "audit.s3_region": "us-east-1",
        "audit.s3_endpoint": "https://localhost:9000",
    },
    "0.4.0": {
        "transit.account": ACCOUNT,
        "transit.mounts": "other",
        "seal.copied_from": "{folder}",
        "backup.archive": "true",
        "backup.archive_to": "s3://archive/prefix",
        "backup.archive_before_use": "true",
    },
}
# Lists of tables, which have no variables.
ADDED_TABLES = {
    "0.2.0": f"""
        [[xks_proxy]]
        endpoint = "https://xks.example.com"
        accounts = "*"
        address = "127.0.0.1:9475"
        ca_file = "{{folder}}/operators.pem"
        vpc_endpoint_service = "com.amazonaws.vpce.us-east-1.vpce-svc-1"
        timeout = "1s"
        [[hsm]]
        cluster_id = "cluster-aaaaaaaaaaa"
        accounts = ["{ACCOUNT}"]
        module = "{{program}}"
        token = "main"
        trust_anchor_file = "{{folder}}/operators.pem"
        timeout = "1s"
        [[oidc.issuer]]
        url = "https://idp.example.com"
        token_file = "{{folder}}/headers"
    """,
    "0.3.0": """
        [[hsm]]
        cluster_id = "cluster-bbbbbbbbbbb"
        accounts = "*"
        module = "{program}"
        token = "other"
        user = "kmsuser"
    """,
}

# Every sample has the last release, whose interface includes those of the earlier ones.
EARLIER = [pytest.param(release, marks=pytest.mark.matrix) for release in RELEASES[:-1]]

pytestmark = [
    pytest.mark.release,
    pytest.mark.parametrize("release", [*EARLIER, LAST], ids=str),
]


def until(release, added):
    """What this release and those before it added."""
    versions = [one.version for one in RELEASES[: RELEASES.index(release) + 1]]
    return [added[version] for version in versions if version in added]


@pytest.fixture(scope="module")
def now():
    """The program under test, used in every way that a release knows."""
    return uses(binary(), LAST)


@pytest.fixture(scope="module")
def flags_now():
    return dict(interface(binary()))


def interface(program, path=()):
    """The flags of each command."""
    done = subprocess.run([program, *path, "--help"], capture_output=True, text=True, check=True)
    _, _, options = done.stdout.partition("\nOptions:")
    yield path, set(re.findall(r"(?<![\w-])--?[a-z][\w-]*", options))
    commands = done.stdout.partition("\nOptions:")[0].partition("\nUsage:")[2]
    for command in re.findall(r"^  ([a-z][\w-]*) ", commands, re.MULTILINE):
        if command != "help":
            yield from interface(program, (*path, command))


def shape(value, path=""):
    """The members of a JSON value, and what each is; those of all items of a list together."""
    if isinstance(value, dict):
        return {path}.union(*(shape(each, f"{path}.{name}") for name, each in value.items()))
    if isinstance(value, list):
        return {path}.union(*(shape(each, f"{path}[]") for each in value))
    kind = "float" if type(value) is int else type(value).__name__
    return {f"{path}: {kind}"}


def metrics(text):
    """Each metric with its type, and with each of its labels."""
    found = set(re.findall(r"^# TYPE (\w+ \w+)$", text, re.MULTILINE))
    for name, labels in re.findall(r"^(\w+)\{(.*)\} ", text, re.MULTILINE):
        found |= {f"{name} {label}=" for label in re.findall(r'(\w+)="[^"]*"', labels)}
    return found


def await_anchor(node):
    eventually(lambda: node.run("audit", "checkpoints").returncode == 0, 30, node.last_words)


def uses(program, release):
    """What comes of each command and route of a release: its status, and what is in the output."""
    with unformed(size=1) as cluster:
        [node] = cluster.nodes
        node.program = program
        node.own["backup"] = {"folder": str(cluster.folder)}
        (archive := cluster.folder / "archive").mkdir()
        for variables in until(release, ADDED_FEATURES):
            for name, value in variables.items():
                node.environment[name] = value.format(archive=archive)
        node.configure()
        initialise(node)
        node.start()
        declared, backup = cluster.folder / "declared.json", cluster.folder / "backup"
        declared.write_text(DECLARED)
        key, secret = node.credentials(ACCOUNT)
        caller = node.exports | {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret}
        made, piped, said = {"declared": declared, "backup": backup}, "text", {}
        made |= {"pages": cluster.folder / "pages", "log": cluster.folder / "empty.log"}
        made |= {"policy": cluster.folder / "policy.json", "signature": cluster.folder / "sig"}
        made |= {"archive": archive, "access_key": key}
        made["log"].touch()
        made["policy"].write_text(json.dumps(KEY_POLICY))
        for command in itertools.chain(COMMANDS, *until(release, ADDED_COMMANDS)):
            words = [word.format(**made) for word in command]
            # Keys are used as any client uses them.
            calls = command[0] in WITHOUT_CONFIGURATION and not OF_OPERATORS & set(command)
            words += [] if calls else ["--config", node.configuration]
            if command == ("audit", "checkpoints"):
                await_anchor(node)
            done = subprocess.run(
                [program, *words],
                env=clean_environment(**caller),
                input=piped,
                capture_output=True,
                text=True,
                timeout=60,
            )
            is_json = done.stdout.startswith(("{", "["))
            assert is_json or done.returncode or command[-1] not in ("json", "--json"), command
            found = json.loads(done.stdout) if is_json else None
            said[command] = done.returncode, shape(found), done.stderr
            if command[:2] == ("key", "create"):
                made.setdefault("key", found["KeyId"])
                made["last_key"] = found["KeyId"]
            if command[:2] == ("audit", "search"):
                made["event"] = found["Records"][0]["eventID"]
            if command[:2] == ("key", "encrypt"):
                piped = found["CiphertextBlob"]
        for route in ROUTES:
            text = node._page(route).data.decode() if route == "metrics" else ""
            said[route] = node.get(route), metrics(text), ""
        for route in itertools.chain(*until(release, ADDED_ROUTES)):
            with urllib3.PoolManager(ca_certs=node.authority) as pool:
                page = pool.request("GET", f"{node.endpoint}/{route}")
            said[route] = page.status, shape(page.json()), ""
        return said


def test_every_command_has_the_flags_that_it_had(release, flags_now):
    before, now = dict(interface(release.program())), flags_now
    assert len(before) > 60
    gone = {path: flags - now.get(path, set()) for path, flags in before.items()}
    assert not any(gone.values()) and before.keys() <= now.keys(), gone


def test_what_was_used_gives_what_it_gave(release, now):
    before = uses(release.program(), release)
    refused = {use: error for use, (status, _, error) in before.items() if status not in (0, 200)}
    assert refused.keys() == REFUSED & before.keys(), {use: refused[use][:150] for use in refused}
    for use, (status, members, error) in before.items():
        assert now[use][0] == status, (use, error, now[use][2])
        assert members <= now[use][1], use


def test_every_setting_is_taken_from_a_file_and_from_variables(release):
    released = release.program()
    known = dict(itertools.chain(*map(dict.items, (SETTINGS, *until(release, ADDED_SETTINGS)))))
    with unformed(size=1) as cluster:
        [node] = cluster.nodes
        initialise(node)
        settings = {name: value.format(folder=cluster.folder) for name, value in known.items()}
        tables = "".join(until(release, ADDED_TABLES))
        tables = tables.format(folder=cluster.folder, program=released)
        (cluster.folder / "headers").write_text("Authorization: none\n")
        file = cluster.folder / "all.toml"
        base = f'region = "us-east-1"\ndata_dir = "{node.data}"\n'
        variables = {
            f"KEYSTEAD_{name.replace('.', '_').upper()}": value for name, value in settings.items()
        }
        for program in (released, binary()):
            command = [program, "config", "check", "--config", file]
            file.write_text(base + in_toml(settings) + tables)
            subprocess.run(command, env=clean_environment(), check=True)
            file.write_text(base)
            subprocess.run(command, env=clean_environment(**variables), check=True)


def in_toml(settings):
    """The settings in their sections, numbers and truth values as such."""
    sections = {}
    for name, value in settings.items():
        section, _, name = name.rpartition(".")
        plain = (value.isdigit() and name != "account") or value in ("true", "false")
        sections.setdefault(section, []).append(f"{name} = {value if plain else json.dumps(value)}")
    return "".join(
        "\n".join([f"[{section}]" if section else "", *lines, ""])
        for section, lines in sections.items()
    )
