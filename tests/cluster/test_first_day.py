"""The mistakes of the first day are named: in errors, the log, `diagnose`, `report` and metrics."""

import json
import subprocess
import time

import grpc
import pytest
import urllib3
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat
from support import health
from support.certificates import DAY, Authority
from support.cluster import Cluster
from support.importing import import_material, until
from support.node import ACCOUNT, REGION, binary, clean_environment, eventually, serving

PATIENCE_SECONDS = 40
IN_REGION = f'{{region="{REGION}"}}'
WAITS = "waits to join a cluster"


@pytest.fixture
def site(tmp_path_factory):
    """Two nodes that are configured, and have no data yet."""
    site = Cluster(tmp_path_factory.mktemp("site"), size=2)
    for node in site.nodes:
        node.configure()
    yield site
    site.kill()


def start_first(site):
    first = site.nodes[0].initialise().start()
    exports = first.exports
    site.accounts[ACCOUNT] = exports["AWS_ACCESS_KEY_ID"], exports["AWS_SECRET_ACCESS_KEY"]
    return first


def await_gauge(node, name, value):
    series = f"keystead_{name}{IN_REGION}"
    eventually(lambda: node.metric(series) == value, PATIENCE_SECONDS, node.last_words)


def report(node):
    return json.loads(node.done("report", "--json"))


def error_of(site, environment, *arguments):
    command = [binary(), *arguments]
    done = subprocess.run(
        command, env=environment, cwd=site.folder, capture_output=True, text=True, check=False
    )
    assert done.returncode == 1, done.stderr
    return done.stderr


def remote_status_error(site, port):
    issued = site.operators.issue(dns=["operator.example"])
    certificate, key = issued.write(site.folder / "own.crt", site.folder / "own.key")
    files = "--ca", site.bundle, "--cert", certificate, "--key", key
    return error_of(site, clean_environment(), "status", "--address", f"localhost:{port}", *files)


def own_secrets(node):
    return {
        "seal": {"path": str(node.folder / "seal.key")},
        "cluster": {"join_secret": str(node.folder / "join.secret")},
    }


def test_cluster_init_on_each_machine(site):
    first, second = site.nodes
    second.own = own_secrets(second)
    second.initialise()
    start_first(site)
    second.start()
    for node, other in (second, first), (first, second):
        await_gauge(node, "seeds_of_other_clusters", 1)
        found = node.await_logged("the nodes form separate clusters")["found"]
        assert other.peers in found and other.status()["ClusterId"] in found
    assert first.situations() == ["SeparateClusters"]
    health.see(first, "SeparateClusters")
    assert found in first.run("cluster", "status").stderr
    assert {"Step": "one cluster", "Cause": found} in report(first)["MissingForProduction"]
    # The check causes no warning on the node that it asks.
    assert "a connection of a peer was refused" not in second.output()

    # These are the steps of the runbook.
    second.stop()
    second.folder.rename(site.folder / "aside")
    second.own = {}
    second.configure().start()
    await_gauge(first, "seeds_of_other_clusters", 0)
    health.see_end(first, "SeparateClusters")
    assert len(first.members()) == 2


@pytest.mark.parametrize("is_seed", [True, False])
def test_one_advertised_address(site, is_seed):
    first, second = site.nodes
    site.settings["cluster"] = {"advertise": first.peers}
    if not is_seed:
        site.settings["cluster"]["seeds"] = [first.peers]
    start_first(site)
    second.configure().launch()
    for node in site.nodes:
        await_gauge(node, "shared_member_addresses", 1)
        assert first.peers in node.await_logged("members share an address")["found"]
    assert first.situations() == ["SharedAddress"]
    health.see(first, "SharedAddress")

    second.stop()
    second.own = {"cluster": {"advertise": second.peers}}
    second.configure().start()
    await_gauge(first, "shared_member_addresses", 0)
    health.see_end(first, "SharedAddress")


def test_both_mistakes_together(site):
    first, second = site.nodes
    site.settings["cluster"] = {"advertise": first.peers, "seeds": [first.peers]}
    second.own = own_secrets(second)
    second.initialise()
    start_first(site)
    await_gauge(second.start(), "shared_member_addresses", 1)


def test_a_profile_folder_leaves_the_ca_bundle_to_other_servers(site):
    node, folder = start_first(site), site.folder / "profile"
    folder.mkdir()
    (folder / "ca.pem").write_bytes(Authority("elsewhere").pem)
    settings = f"region={REGION}\nendpoint_url=https://localhost:{site.nodes[1].port}\n"
    keys = "aws_access_key_id={}\naws_secret_access_key={}\n".format(*site.accounts[ACCOUNT])
    (folder / "aws-config").write_text(f"[profile admin]\n{settings}{keys}")
    command = binary(), "key", "list", "--profile", folder, "--endpoint-url", node.endpoint
    subprocess.run(command, env=node.shell(), check=True)


def test_a_key_file_in_another_form(site):
    path = site.folder / "tls.key"
    key = serialization.load_pem_private_key(path.read_bytes(), None)
    password = serialization.BestAvailableEncryption(b"password")
    for words, content in (
        ("encrypted", key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, password)),
        ("encrypted", key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, password)),
        ("binary format", key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, password)),
        ("a certificate, but no private key", site.authority.pem),
    ):
        path.write_bytes(content)
        for command in ["config", "check"], ["server"]:
            done = site.nodes[0].run(*command)
            assert done.returncode == 1 and words in done.stderr, done.stderr


def test_the_wrong_scheme(site):
    secure = start_first(site)
    with serving(site.folder / "plain") as plain:
        for url, words in (
            (f"https://localhost:{plain.port}", "this port does not use TLS"),
            (f"http://localhost:{secure.port}", "This port uses TLS: write https://"),
        ):
            shell = secure.shell(AWS_ENDPOINT_URL_KMS=url, AWS_ENDPOINT_URL_STS=url)
            # The second command calls STS first.
            for command in ["list"], ["create", "--key-user", "bob"]:
                said = error_of(site, shell, "key", *command)
                assert words in said and "AWS_CA_BUNDLE" not in said
        assert "not the port for operators" in remote_status_error(site, plain.port)


def test_an_operators_command_on_a_laptop(site):
    for command in ["report"], ["who-can", "--action", "kms:Decrypt", "--key-id", "alias/a"]:
        said = error_of(site, clean_environment(), *command)
        assert "a command for operators" in said and "--address" in said


def test_a_node_that_waits_to_join_answers_in_each_protocol(site):
    first, second = site.nodes
    start_first(site).stop()
    second.launch()
    eventually(lambda: second.logged("waiting for a cluster"), PATIENCE_SECONDS, second.last_words)
    for service, operation in ("kms", "list_keys"), ("sts", "get_caller_identity"):
        client = second.client(service, retries={"total_max_attempts": 2}, connect_timeout=10)
        with pytest.raises(client.exceptions.ClientError, match=WAITS) as raised:
            getattr(client, operation)()
        assert raised.value.response["ResponseMetadata"]["RetryAttempts"] == 1
    with second.channel() as channel, pytest.raises(grpc.RpcError, match=WAITS) as raised:
        channel.unary_unary("/keystead.kms.v1.Kms/ListKeys")(b"", timeout=PATIENCE_SECONDS)
    assert raised.value.code() == grpc.StatusCode.UNAVAILABLE
    with urllib3.PoolManager(ca_certs=second.authority, retries=False) as pool:
        answer = pool.request("GET", f"{second.endpoint}/v1/transit/keys/a")
    assert answer.status == 503 and WAITS in answer.json()["errors"][0]
    assert answer.headers["Connection"] == "close"
    assert WAITS in remote_status_error(site, second.ports["operators"])

    first.start()
    second.await_serving()
    assert client.get_caller_identity()["Account"] == ACCOUNT


def test_what_expires_soon(site):
    chain, key_file = site.folder / "tls.crt", site.folder / "tls.key"
    issuer = Authority("issuer", site.authority, ends=3 * DAY)
    issued = issuer.issue(dns=["localhost"], ends=2 * DAY)
    issued.write(chain, key_file)
    chain.write_bytes(issued.certificate + issuer.pem)
    site.operators_file.write_bytes(Authority("operators", ends=4 * DAY).pem)
    node = start_first(site)
    kms = node.client()
    keys = {}
    for days in 1, 2, 60:
        keys[days] = kms.create_key(Origin="EXTERNAL")["KeyMetadata"]
        import_material(kms, keys[days], bytes(32), **until(days * 86400))
    kms.schedule_key_deletion(KeyId=keys[1]["KeyId"])

    def listed():
        return [(row["Kind"], row["Name"], row["DaysLeft"]) for row in report(node)["ExpiresSoon"]]

    def days_left(series):
        return round((node.metric(series) - time.time()) / 86400)

    of_operators = "CA", str(site.operators_file), 3
    assert listed() == [
        ("KeyMaterial", keys[2]["Arn"], 1),
        ("Certificate", str(chain), 1),
        ("CA", str(chain), 2),
        of_operators,
    ]
    assert "CN=issuer" in node.done("report").partition("Expires soon")[2]
    of_chain = f'keystead_ca_expiry_timestamp_seconds{{file="{chain}"}}'
    of_material = f"keystead_key_material_expiry_timestamp_seconds{IN_REGION}"
    assert (days_left(of_chain), days_left(of_material)) == (3, 2)
    finding = health.see(node, "KeyMaterialExpires")
    assert (finding["Subject"], finding["Severity"]) == (keys[2]["Arn"], "Warning")

    import_material(kms, keys[2], bytes(32))
    site.authority.issue(dns=["localhost"], ends=20 * DAY).write(chain, key_file)
    eventually(lambda: listed() == [of_operators], PATIENCE_SECONDS, listed)
    assert (node.metric(of_chain), days_left(of_material)) == (0, 60)
    health.see_end(node, "KeyMaterialExpires")
