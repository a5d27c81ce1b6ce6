"""Disks that were lost."""

import pytest
from manual.machine import eventually

PAGE = "docs/recover/lost-site.md"
LOST_DATA = "docs/recover/lost-data.md"
BACKUPS = "docs/operate/backups.md"
DATA = "/var/lib/keystead"


@pytest.mark.runs(PAGE, "Recover from one node", "Restore a backup")
def test_recover_and_restore(configured, text):
    machine, new = configured("kms-0", "kms-1")
    machine.follow("keystead cluster init --account 111122223333\nkeystead server")
    machine.run("mkdir /backups && keystead backup create /backups/monday.keystead")
    node = machine.background[-1]
    node.terminate()
    node.wait()
    [recover] = text(PAGE, "Recover from one node")
    machine.follow(recover, answers=["yes"])
    machine.background[-1].kill()
    [restore] = text(PAGE, "Restore a backup")
    machine.copy(new, "/backups/monday.keystead", "/etc/keystead/seal.key")
    new.follow(restore, answers=["yes"])


@pytest.mark.runs("docs/operate/regions.md", "Connect two Regions", "Fail over from a lost Region")
def test_regions(configured, text):
    page = "docs/operate/regions.md"
    regions = {name: configured(f"kms-1.{name}")[0] for name in ("us", "eu")}
    [listener] = text(page, "Connect two Regions", "toml")
    for name, machine in regions.items():
        settings = machine.read("/etc/keystead/keystead.toml")
        region = {"us": "us-east-1", "eu": "eu-west-1"}[name]
        settings = settings.replace("eu-central-1", region).replace("[listen]\n", listener)
        machine.write("/etc/keystead/keystead.toml", settings)
        hosts = f"{machine.address} kms-0.example\n"
        hosts += "".join(f"{other.address} {other.name}.example\n" for other in regions.values())
        hosts += "".join(f"{other.address} kms-2.{key}.example\n" for key, other in regions.items())
        machine.write("/etc/hosts", f"127.0.0.1 localhost\n{hosts}")
        machine.follow("keystead cluster init --account 111122223333\nkeystead server")
    card_us, card_eu, add_eu, add_us = text(page, "Connect two Regions")[0].splitlines()
    us, eu = regions["us"], regions["eu"]
    us.run(card_us)
    eu.run(card_eu)
    us.copy(eu, "/etc/keystead/us-east-1.json")
    eu.copy(us, "/etc/keystead/eu-west-1.json")
    us.run(add_eu)
    eu.run(add_us)
    us.environment |= us.exports() | {
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_ENDPOINT_URL_KMS": "https://kms-0.example:9470",
        "AWS_CA_BUNDLE": "ca.pem",
    }
    us.run("key=$(aws kms create-key --multi-region --query KeyMetadata.KeyId --output text)")
    us.run("aws kms replicate-key --key-id $key --replica-region eu-west-1")
    us.background[-1].kill()
    [fail_over] = text(page, "Fail over from a lost Region")
    eu.run(fail_over, answers=["yes"])


@pytest.mark.runs(LOST_DATA, "On a machine that was set up by hand")
@pytest.mark.runs(BACKUPS, "What a loss would cost")
@pytest.mark.runs(PAGE, "Restore the archive")
def test_the_archive(configured, text):
    [machine] = configured("kms-0")
    path = "/etc/keystead/keystead.toml"
    [section] = text(BACKUPS, "Turn on backups and the archive", "toml")
    section = section.replace("s3://my-bucket/keystead", "/mnt/other-site")
    machine.write(path, machine.read(path) + section)
    machine.run("mkdir -p /mnt/other-site")
    machine.follow("keystead cluster init --account 111122223333\nkeystead server")
    [schedule] = text(BACKUPS, "What a loss would cost")
    eventually(lambda: "no change" in machine.run(f"{schedule.strip()} || true"), 60)
    machine.background[-1].terminate()
    machine.background[-1].wait()
    [restore] = text(PAGE, "Restore the archive")
    [recover] = text(LOST_DATA, "On a machine that was set up by hand")
    for commands in recover, restore:
        machine.run(f"rm -r {DATA}/*")
        machine.follow(commands, answers=["yes"])
