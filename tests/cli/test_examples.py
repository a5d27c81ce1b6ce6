"""The examples in the help work as they are printed.

Each function here runs the examples of some commands, in an order that gives each what it needs.
A new example of a known command runs with the others. A new command needs a place in that order.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import tempfile
import time

import pytest
from cli.examples_shell import Shell, calls, examples_by_page
from cryptography.hazmat.primitives.asymmetric import ec
from sign_in.provider import Provider
from support import archive_sites, ports, sealing
from support.certificates import Authority
from support.node import (
    CREDENTIALS,
    NEW_ACCOUNT,
    OTHER_REGION,
    START_SECONDS,
    Node,
    clean_environment,
    eventually,
)
from support.oidc import b64
from support.remote_operators import REQUEST_ID, Operator
from support.vault_api import Vault, is_listening

# The examples that do not run here, by the first words after `keystead`.
NOT_RUN = {
    "audit acknowledge": "needs a gap, which the loss of one of three nodes leaves",
    "cluster install": "needs root and systemd",
    "cluster acknowledge-disk": "needs several nodes, of which healing has removed one",
    "cluster create": "needs three new nodes",
    "cluster join": "needs a second node",
    "cluster promote": "needs several nodes",
    "cluster remove": "needs several nodes",
    "cluster transfer-leader": "needs several nodes",
    "cluster repair": "needs three nodes, of which one has diverged",
    "region fail-over": "needs two connected clusters, of which one is lost",
    "kubernetes create-secrets": "runs only in a pod",
    "migrate --from https://vault.example:8200": "needs Vault",
}
# These need a configuration file, so they run on one `keystead server`.
ON_A_SERVER = [
    *("config", "cluster init", "server", "node", "cluster status", "health", "diagnose"),
    *("cluster adopt-settings", "cluster join-token", "cluster issue-node-cert", "console"),
    *("provider", "login", "logout", "credentials renew", "credentials exchange"),
    *("credentials people", "credentials revoke --person"),
    *("credentials readmit", "account revoke-sessions", "backup", "cluster salvage"),
    *("seal", "unseal", "break-glass", "root-key"),
]
# So do these, which wait for several seconds.
SLOW = [
    *("cluster rotate-authority", "seal collect", "dual-control"),
    *("cluster recover", "recover", "backup restore"),
]
ACCESS_KEY_ID = re.compile(r"AKIA\w{16}")
KEY_ID = re.compile(r"\w{8}(?:-\w{4}){3}-\w{12}")
FREE_PORT = "--listen 127.0.0.1:0"
ADVICE = "run these examples, or give a reason in NOT_RUN"
PASSPHRASE = f"{sealing.PASSPHRASE}\n"


def of(commands, examples):
    return [example for example in examples if any(calls(example, name) for name in commands)]


@pytest.fixture(scope="module")
def examples():
    pages = examples_by_page()
    assert [path for path, page in pages.items() if not page] == []
    found = list(dict.fromkeys(example for page in pages.values() for example in page))
    assert [command for command in NOT_RUN if not of([command], found)] == []
    return [example for example in found if example not in of(NOT_RUN, found)]


def test_on_a_development_node(examples):
    elsewhere = of(ON_A_SERVER + SLOW, examples)
    own = [example for example in examples if example not in elsewhere]
    # The path of the admin socket may have only 107 characters.
    with tempfile.TemporaryDirectory(prefix="keystead-") as folder:
        shell = Shell(own, pathlib.Path(folder), clean_environment())
        shell.start_and_stop("dev --ephemeral", "# Ready.", adding=FREE_PORT)
        account = ":".join((NEW_ACCOUNT, *CREDENTIALS[NEW_ACCOUNT]))
        options = f"{FREE_PORT} --transit --account {account}"
        with shell.serving("dev", "# Ready.", adding=options) as printed:
            shell.take_exports(printed)
            use_keys(shell)
            give_access(shell)
            read_the_trail(shell)
            serve_other_protocols(shell)
            set_up_pkcs11(shell)
            meet_another_region(shell)
            take_access_away(shell)
            operate(shell)
    assert shell.waiting == [], ADVICE


def test_on_a_server(examples):
    own = [example for example in of(ON_A_SERVER, examples) if not of(SLOW, [example])]
    with (
        sealing.unformed(size=1) as cluster,
        contextlib.closing(Provider(cluster.folder / "provider")) as provider,
    ):
        authority = str(provider.authority)
        cluster.settings["oidc.issuer"] = [{"url": provider.url, "ca_file": authority}]
        archive = cluster.folder / "archive"
        archive.mkdir()
        cluster.settings |= archive_sites.settings(cluster.folder, archive)
        node = cluster.nodes[0].configure()
        shell = Shell(own, node.folder, node.shell(SSL_CERT_FILE=authority))
        shell.samples["s3://backups/keystead"] = archive
        shell.run("config check")
        shell.take_exports(shell.run("cluster init"))
        with shell.serving("server", lambda: node.is_ready):
            check_the_node(shell, node)
            sign_in(shell, provider)
            back_up(shell, node)
            change_seals(shell, node)
    assert shell.waiting == [], ADVICE


@pytest.mark.slow
def test_of_dual_control_and_recovery(examples, tmp_path):
    with archive_sites.archiving(tmp_path) as cluster:
        [node] = cluster.nodes
        shell = Shell(of(SLOW, examples), node.folder, node.shell())
        shell.samples["s3://backups/keystead"] = cluster.place
        shell.run("cluster rotate-authority")
        control_dually(shell, node)
        bring_back(shell, node)
    assert shell.waiting == [], ADVICE


def use_keys(shell):
    shell.write("report.pdf", "a report")
    shell.write("password.txt", "a password")
    shell.write("material.key", os.urandom(32))
    (shell.folder / "invoices").mkdir()
    shell.run("key create", "key list", "key import", "key rotate")
    shell.run("key alias add", "key alias list", "key alias move", "key alias remove")
    shell.run("key tag add", "key tag list", "key tag remove")
    shell.run("key encrypt", "key decrypt", "key sign", "key verify", "key public-key", "encrypt")
    (shell.folder / "report.pdf").unlink()
    shell.run("decrypt", "key get-policy", "key check-policy", "key put-policy", "key disable")
    shell.confirm("key schedule-deletion")
    shell.run("key cancel-deletion", "key enable", "key usage")
    key = KEY_ID.search(shell.run("key describe"))[0]
    shell.samples["1234abcd-12ab-34cd-56ef-1234567890ab"] = key
    shell.run("key withdraw", "key erasure-status")


def give_access(shell):
    group = '[[account.group]]\nname = "sales"'
    shell.write("access.toml", f'[[account]]\nid = "{NEW_ACCOUNT}"\n{group}')
    shell.run("access apply --file access.toml --plan")
    shell.confirm("access apply")
    shell.run("user whoami", "user group create", "app create", "app list", "user create")
    shell.run("user list", "key disallow", "key allow")
    shell.run("user group add", "user group list", "user group remove")
    shell.run("access who-can", "access explain", "access unused", "credentials list")
    shell.samples["AKIAIOSFODNN7EXAMPLE"] = ACCESS_KEY_ID.search(shell.run("access-key list"))[0]
    shell.prepare(". ./billing.env && keystead key encrypt alias/billing <password.txt")
    shell.run("access-key create")
    shell.confirm("access-key deactivate")
    shell.run("access-key activate")
    shell.run("credentials token", adding='&& test -n "$VAULT_TOKEN"')
    shell.samples["AKIAI44QH8DHBEXAMPLE"] = ACCESS_KEY_ID.search(shell.run("service add"))[0]
    shell.run("service list", "service suspend", "service resume")
    shell.run("service create-key", "service delete-key")


def read_the_trail(shell):
    shell.run("audit search", "audit export", "audit trace", "audit inventory", "audit gaps")
    first_record = shell.prepare("keystead audit export --operation CreateKey").splitlines()[0]
    shell.samples["7c1e5f0a-93b4-4d26-8a57-0e2f6b9d3c41"] = json.loads(first_record)["eventID"]
    shell.run("audit prove", "audit verifier-keys", "audit checkpoints", "audit verify")
    shell.start_and_stop("audit tail", "Decrypt", adding="--since 1h")


def serve_other_protocols(shell):
    tang, xks = ports.take(2)
    shell.samples["0.0.0.0:9476"] = shell.samples["tang.example:9476"] = f"127.0.0.1:{tang}"
    shell.samples["/var/lib/tang"] = tang_directory(shell.folder / "tang")
    with shell.serving("tang serve", lambda: is_listening(tang)):
        shell.run("tang enrol", "tang import", "tang rotate", "tang allow")
        shell.run("tang list", "tang show")
        shell.confirm("tang remove")

    created = shell.prepare("keystead key create --spec HMAC_256 --usage GENERATE_VERIFY_MAC")
    shell.samples["0987dcba-09fe-87dc-65ba-ab0987654321"] = KEY_ID.search(created)[0]
    shell.write("xks-credentials", f"{'A' * 24} {'s' * 64}\n")
    shell.start_and_stop("xks serve", lambda: is_listening(xks), adding=f"--listen 127.0.0.1:{xks}")

    shell.prepare("keystead key create --alias kubernetes")
    socket = shell.folder / "kms.sock"
    shell.start_and_stop("kubernetes serve", socket.exists, adding=f"--socket {socket}")

    shell.run("kmip enrol", "kmip renew", "kmip list", "kv enrol")
    shell.confirm("kmip remove")
    vault = Vault(shell.environment["VAULT_ADDR"], shell.environment["VAULT_TOKEN"])
    vault.write("/mariadb/data/orders", data={"data": "00" * 32})
    shell.run("stored-key list")
    shell.confirm("stored-key destroy")
    shell.run("stored-key restore")


def set_up_pkcs11(shell):
    for node in "kms-0", "kms-1":
        shell.samples[f"https://{node}.example:9470"] = shell.environment["AWS_ENDPOINT_URL_KMS"]
    shell.samples["/etc/keystead-pkcs11.toml"] = shell.folder / "for-all-users.toml"
    shell.environment["KEYSTEAD_PKCS11_CONFIG"] = str(shell.folder / "pkcs11.toml")
    shell.prepare("keystead key create --alias web --spec ECC_NIST_P256 --usage SIGN_VERIFY")
    shell.prepare("keystead key public-key alias/releases >release.pub")
    shell.prepare("openssl genpkey -algorithm ed25519 -out issuer.key")
    certify = "openssl x509 -new -subj /CN=Releases -key issuer.key -force_pubkey release.pub"
    shell.prepare(f"{certify} -out chain.pem")
    shell.run("pkcs11 setup")


def tang_directory(folder):
    """Writes the two keys of a Tang server."""
    folder.mkdir()
    for algorithm, uses in ("ES512", ["sign", "verify"]), ("ECMR", ["deriveKey"]):
        private = ec.generate_private_key(ec.SECP521R1()).private_numbers()
        public = private.public_numbers
        numbers = {"d": private.private_value, "x": public.x, "y": public.y}
        key = {name: b64(number.to_bytes(66)) for name, number in numbers.items()}
        key |= {"kty": "EC", "crv": "P-521", "alg": algorithm, "key_ops": uses}
        (folder / f"{algorithm}.jwk").write_text(json.dumps(key))
    return folder


def meet_another_region(shell):
    """The other node also stands for AWS KMS."""
    other = Node(["--data-dir", shell.folder / "other", "--region", OTHER_REGION]).start()
    other.client(region=OTHER_REGION).create_key()
    shell.write(".aws/credentials", "[aws]\naws_access_key_id=test\naws_secret_access_key=test\n")
    shell.samples["https://kms.eu-central-1.amazonaws.com"] = other.endpoint
    shell.run("migrate", adding=f"--from-region {OTHER_REGION}")
    shell.prepare("keystead region card --data-dir other >eu-west-1.json")
    assert other.stop() == 0

    shell.samples["kms-0.eu.example:9474"] = f"127.0.0.1:{ports.take(1)[0]}"
    shell.run("region card", "region peer add", "region peer list", "region status")
    shell.run("region report", "region peer remove")


def take_access_away(shell):
    shell.confirm("access-key delete")
    [second] = set(ACCESS_KEY_ID.findall((shell.folder / "billing-new.env").read_text()))
    shell.samples["AKIAIOSFODNN7EXAMPLE"] = second
    shell.confirm("credentials revoke", "user delete", "user group delete")
    shell.run("account suspend", "account list", "account resume")


def operate(shell):
    shell.run("cluster bench", "cluster report", "cluster settings", "cluster accept-settings")
    shell.run("cluster dismiss-revocations")
    shell.confirm("cluster confirm-time", "cluster reset-time")
    shell.run("operator exclude", "operator list-excluded", "operator readmit", "operator renewal")
    shell.run("completions", adding="&& complete -p keystead")
    shell.run("man-pages")
    shell.samples["s3://backups/keystead"] = "/mnt/backups"
    shell.run("cluster prepare", typed=PASSPHRASE)

    # The node's own account has the number of the examples.
    shell.samples[NEW_ACCOUNT] = "777788889999"
    shell.run("account create")


def write_profile(folder, node, name):
    """Writes what an operator's profile needs to reach the node."""
    folder.mkdir(parents=True)
    Operator(node.cluster, name).identity.write(folder / "operator.crt", folder / "operator.key")
    shutil.copy(node.authority, folder / "ca.pem")
    (folder / "operator-address").write_text(f"localhost:{node.ports['operators']}")


def check_the_node(shell, node):
    write_profile(shell.folder / "prod/admin", node, "admin")
    shell.run("node status", "cluster status", "health", "cluster adopt-settings")
    shell.run("diagnose", adding="--log /dev/null")
    shell.run("cluster join-token", "cluster issue-node-cert")


def sign_in(shell, provider):
    person = provider.person("staff", email="dora@shop.example", email_verified=True)
    provider.client_secret, provider.person_at_device = None, person
    shell.samples |= {"https://sso.example": provider.url}
    shell.confirm("provider connect")
    shell.run("login", "credentials renew", "logout")
    shell.write("token", provider.id_token(person))
    shell.samples["deploy"] = "key-users"
    shell.run("credentials exchange", "account revoke-sessions")
    shell.run("credentials people")
    shell.confirm("credentials revoke --person")
    shell.run("credentials readmit", "provider list")
    shell.confirm("provider disconnect")

    [port] = ports.take(1)
    shell.samples["https://keys.example"] = f"https://localhost:{port}"
    certificate = Authority("console").issue(dns=["localhost"])
    shell.write("tls.crt", certificate.certificate)
    shell.write("tls.key", certificate.key)
    listen = f"--listen 127.0.0.1:{port}"
    shell.start_and_stop("console serve", lambda: is_listening(port), adding=listen)
    shell.start_and_stop("console", "http://127.0.0.1:")


def back_up(shell, node):
    key = KEY_ID.search(shell.prepare("keystead key create"))[0]
    shell.samples["1234abcd-12ab-34cd-56ef-1234567890ab"] = key
    archive_sites.await_archived(node)
    shell.run("backup create", "backup status", "backup verify", "backup check-policies")
    shell.prepare("keystead backup create tuesday.backup")
    shell.run("backup compare", "backup rehearse", "backup record-drill")
    shell.run("cluster salvage", adding="--yes")


def await_ready(node):
    eventually(lambda: node.is_ready, START_SECONDS, lambda: "the node is not ready")


def change_seals(shell, node):
    shell.run("seal add", typed=PASSPHRASE)
    seals = shell.run("seal status")
    for sample in "passphrase-51ec184d", "shares-d9cc7f80":
        shell.samples[sample] = re.search(rf"{sample.split('-')[0]}-\w+", seals)[0]
    shell.run("break-glass", typed=PASSPHRASE)
    shell.run("node seal")
    sealing.await_sealed(node)
    shell.run("unseal --automatic")
    await_ready(node)
    shell.prepare("keystead node seal")
    sealing.await_sealed(node)
    shell.run("unseal", typed=PASSPHRASE)
    await_ready(node)
    shell.run("seal rotate", adding="--yes", typed=f"another {PASSPHRASE}")
    shell.run("seal remove")
    shell.run("root-key rotate", adding="--yes", typed=PASSPHRASE)
    shell.run("root-key status", "root-key rotate-domain-key")


def control_dually(shell, node):
    write_profile(shell.folder / "omar", node, "omar")
    maria = Operator(node.cluster, "maria")
    handing_over = maria.launch("seal", "add", "--shares", "2/2", "--holders", "omar,maria")
    assert any("Waiting for" in line for line in handing_over.stderr)
    shares = sealing.shares_in(shell.run("seal collect") + maria.done("seal", "collect"))
    handing_over.communicate(timeout=START_SECONDS)

    def request(setting):
        printed = shell.prepare(f"keystead dual-control {setting}", status=1)
        shell.samples["5c1e7a90d3b2f641"] = REQUEST_ID.search(printed)[1]
        return shell.samples["5c1e7a90d3b2f641"]

    request("on")
    shell.run("dual-control status", "dual-control cancel")
    maria.approve(request("on"), shares[1])
    shell.run("dual-control approve", typed=shares[0])
    shell.run("dual-control on")
    for share in shares:
        shell.prepare(f"keystead dual-control approve {request('off')}", typed=share)
    shell.run("dual-control off")


def bring_back(shell, node):
    shell.prepare("keystead backup create monday.backup")
    archive_sites.await_archived(node)
    assert node.stop() == 0
    shell.samples["2026-12-24T18:00:00Z"] = time.strftime("%FT%TZ", time.gmtime(time.time() + 1))
    shell.confirm("cluster recover")
    node.empty()
    shell.run("recover --plan")
    shell.confirm("recover")
    node.empty()
    shell.confirm("backup restore s3://backups/keystead")
    # A restore refuses a file while the archive has newer changes.
    node.empty()
    shutil.rmtree(node.cluster.place.parent)
    node.cluster.place.mkdir(parents=True)
    shell.confirm("backup restore")
