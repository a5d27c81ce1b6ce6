"""Three holders turn dual control on, and go through the commands that then need them."""

import json
import time

import pytest
from support import sealing
from support.cluster import running
from support.node import ACCOUNT, EXPORT, eventually
from support.policies import policy, text_of
from support.releases import CLUSTER_VERSION, FOURTH
from support.remote_operators import Operator, records

NAMES = ("alice", "bob", "carol")
HOLDERS = "--holders", ",".join(NAMES)


class Team:
    def __init__(self, cluster):
        self.cluster, self.node = cluster, cluster.nodes[0]
        self.holders = self.alice, self.bob, self.carol = [Operator(cluster, n) for n in NAMES]
        self.shares = []
        self.hand_over("seal", "add", "--shares", "2/3")

    def hand_over(self, *command):
        """Alice runs a command that makes new shares, and each holder collects one."""
        before = sealing.seals(self.node)
        process = self.alice.launch(*command, *HOLDERS)
        while "Waiting for" not in (line := process.stderr.readline()):
            assert line, "the command has ended"
        assert "no share waits" in Operator(self.cluster, "dave").refusal("seal", "collect")
        shares = [holder.done("seal", "collect").strip() for holder in self.holders[:2]]
        assert "no share waits" in self.alice.refusal("seal", "collect")
        assert sealing.seals(self.node) == before
        if not self.shares:
            assert "still wait" in self.bob.refusal(*command, *HOLDERS)
        self.shares = [*shares, self.carol.done("seal", "collect").strip()]
        stdout, stderr = process.communicate(timeout=60)
        assert process.returncode == 0 and not sealing.shares_in(stdout + stderr), stderr
        self.seal = self.shares[0].rsplit("-", 2)[0]

    def approve(self, *command, **how):
        """Bob and Carol approve a command of Alice, each at another member."""
        request = self.alice.request(*command, **how)
        shown = self.bob.approve(request, self.shares[1], node=self.cluster.nodes[-1])
        assert "needs 1 more" in shown and self.alice.request(*command, **how) == request
        assert "is approved" in self.carol.approve(request, self.shares[2])
        return shown

    def approved(self, *command, **how):
        self.approve(*command, **how)
        return self.alice.done(*command, **how)


@pytest.fixture(scope="module")
def team():
    with running({"cluster": {"unseal_members": True}}) as cluster:
        team = Team(cluster)
        second, _ = sealing.add(team.node, "--shares", "2/2")
        assert second in team.alice.refusal("dual-control", "on")
        team.node.done("seal", "remove", second)
        team.early_token = team.node.done("cluster", "token")
        assert team.seal in team.approve("dual-control", "on")
        assert "one person with a copy of file-" in team.alice.run("dual-control", "on").stderr
        yield team


def test_break_glass_is_for_one_operator_one_command_and_one_time(team):
    command = "break-glass", "account-root", ACCOUNT
    assert f"root access key of account {ACCOUNT}" in team.approve(*command)
    others = [team.bob.request(*command)]
    others += [team.alice.request("account", "create", "999988887777")]
    assert "separately" in team.alice.refusal(*command, "--secret-file", team.alice.files[0])
    printed = team.alice.done(*command).splitlines()
    exports = dict(match.groups() for match in map(EXPORT.match, printed) if match)
    credentials = exports["AWS_ACCESS_KEY_ID"], exports["AWS_SECRET_ACCESS_KEY"]
    assert (
        team.node.client("sts", credentials=credentials).get_caller_identity()["Account"] == ACCOUNT
    )
    team.node.client("iam").delete_access_key(AccessKeyId=credentials[0])
    for request in [*others, team.alice.request(*command)]:
        team.bob.done("dual-control", "cancel", request)

    [record] = [one for one in records(team.node, "BreakGlass") if "errorCode" not in one]
    secrets = record["additionalEventData"]["keysteadSeal"]
    assert (secrets["id"], secrets["shares"]) == (team.seal, [2, 3])
    approvals = [
        (one["userIdentity"]["principalId"], one["additionalEventData"]["keysteadSeal"]["shares"])
        for one in records(team.node, "Approve")
        if one["additionalEventData"]["keysteadSeal"]["request"] == secrets["request"]
    ]
    assert sorted(approvals) == [("operator:bob", [2]), ("operator:carol", [3])]
    written = "".join(node.output() for node in team.cluster.nodes)
    assert not any(share.rsplit("-", 1)[1] in written for share in team.shares)


def test_one_share_never_counts_twice(team):
    request = team.alice.request("cluster", "issue-node-cert")
    for holder in team.holders:
        assert "needs 1 more" in holder.approve(request, team.shares[0])
    assert "typing errors" in team.bob.refusal("dual-control", "approve", request, typed="x")
    status = json.loads(team.bob.done("dual-control", "status", "--output", "json"))
    assert status["On"] and [one["Shares"] for one in status["Requests"]] == [[1]]
    team.bob.done("dual-control", "cancel", request)


def test_holders_read_the_plan_and_another_plan_needs_another_approval(team, tmp_path):
    file, trust = tmp_path / "declared.toml", text_of(policy()).replace("kms:*", "sts:AssumeRole")
    trust = trust.replace(', "Resource": "*"', "")
    role = (
        f"[[account]]\nid = '{ACCOUNT}'\n[[account.role]]\nname = 'web'\ntrust_policy = '{trust}'\n"
    )
    command = "apply", "--file", file, "--yes"
    file.write_text(role)
    shown = team.approve(*command)
    assert "role web" in shown and "sts:AssumeRole" in shown
    file.write_text(role + "attached_policies = ['arn:aws:iam::aws:policy/AdministratorAccess']")
    team.bob.done("dual-control", "cancel", team.alice.request(*command))
    file.write_text(role)
    team.alice.done(*command)
    assert team.node.client("iam").get_role(RoleName="web")


def test_accounts_and_scheduled_work_need_no_approval(team, tmp_path):
    kms, iam = team.node.client(), team.node.client("iam")
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.put_key_policy(KeyId=key, Policy=text_of(policy()))
    iam.create_user(UserName="app")
    iam.create_access_key(UserName="app")
    team.node.done("root", "rotate-domain-key")
    team.node.done("backup", "create", tmp_path / "on-the-node")
    assert "a backup" in team.approve("backup", "create", tmp_path / "remote")
    team.alice.done("backup", "create", tmp_path / "remote")


def test_only_an_approved_token_admits_a_member(team, tmp_path):
    token, own = tmp_path / "token", {"seal": {"path": [str(tmp_path / "own.key")]}}
    guest, before = team.cluster.add(4, own).configure(), sealing.seals(team.node)
    team.cluster.nodes.remove(guest)
    join = "cluster", "join", "--secret-file", token, "--seed", team.node.peers
    token.write_text(team.early_token)
    assert "have not approved" in guest.run(*join).stderr
    token.write_text(team.approved("cluster", "token"))
    guest.done(*join)
    [added] = sealing.seals(team.node) - before
    team.approved("seal", "remove", added)


def test_an_approved_token_unseals_a_member(team):
    node = sealing.seal_now(team.cluster.nodes[1])
    team.cluster.nodes[0].await_serving()
    sealing.unseal(node, team.approved("cluster", "token", "--unseal", node.name).strip())
    team.cluster.settle()


def test_a_revocation_needs_no_approval(team):
    assert "is stored" in team.alice.done("credentials", "revoke", "ab" * 32, "--yes")


def test_what_cannot_work_creates_no_request(team):
    team.alice.done("operator", "exclude", "eve")
    for command, reason in [
        ("remove shares-00000000", "no such seal"),
        ("add --file /missing", "no file"),
        ("add --shares 2/2 --holders bob,eve", "eve is excluded"),
    ]:
        assert reason in team.alice.refusal("seal", *command.split())
    assert "needs a seal in shares" in team.alice.refusal("seal", "remove", team.seal)


def test_a_rotation_shows_each_new_share_only_to_its_holder(team):
    rotate, old = ("root", "rotate", "--yes"), team.shares
    assert "--holders" in team.alice.refusal(*rotate)
    assert "3 different holders" in team.alice.refusal(*rotate, "--holders", "alice,Alice,bob")
    assert '"alice", "bob", "carol"' in team.approve(*rotate, *HOLDERS)
    team.hand_over(*rotate)
    request = team.alice.request("dual-control", "off")
    assert "needs shares of" in team.bob.refusal("dual-control", "approve", request, typed=old[1])
    sealing.unseal(sealing.seal_now(team.cluster.nodes[1]), *team.shares[:2])
    team.cluster.settle()
    [record] = records(team.node, "RotateRoot")
    assert record["additionalEventData"]["keysteadSeal"]["shares"] == [2, 3]
    assert "is off" in team.approved("dual-control", "off")
    team.alice.done("cluster", "token")


def await_upgrade(node):
    eventually(
        lambda: node.polled_status().cluster_version == CLUSTER_VERSION, 60, node.cluster.describe
    )


@pytest.mark.release
def test_it_stays_off_while_a_member_is_away_or_of_an_earlier_release():
    with sealing.unformed() as cluster:
        old = cluster.nodes[2]
        for node in cluster.nodes:
            node.program = FOURTH.program()
        cluster.form()
        for node in cluster.nodes[:2]:
            node.program = None
            node.restart()
        cluster.settle()
        team = Team(cluster)
        assert "upgrade all members" in team.alice.refusal("dual-control", "on")
        old.program = None
        old.restart()
        await_upgrade(old)
        assert old.stop() == 0
        cluster.settle()
        assert f"{old.name} does not answer" in team.alice.refusal("dual-control", "on")
        cluster.start()
        team.approved("dual-control", "on")
        assert old.stop() == 0
        old.program = FOURTH.program()
        old.launch()
        assert old.process.wait(60) != 0
        cluster.nodes.remove(old)


@pytest.mark.parametrize(
    "program", [None, pytest.param(FOURTH, marks=pytest.mark.release)], ids=["current", "released"]
)
def test_a_certificate_from_a_former_member_admits_nobody(program):
    """The member is down when it is removed, so it never learns of that or of dual control."""
    with sealing.unformed() as cluster:
        former = cluster.nodes[2]
        for node in cluster.nodes:
            node.program = program and program.program()
        assert cluster.form().nodes[2].stop() == 0
        cluster.nodes.remove(former)
        cluster.settle().nodes[0].done("cluster", "remove", former.name)
        for node in cluster.nodes if program else []:
            node.program = None
            node.restart()
        await_upgrade(cluster.nodes[0])
        team = Team(cluster.settle())
        assert "trust no other" in team.approved("dual-control", "on")
        former.launch()
        guest = cluster.add(4).configure()
        try:
            answers = []

            def issues_certificate():
                answers.append(team.alice.run("cluster", "issue-node-cert", node=former))
                return answers[-1].returncode == 0

            eventually(issues_certificate, 60, lambda: answers[-1].stderr)
            (admission := cluster.folder / "admission.json").write_text(answers[-1].stdout)
            guest.done("cluster", "join", "--admission", admission)
            guest.launch()
            time.sleep(5)
            assert len(team.node.members()) == 2 and not guest.is_ready
        finally:
            cluster.nodes.remove(guest)
            for node in (former, guest):
                if node.is_running:
                    node.kill()


def test_records_name_the_seal_and_the_shares_without_dual_control():
    with running(size=1) as cluster:
        [node] = cluster.nodes
        seal, shares = sealing.add(node, "--shares", "2/3")
        done = sealing.tell(
            node, f"{shares[2]}\n{shares[0]}", "break-glass", "account-root", ACCOUNT
        )
        assert done.returncode == 0, done.stderr
        sealing.unseal(sealing.seal_now(node), *shares[:2])
        named = [
            one["additionalEventData"]["keysteadSeal"]
            for one in records(node, "BreakGlass", "Unseal")
        ]
        assert {"id": seal, "shares": [3, 1]} in named and {"id": seal, "shares": [1, 2]} in named
