"""A salvage repeats the revocations of credentials that a restore has lost."""

import contextlib
import json
import shlex
import subprocess

import pytest
from botocore.exceptions import ClientError
from identity import people_site
from identity.test_credentials_command import Certificate, enrol, make_key, works
from protocols.transit.sign_in import FOR_TOKENS, ISSUER, new_role, register
from seals.test_dual_control import Team
from support import archive_sites, health, sessions
from support.archive_sites import lose_site
from support.cluster import Cluster, running
from support.node import ACCOUNT, binary, clean_environment, eventually
from support.oidc import SUBJECT
from support.people import new_user
from support.policies import allow
from support.releases import SIXTH
from support.remote_operators import Operator, records

PERSON = "--issuer", ISSUER.url, "--subject", SUBJECT, "--account", ACCOUNT


def backup(node, folder):
    """In a folder of its own, a restore does not see a later backup."""
    folder.mkdir()
    node.done("backup", "create", folder / "file")
    return folder / "file"


def restore(cluster, file):
    lose_site(cluster).done("backup", "restore", file, "--yes")
    cluster.nodes[0].start()


def revoke(node, *words):
    node.done("credentials", "revoke", *words, "--yes")


def salvage(node, source, *words, status=0):
    done = node.run("cluster", "salvage", source, "--source-only", *words)
    assert done.returncode == status, done.stdout + done.stderr
    return done


def printed_command(done):
    [line] = [line for line in done.stderr.splitlines() if "--repeat-revocations" in line]
    return shlex.split(line)


def signs_in(node, role):
    request = {"RoleArn": role["Arn"], "RoleSessionName": "dora"}
    with contextlib.suppress(ClientError):
        sts = node.client("sts")
        return sessions.keys_of(
            sts.assume_role_with_web_identity(WebIdentityToken=ISSUER.token(), **request)
        )


def test_one_option_ends_every_kind_again(tmp_path):
    (keys := tmp_path / "jwks.json").write_text(ISSUER.jwks())
    settings = {
        "transit": {"account": ACCOUNT},
        "oidc.issuer": [{"url": ISSUER.url, "jwks_file": str(keys)}],
        "backup": {"folder": str(tmp_path / "backups")},
    }
    with running(settings, size=1) as cluster:
        [node] = cluster.nodes
        register(node)
        root, role = node.credentials(ACCOUNT), new_role(node, FOR_TOKENS)
        leaked, leaver, bystander = new_user(node, allow("*")), new_user(node), new_user(node)
        stolen, unseen = Certificate(node, bystander), Certificate(node, leaver)
        enrolled, operator = enrol(node, root), Operator(cluster, "gone")
        disabled = node.client().create_key()["KeyMetadata"]["KeyId"]
        older = backup(node, tmp_path / "older")
        revoke(node, leaked.access_key[0], "--with-descendants")
        revoke(node, "--user", leaver.name, "--account", ACCOUNT)
        revoke(node, "--certificate", stolen.file)
        revoke(node, "--certificate", operator.files[0])
        revoke(node, enrolled, "--account", ACCOUNT)
        revoke(node, *PERSON)
        node.client().disable_key(KeyId=disabled)
        node.client().create_key()
        newer = backup(node, tmp_path / "it's newer")
        restore(cluster, older)
        by_thief = make_key(node, leaked.access_key, bystander)
        replacement, session = make_key(node, root, leaver), signs_in(node, role)

        def ways_in():
            credentials = leaked.access_key, leaver.access_key, by_thief, session
            listed = node.done("credentials", "list", "--kind", "kmip-certificate")
            return {
                *(works(node, one) for one in credentials),
                *(one.works() for one in (stolen, unseen)),
                operator.run("cluster", "status").returncode == 0,
                enrolled in listed,
                bool(signs_in(node, role)),
            }

        assert "--repeat-revocations" in printed_command(salvage(node, newer))
        assert health.findings(node, "RevocationsNotRepeated") == []
        assert str(newer) in printed_command(salvage(node, newer, "--all", "--yes"))
        shown = salvage(node, newer, "--repeat-revocations", "--plan", "--output", "json")
        ends = " ".join(row["Name"] for row in json.loads(shown.stdout)["RevocationPlan"]["Ends"])
        assert by_thief[0] in ends and replacement[0] not in ends
        assert "--yes" in salvage(node, newer, "--repeat-revocations", status=1).stderr
        assert ways_in() == {True}

        finding = health.see(node, "RevocationsNotRepeated")
        health.follow(node, finding, confirm=True)
        assert ways_in() == {False}
        assert works(node, replacement) and works(node, bystander.access_key)
        health.see_end(node, "RevocationsNotRepeated")
        left = json.loads(salvage(node, newer, "--output", "json").stdout)
        assert left["RevocationPlan"]["Ends"] == []
        assert disabled in [row["Name"] for row in left["Revocations"]]
        recorded = records(node, "RepeatRevocations")
        [record] = [one for one in recorded if by_thief[0] in one["responseElements"]["ended"]]
        assert record["recipientAccountId"] == ACCOUNT


def test_only_an_operator_who_may_change_dismisses_the_advice(tmp_path):
    with running({"backup": {"folder": str(tmp_path / "backups")}}, size=1) as cluster:
        [node] = cluster.nodes
        user = new_user(node)
        older = backup(node, tmp_path / "older")
        revoke(node, user.access_key[0])
        node.client().create_key()
        newer = backup(node, tmp_path / "newer")
        restore(cluster, older)
        salvage(node, newer, "--all", "--yes")
        node.restart()
        Operator(cluster, "auditor", is_reader=True).refusal("cluster", "dismiss-revocations")
        assert health.findings(node, "RevocationsNotRepeated")
        said = Operator(cluster, "ada").done("cluster", "dismiss-revocations", "--json")
        assert json.loads(said) == {"Sources": [str(newer)]}
        health.see_end(node, "RevocationsNotRepeated")
        assert works(node, user.access_key)


def test_a_recovery_that_adds_the_keys_of_a_copy_advises_its_revocations(tmp_path):
    with archive_sites.archiving(tmp_path) as cluster:
        original, copy = cluster.nodes[0], archive_sites.spare_machine(cluster)
        user = new_user(original)
        archive_sites.await_archived(original)
        archive_sites.new_key(archive_sites.restore(copy, cluster.place))
        revoke(copy, user.access_key[0])
        archive_sites.await_archived(copy)
        copy.stop()
        later = new_user(original)
        found, timeline = archive_sites.survey(original), original.status()["Incarnation"]
        chosen = archive_sites.history_of_timeline(found, timeline)
        said = original.done("recover", "--yes", "--choose", chosen)
        [finding] = health.findings(original, "RevocationsNotRepeated")
        assert finding["Commands"][0]["Run"].removeprefix("sudo ") in said
        health.follow(original, finding, confirm=True)
        assert not works(original, user.access_key) and works(original, later.access_key)
        assert health.findings(original, "RevocationsNotRepeated") == []


def test_the_printed_command_works_during_a_rolling_upgrade(tmp_path):
    settings = {"backup": {"folder": str(tmp_path / "backups")}}
    with running(settings, {"KEYSTEAD_TEST_UNDERSTANDS": "13"}, size=1) as cluster:
        [node] = cluster.nodes
        register(node)
        user = new_user(node)
        older = backup(node, tmp_path / "older")
        revoke(node, "--user", user.name, "--account", ACCOUNT)
        revoke(node, *PERSON)
        node.done("credentials", "readmit", *PERSON)
        node.client().create_key()
        newer = backup(node, tmp_path / "newer")
        restore(cluster, older)
        replacement = make_key(node, node.credentials(ACCOUNT), user)
        command = [binary(), *printed_command(salvage(node, newer, "--all", "--yes"))[1:], "--yes"]
        assert health.findings(node, "RevocationsNotRepeated") == []
        how = {"env": clean_environment(), "capture_output": True, "text": True}
        done = subprocess.run(command, **how)
        assert done.returncode == 1 and "Not repeated: 1." in done.stderr, done.stderr
        assert f"{SUBJECT} of account {ACCOUNT}: this needs cluster version 14" in done.stderr
        assert not works(node, user.access_key) and works(node, replacement)

        del node.environment["KEYSTEAD_TEST_UNDERSTANDS"]
        node.restart()
        eventually(lambda: subprocess.run(command, **how).returncode == 0, 60, node.last_words)


def plan_of(node, source, *words):
    done = salvage(node, source, "--repeat-revocations", "--plan", "--output", "json", *words)
    return json.loads(done.stdout)["RevocationPlan"], done.stderr


def test_what_is_spared_stays_with_its_descendants(tmp_path):
    with running({"backup": {"folder": str(tmp_path / "backups")}}, size=1) as cluster:
        [node] = cluster.nodes
        thief, app, admin = (new_user(node, allow("*")) for _ in range(3))
        first, second, third, fourth = (new_user(node) for _ in range(4))
        child, leaked = make_key(node, admin.access_key, first), make_key(node, app.access_key, app)
        enrolled = enrol(node, thief.access_key)
        older = backup(node, tmp_path / "older")
        thief.client("iam").delete_access_key(UserName=app.name, AccessKeyId=app.access_key[0])
        for key in thief.access_key, admin.access_key, leaked:
            revoke(node, key[0], "--with-descendants")
        node.client().create_key()
        newer = backup(node, tmp_path / "newer")
        restore(cluster, older)
        replacement = make_key(node, thief.access_key, thief)
        by_replacement = make_key(node, replacement, second)
        by_leaked = make_key(node, leaked, third)
        by_thief = make_key(node, thief.access_key, fourth)

        named = app.access_key[0], admin.access_key[0], replacement[0], enrolled
        spare = [word for one in named for word in ("--spare", one)]
        wrong = "--spare", first.access_key[0]
        refused = salvage(node, newer, "--all", "--repeat-revocations", "--yes", *wrong, status=1)
        assert f"would not revoke {first.access_key[0]}" in refused.stderr
        plan, _ = plan_of(node, newer, *spare)
        assert {row["Name"] for row in plan["Spared"]} == {*named, child[0], by_replacement[0]}
        assert works(node, thief.access_key)

        added = salvage(node, newer, "--all", "--yes", *spare)
        assert "Added: 1." in added.stderr and printed_command(added)[-len(spare) :] == spare
        [finding] = health.findings(node, "RevocationsNotRepeated")
        done = node.run(*shlex.split(finding["Commands"][0]["Run"])[2:], "--yes")
        assert done.returncode == 0 and "Not repeated: 0." in done.stderr, done.stderr
        assert f"Spared: {app.access_key[0]} of {app.arn}." in done.stderr
        staying = app.access_key, admin.access_key, child, replacement, by_replacement
        assert all(works(node, key) for key in staying)
        assert enrolled in node.done("credentials", "list", "--kind", "kmip-certificate")
        # The source has revoked `leaked` separately, so it ends although its maker is spared.
        assert not any(works(node, key) for key in (thief.access_key, by_thief, leaked, by_leaked))
        assert health.findings(node, "RevocationsNotRepeated") == []


def test_the_plan_warns_if_no_administrator_would_be_left(tmp_path):
    with running({"backup": {"folder": str(tmp_path / "backups")}}, size=1) as cluster:
        [node] = cluster.nodes
        root, admin = node.credentials(ACCOUNT), new_user(node, allow("*"))
        new_user(node, allow("kms:*"))
        older = backup(node, tmp_path / "older")
        revoke(node, admin.access_key[0], "--with-descendants")
        revoke(node, root[0])
        newer = backup(node, tmp_path / "newer")
        restore(cluster, older)
        replacement = make_key(node, admin.access_key, admin)
        warning = f"no administrator would be left in account {ACCOUNT}"
        plan, said = plan_of(node, newer)
        assert warning in said and plan["LeavesNoAdministrator"]
        plan, said = plan_of(node, newer, "--spare", replacement[0])
        assert warning not in said and not plan["LeavesNoAdministrator"]


def test_a_person_whom_only_the_source_knows_is_readmitted_by_name(tmp_path):
    (keys := tmp_path / "jwks.json").write_text(people_site.ISSUER.jwks())
    settings = {
        "oidc.issuer": [{"url": people_site.ISSUER.url, "jwks_file": str(keys)}],
        "backup": {"folder": str(tmp_path / "backups")},
    }
    with running(settings, size=1) as cluster:
        [node] = cluster.nodes
        site, eve = people_site.Site(cluster.nodes), people_site.Person.new()
        older = backup(node, tmp_path / "older")
        site.sign_in(eve)
        revoke(node, "--person", eve.name)
        newer = backup(node, tmp_path / "newer")
        restore(cluster, older)
        salvage(node, newer, "--repeat-revocations", "--yes")
        with pytest.raises(ClientError):
            site.sign_in(eve)
        node.done("credentials", "readmit", "--person", eve.name)
        assert site.works(site.sign_in(eve))


def test_a_repeated_revocation_withdraws_the_share_of_a_holder_who_was_just_seen(tmp_path):
    settings = {"backup": {"folder": str(tmp_path / "backups")}}
    with running(settings | {"cluster": {"unseal_members": True}}, size=1) as cluster:
        [node], team = cluster.nodes, Team(cluster)
        team.approved("dual-control", "on")
        older = backup(node, tmp_path / "older")
        revoke(node, "--certificate", team.bob.files[0])
        newer = backup(node, tmp_path / "newer")
        restore(cluster, older)
        command = "break-glass", "account-root", ACCOUNT
        team.approve(*command)
        salvage(node, newer, "--repeat-revocations", "--yes")
        assert team.alice.run(*command).returncode != 0


def test_the_advice_for_a_piped_backup_says_to_pipe_it_again(tmp_path):
    with running({"backup": {"folder": str(tmp_path / "backups")}}, size=1) as cluster:
        [node] = cluster.nodes
        user = new_user(node)
        older = backup(node, tmp_path / "older")
        revoke(node, user.access_key[0])
        node.client().create_key()
        newer = backup(node, tmp_path / "newer")
        restore(cluster, older)

        def with_backup(command):
            how = {"env": clean_environment(), "capture_output": True, "check": True}
            return subprocess.run([binary(), *command], input=newer.read_bytes(), **how)

        command = printed_command(salvage(node, newer))[1:]
        command[command.index(str(newer))] = "/dev/stdin"
        adding = ["--all" if word == "--repeat-revocations" else word for word in command]
        assert b"standard input" in with_backup([*adding, "--yes"]).stderr
        [finding] = health.findings(node, "RevocationsNotRepeated")
        assert "standard input" in json.dumps(finding)
        with_backup([*command, "--yes"])
        assert not works(node, user.access_key)


@pytest.mark.release
def test_a_node_of_an_earlier_release_must_be_upgraded_first(tmp_path):
    cluster = Cluster(tmp_path, {"backup": {"folder": str(tmp_path / "backups")}}, size=1)
    [node] = cluster.nodes
    node.program = SIXTH.program()
    try:
        cluster.form()
        user = new_user(node)
        older = backup(node, tmp_path / "older")
        revoke(node, user.access_key[0])
        newer = backup(node, tmp_path / "newer")
        restore(cluster, older)
        # The node goes on with its program, and only the command is the new one.
        node.program = None
        said = salvage(node, newer, "--repeat-revocations", "--yes", status=1).stderr
        assert "Upgrade the node first" in said and "repeat the command to go on" not in said
    finally:
        cluster.kill()
