"""The program takes the values that the last release takes for its settings."""

import json
import subprocess

import pytest
from support.node import ACCOUNT, OTHER_ACCOUNT, binary, clean_environment
from support.releases import LAST
from support.sealing import initialise, unformed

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
    "transit.account": ACCOUNT,
    "transit.mounts": "other",
    "seal.copied_from": "{folder}",
    "backup.archive": "true",
    "backup.archive_to": "s3://archive/prefix",
    "backup.archive_before_use": "true",
    "cluster.heartbeat_interval": "200ms",
    "cluster.election_timeout": "1s",
    "transit.max_token_lifetime": "1h",
    "kmip.listen": "127.0.0.1:5696",
    "kmip.account": ACCOUNT,
    "kmip.certificate": "{folder}/tls.crt",
    "kmip.key": "{folder}/tls.key",
    "security.require_tls_for_secrets": "true",
    "quotas.stored_keys_per_key": "5",
    "cluster.heal": "true",
    "cluster.heal_after": "10m",
    "tls.renew": "true",
    "health.account": ACCOUNT,
    "transit.narrow_permissions": "true",
    "transit.decrypt_repeated_names": "true",
    "audit.drop_for_space": "true",
}
# Lists of tables, which have no variables.
TABLES = f"""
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
    [[hsm]]
    cluster_id = "cluster-bbbbbbbbbbb"
    accounts = "*"
    module = "{{program}}"
    token = "other"
    user = "kmsuser"
"""


@pytest.mark.release
def test_every_setting_is_taken_from_a_file_and_from_variables():
    released = LAST.program()
    with unformed(size=1) as cluster:
        [node] = cluster.nodes
        initialise(node)
        settings = {name: value.format(folder=cluster.folder) for name, value in SETTINGS.items()}
        tables = TABLES.format(folder=cluster.folder, program=released)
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
