"""Each test causes a loss, follows its runbook, and checks that the keys are back."""

import os
import re

import pytest
from manual.conftest import PROGRAM
from manual.prepared_site import DRILL, LOST_SITE, NODES
from manual.recovery_site import DATA, RecoverySite, assert_shown, follows
from manual.test_production import S3

pytestmark = pytest.mark.slow

LOST_DATA = "docs/recover/lost-data.md"
MISTAKES = "docs/recover/undo-a-mistake.md"
ARCHIVE = "docs/recover/archive-failing.md"
BACKUPS = ("docs/operate/backups.md", "Back up")
CHOICE = (LOST_DATA, "Choose between histories")
DAMAGED = (ARCHIVE, "The archive is damaged")
DIVERGED = (LOST_DATA, "A member has diverged")
EARLIER = (MISTAKES, "Go back to an earlier time")
FAILING = (ARCHIVE, "Backups or the archive cannot be written")
FULL_DISK = ("docs/recover/node-down.md", "A data disk is full")
RECOVERY = (LOST_DATA, "Stop, recover, start and check")
REPEAT = (MISTAKES, "Repeat revocations")
SALVAGE = (MISTAKES, "Salvage keys")
FIRST, *OTHERS = NODES
HARNESS = os.environ.get("KEYSTEAD_HARNESS", PROGRAM.with_name("keystead-harness"))


@pytest.fixture
def site(machines, request):
    site = RecoverySite(machines)
    try:
        site.set_up()
        site.await_archive()
        yield site
        for mark in request.node.iter_markers("runs"):
            site.assert_followed(*mark.args)
    finally:
        site.systemctl("kill", *site.machines)
        for machine in (site.store, *site.machines.values()):
            machine.stop()


def new_key(site, alias, node=FIRST):
    """Creates a key and the ciphertext `ALIAS.txt`, and returns the key's id."""
    key = f"keystead key --endpoint-url https://{node}.example:9470"
    key_id = site.on_laptop(f"{key} create --alias {alias}").strip()
    site.on_laptop(f"{key} encrypt {key_id} <<<'still here' >{alias}.txt")
    return key_id


def assert_decrypts(site, *aliases):
    for alias in aliases:
        assert site.on_laptop(f"keystead key decrypt <{alias}.txt") == "still here\n"


def stop_and_recover(site, name, situation):
    """The page shows the output of the recovery under the heading of the situation."""
    site.step(RECOVERY, "1", name)
    assert_shown(LOST_DATA, situation, site.step(RECOVERY, "2", name))


def start_and_add_members(site):
    site.step(RECOVERY, "3", FIRST)
    site.await_serving(FIRST)
    site.step(RECOVERY, "4", *OTHERS)
    site.await_all_voters()
    site.step(RECOVERY, "5", FIRST)


@follows(RECOVERY, *"12345")
def test_one_disk_and_then_the_majority_is_lost(site):
    site.systemctl("stop", "kms-2")
    site.run("kms-2", f"truncate --size 10 {DATA}/db/MANIFEST-*")
    stop_and_recover(site, "kms-2", "Replace the member's data")
    site.step(RECOVERY, "3", "kms-2")
    site.await_all_voters()
    site.step(RECOVERY, "5", "kms-2")

    site.systemctl("kill", *OTHERS)
    for name in OTHERS:
        site.run(name, f"rm -r {DATA}/*")
    status = site.await_output(FIRST, "keystead node status", "no leader")
    assert_shown(LOST_DATA, "The majority is lost", status)
    as_pod = "KEYSTEAD_HELM_RELEASE=keystead KEYSTEAD_HELM_NAMESPACE=keystead"
    plan = site.run(FIRST, f"{as_pod} keystead recover --plan")
    assert_shown("docs/recover/helm-runbooks.md", "Recover", plan)
    stop_and_recover(site, FIRST, "Rebuild the cluster from a survivor")
    start_and_add_members(site)
    assert_decrypts(site, "first")


@follows(DRILL)
@follows(LOST_SITE)
def test_a_drill_and_then_the_site_is_lost(site):
    site.exports = "unset KEYSTEAD_PROFILE"
    site.on_laptop("cp prod/recovery-kit.txt .")
    site.replace("drill")
    for step in "1234":
        site.step(DRILL, step, "laptop")
    assert "a drill" not in site.run(FIRST, "keystead cluster report")

    site.on_laptop("rm -r prod")
    site.replace(*NODES)
    for step in "1235":
        site.step(LOST_SITE, step, "laptop")
    site.exports = "export KEYSTEAD_PROFILE=new-site/admin"
    assert_decrypts(site, "first")


@follows(RECOVERY, *"12345")
def test_all_disks_are_rolled_back(site):
    site.take_snapshots(*NODES)
    new_key(site, "later")
    site.await_archive()
    site.systemctl("kill", *NODES)
    site.roll_back(*NODES)
    for name in NODES:
        site.await_output(name, "keystead node status", "this cluster was rolled back")
    stop_and_recover(site, FIRST, "All disks were rolled back")
    start_and_add_members(site)
    assert_decrypts(site, "first", "later")


@follows(CHOICE)
@follows(RECOVERY, *"1345")
def test_the_history_forks(site):
    # The archive would stop the rolled-back members before they make a change.
    for name in NODES:
        site.run(name, "sed -i '/^archive = true/d' /etc/keystead/keystead.toml")
    site.take_snapshots(*NODES)
    new_key(site, "intact")
    site.on_laptop("keystead key disable alias/first")
    site.systemctl("stop", *NODES)
    site.roll_back(*OTHERS)
    site.await_serving(*OTHERS)
    forked_key = new_key(site, "forked", "kms-1")
    site.systemctl("start", FIRST)
    for name in NODES:
        site.await_output(name, "keystead node status | grep 'Cause of the fork'", "Members")
    status = site.await_output(FIRST, "keystead node status", "now have different")
    assert_shown(LOST_DATA, "The history has forked", status)

    site.step(RECOVERY, "1", FIRST)
    plan = site.step(CHOICE, "Compare", FIRST)
    intact = re.findall(r"History (\w+) ends", plan.partition("- this node's")[0])[-1]
    recovered = site.step(CHOICE, "Continue", FIRST, HISTORY=intact)
    assert "Check the policies" in recovered
    assert "alias/forked" not in recovered.partition("Create those again")[2]
    start_and_add_members(site)
    site.on_laptop(f"keystead key enable {forked_key}")
    assert forked_key in site.on_laptop("keystead key describe alias/forked")
    assert_decrypts(site, "intact", "forked")
    assert "Disabled" in site.on_laptop("keystead key describe alias/first")


@follows(EARLIER)
@follows(RECOVERY, *"345")
@follows(SALVAGE)
@follows(REPEAT)
def test_a_mistake_is_undone(site):
    site.on_laptop("keystead user create leaver")
    before = site.on_laptop("sleep 1; date -u +%FT%TZ; sleep 1").strip()
    site.on_laptop("keystead key disable alias/first")
    site.on_laptop("keystead credentials revoke --user leaver --yes")
    second_key = new_key(site, "second")
    third_key = new_key(site, "third")
    site.await_archive()
    site.step(EARLIER, "1", FIRST)
    site.systemctl("stop", *NODES)
    for step in "23":
        site.step(EARLIER, step, FIRST, TIME=before)
    start_and_add_members(site)
    for step in "12":
        site.step(SALVAGE, step, FIRST, SOURCE="s3://backups/keystead", KEY=second_key)
    site.step(SALVAGE, "3", "laptop", KEY=second_key)
    site.step(EARLIER, "5", FIRST)
    site.step(REPEAT, "Repeat", FIRST, SOURCE="s3://backups/keystead")
    site.on_laptop(f"keystead key enable {third_key}")
    assert_decrypts(site, "first", "second", "third")


@follows(DIVERGED)
@follows(FULL_DISK)
def test_a_member_diverges_and_then_lacks_space(site):
    key = new_key(site, "changed")
    statement = '{"Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*"}'
    site.systemctl("stop", FIRST)
    site.run(
        FIRST,
        f"cp /etc/keystead/seal.key . && {HARNESS} tamper --data {DATA} --seal seal.key "
        f"""--key {key} --policy '{{"Statement": [{statement}]}}'\nchown -R keystead: {DATA}""",
    )
    site.systemctl("start", FIRST)
    site.await_output(FIRST, "keystead node status | grep 'Diverged at *[0-9]'", "Diverged at")
    assert_shown(*DIVERGED, site.run(FIRST, "keystead node status"))
    former_state = re.search(r"\S+\.backup", site.step(DIVERGED, "1", FIRST))[0]
    site.await_output(FIRST, "keystead node status", "agrees")
    for step in "23":
        site.step(DIVERGED, step, FIRST, FILE=former_state)

    site.systemctl("stop", FIRST)
    site.run(FIRST, "KEYSTEAD_STORAGE_MIN_FREE=9000GiB systemctl start keystead")
    create = f"keystead key create --endpoint-url https://{FIRST}.example:9470"
    assert_shown(*FULL_DISK, site.await_output("laptop", create, "disk space"))
    site.step(FULL_DISK, "Free", FIRST)
    site.run(FIRST, "systemctl stop keystead && systemctl start keystead")
    site.await_serving(FIRST)
    site.step(FULL_DISK, "Check", FIRST)


@follows(FAILING)
@follows(BACKUPS)
@follows(DAMAGED)
def test_the_archive_fails_and_then_is_damaged(site):
    site.store.run("ip link set eth0 down")
    new_key(site, "second")
    site.await_output(FIRST, "keystead backup status", "segments: ")
    site.step(FAILING, "1", FIRST)
    site.step(BACKUPS, "Back up", FIRST)
    site.store.run("ip link set eth0 up")
    site.await_archive()
    site.step(FAILING, "3", FIRST)

    segments = f"{S3} ls --recursive s3://backups | grep -o 'keystead/.*segment$'"
    early_segments = site.store.run(segments).split()
    new_key(site, "third")
    site.await_archive()
    site.systemctl("kill", *NODES)
    # Several members may have archived the same change, so damage all their segments.
    site.store.run(f"{S3} sync s3://backups bucket")
    site.store.run(f"cd bucket && truncate --size -1 {' '.join(early_segments)}")
    site.store.run(f"{S3} sync bucket s3://backups")
    site.step(DAMAGED, "The archive", FIRST, status=1)
