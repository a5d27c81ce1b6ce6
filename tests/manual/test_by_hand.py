"""docs/start/by-hand.md from its first step to a clean report. moto stands for S3."""

import json

import pytest
from manual.conftest import SECRETS, SERVERS, certificate
from manual.machine import eventually

PAGE, FOLDER = "docs/start/by-hand.md", "/etc/keystead"
PASSPHRASE = "open sesame, please"
STEPS = ["three nodes", "two seals", "TLS", "the archive", "the trail in S3", "alerts", "a drill"]
STORE = {"AWS_ACCESS_KEY_ID": "AKIASTORAGE", "AWS_SECRET_ACCESS_KEY": "secret"}
S3 = "aws --endpoint-url https://s3.example --region eu-central-1 --ca-bundle ca.pem s3"


def missing(node):
    report = json.loads(node.run("keystead cluster report --json"))
    return [row["Step"] for row in report["MissingForProduction"]]


@pytest.mark.slow
@pytest.mark.runs(PAGE, "Start three nodes", "Add a second seal", "Create an administrator")
@pytest.mark.runs(PAGE, "Check the archive, and set up alerts", "Run a drill without a kit")
def test_each_step_leaves_the_report(machines, text):
    *nodes, own, drill = everyone = machines("kms-0", "kms-1", "kms-2", "s3", "drill")
    first, [settings] = nodes[0], text(PAGE, "Write the files", "toml")
    own.run(f"mkdir {FOLDER} && cd {FOLDER}\n{certificate(f'{SERVERS},DNS:s3.example')}")
    for machine in everyone:
        if machine is not own:
            own.copy(machine, *(f"{FOLDER}/{it}" for it in ("ca.pem", "tls.crt", "tls.key")))
        machine.folder = FOLDER
        machine.environment |= STORE | {"SSL_CERT_FILE": f"{FOLDER}/ca.pem"}
    own.environment["S3_IGNORE_SUBDOMAIN_BUCKETNAME"] = "true"
    store = own.serve("moto_server --host 0.0.0.0 --port 443 --ssl-cert tls.crt --ssl-key tls.key")
    eventually(lambda: "Running on" in own.read("/tmp/served"))
    own.run(f"{S3} mb s3://backups\n{S3} mb s3://audit")
    for node in nodes:
        named = settings.replace('"kms-0"', f'"{node.name}"').replace('"1m"', '"1s"')
        named = named.replace('advertise = "kms-0.', f'advertise = "{node.name}.')
        node.write(f"{FOLDER}/keystead.toml", named)

    create, start = text(PAGE, "Start three nodes")
    first.follow(create)
    eventually(lambda: missing(first) == ["three nodes", "two seals", "alerts", "a drill"])
    for node in nodes[1:]:
        first.copy(node, *SECRETS)
        last = node.follow(start)
    first.run(*text(PAGE, "Add a second seal"), [PASSPHRASE, PASSPHRASE])
    own.environment |= first.exports()
    own.run(*text(PAGE, "Create an administrator"))
    [schedule] = text(PAGE, "Check the archive, and set up alerts")
    assert "LostWithSite" in first.run(schedule)
    for node in nodes:
        own.run(f"curl --fail --silent http://{node.name}.example:9472/metrics")
        eventually(lambda node=node: missing(node) == ["a drill"])

    eventually(lambda: "no change" in first.run(f"{schedule.strip()} | grep LostWithSite"))
    drill.write(f"{FOLDER}/keystead.toml", *text(PAGE, "Run a drill without a kit", "toml"))
    own.copy(drill, f"{FOLDER}/drill.txt", f"{FOLDER}/admin.env")
    restore, record = text(PAGE, "Run a drill without a kit")
    drill.follow(restore, answers=[PASSPHRASE, "yes"])
    assert drill.printed.endswith("still here\n")
    assert missing(drill) == [step for step in STEPS if step != "two seals"]

    _, *sections = first.run(record).replace("\n\n", "\n").splitlines()
    assert len(sections) >= 5 and all(line.endswith("none.") for line in sections), sections
    assert missing(nodes[2]) == []

    last.kill()
    store.kill()
    own.run("keystead key create")
    eventually(lambda: missing(first) == ["three nodes", "the archive", "the trail in S3"])
