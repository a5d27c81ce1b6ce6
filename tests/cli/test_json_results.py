"""With `--json`, a command prints one object that a script can use, and no secret beside it."""

import contextlib
import datetime
import json
import subprocess
from unittest.mock import ANY

import pytest
from support.node import ACCOUNT, REGION, Server, binary, clean_environment, eventually
from support.sealing import PASSPHRASE

SECRET_MEMBERS = {"SecretAccessKey", "Shares", "Token", "Key"}
SERVICE = "s3.amazonaws.com"


def secrets_in(value, name=""):
    if isinstance(value, dict):
        return [secret for name, member in value.items() for secret in secrets_in(member, name)]
    if isinstance(value, list):
        return [secret for item in value for secret in secrets_in(item, name)]
    return [value] if name in SECRET_MEMBERS and isinstance(value, str) else []


def run(*arguments, lines=(), environment=None, stdout=subprocess.PIPE):
    return subprocess.run(
        [binary(), *arguments, "--json"],
        env=environment or clean_environment(),
        input="".join(f"{line}\n" for line in lines),
        stdout=stdout,
        stderr=subprocess.PIPE,
        text=True,
        timeout=60,
    )


def result_of(*arguments, status=0, **how):
    done = run(*arguments, **how)
    assert done.returncode == status, done.stderr
    result = json.loads(done.stdout)
    assert isinstance(result, dict)
    assert [secret for secret in secrets_in(result) if secret in done.stderr] == []
    assert "export AWS" not in done.stderr
    return result


class Site(Server):
    """A server whose cluster `cluster init --json` creates."""

    def ask(self, command, *arguments, **how):
        return result_of(*command.split(), *arguments, "--config", self.configuration, **how)

    def create(self, *arguments):
        self.created = self.configure().ask("cluster init", "--account", ACCOUNT, *arguments)
        self.exports["AWS_ACCESS_KEY_ID"] = self.created["AccessKeyId"]
        self.exports["AWS_SECRET_ACCESS_KEY"] = self.created["SecretAccessKey"]
        return self

    def caller(self, key):
        credentials = key["AccessKeyId"], key["SecretAccessKey"]
        return self.client("sts", credentials=credentials).get_caller_identity()

    def seal(self):
        assert self.ask("node seal") == {}
        eventually(self.is_sealed, 30, self.output)

    def is_sealed(self):
        done = self.run("seal", "status", "--json")
        return done.returncode == 0 and json.loads(done.stdout)["Sealed"]

    def assert_unsealed_by(self, shares):
        """The seal must need two shares."""
        self.seal()
        first = self.ask("unseal", lines=shares[:1])
        assert first == {"Sealed": True, "Progress": {"Seal": ANY, "Given": 1, "Needed": 2}}
        assert self.ask("unseal", lines=shares[1:2])["Sealed"] is False
        eventually(lambda: self.run("account", "list").returncode == 0, 30, self.output)


@contextlib.contextmanager
def started(site):
    yield site.start()
    assert site.stop() == 0


def declare(file, *accounts):
    file.write_text("".join(f'[[account]]\nid = "{account}"\n' for account in accounts))
    return file


def is_time(text):
    return datetime.datetime.fromisoformat(text).tzinfo is not None


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("json")
    declared = declare(folder / "declared.toml", "100000000001", "100000000002")
    with started(Site(folder).create("--shares", "2/3", "--apply", declared)) as site:
        yield site


def test_init_gives_the_shares_and_every_root_access_key(site):
    created = site.created
    assert (created["Region"], created["IsDone"], len(created["Shares"])) == (REGION, True, 3)
    assert set(created["Seals"]) <= {seal["Seal"] for seal in site.ask("seal status")["Seals"]}
    keys = [created, *created["RootAccessKeys"]]
    accounts = [ACCOUNT, "100000000001", "100000000002"]
    assert [key["AccountId"] for key in keys] == accounts
    assert [site.caller(key)["Account"] for key in keys] == accounts


def test_an_init_that_fails_after_its_shares_still_prints_them(tmp_path):
    blocked = Site(tmp_path).configure()
    (tmp_path / "data").symlink_to(tmp_path / "not-mounted")
    result = blocked.ask("cluster init", "--account", ACCOUNT, "--shares", "2/3", status=1)
    assert result == {"Shares": [ANY] * 3, "IsDone": False}


def test_an_init_that_cannot_print_its_shares_creates_no_cluster(tmp_path):
    new = Site(tmp_path).configure()
    arguments = "--account", ACCOUNT, "--shares", "2/3", "--config", new.configuration
    with open("/dev/full", "w") as full:
        assert run("cluster", "init", *arguments, stdout=full).returncode == 1
    assert new.create("--shares", "2/3").created["IsDone"]


def test_prepare_names_what_it_has_written(tmp_path):
    options = "--region", REGION, "--machines", "a.example,b.example"
    result = result_of("cluster", "prepare", tmp_path / "prod", *options, lines=[PASSPHRASE])
    folders = tmp_path / "prod/machines"
    assert result["Machines"] == [
        {"Host": "a.example", "Folder": f"{folders}/a.example", "InstallOptions": []},
        {"Host": "b.example", "Folder": f"{folders}/b.example", "InstallOptions": ["--create"]},
    ]
    assert (folders / "b.example").is_dir() and (tmp_path / result["Profile"]).is_dir()
    options = "--kit", result["RecoveryKit"], "--reader", "ada"
    reader = result_of("cluster", "prepare", tmp_path / "ada", *options, lines=[PASSPHRASE])
    assert (reader["Name"], reader["Role"]) == ("ada", "reader")
    assert (tmp_path / "ada").samefile(reader["Profile"])


def test_accounts(site):
    account = "200000000001"
    assert site.caller(site.ask("account create", account))["Account"] == account
    assert site.ask("account suspend", account) == {"AccountId": account, "Status": "suspended"}
    assert site.ask("account resume", account) == {"AccountId": account, "Status": "active"}
    assert site.ask("account revoke-sessions --account", account)["ValidChainedRoles"] == []
    key = site.ask("break-glass account-root", account, lines=site.created["Shares"][:2])
    assert site.caller(key)["Account"] == account


def test_apply_gives_the_plan_and_the_new_keys(site, tmp_path):
    accounts = ["300000000001", "300000000002"]
    file = declare(tmp_path / "declared.toml", *accounts)
    plan = site.ask("access apply --plan --file", file)
    assert [(step["Action"], step["AccountId"]) for step in plan["Steps"]] == [
        ("Create", account) for account in accounts
    ]
    assert (plan["IsDone"], plan["RootAccessKeys"]) == (False, [])
    applied = site.ask("access apply --yes --file", file)
    assert (applied["IsDone"], applied["Steps"]) == (True, plan["Steps"])
    assert [site.caller(key)["Account"] for key in applied["RootAccessKeys"]] == accounts
    again = site.ask("access apply --yes --file", file)
    assert (again["IsDone"], again["Steps"]) == (True, [])


def test_services(site):
    first = site.ask("service add", SERVICE)
    second = site.ask("service create-key", SERVICE)
    assert site.caller(first)["Arn"] == site.caller(second)["Arn"]
    assert site.ask("service suspend", SERVICE) == {"Service": SERVICE, "Status": "suspended"}
    assert site.ask("service resume", SERVICE) == {"Service": SERVICE, "Status": "active"}
    deleted = site.ask("service delete-key", SERVICE, first["AccessKeyId"])
    assert deleted == {"Service": SERVICE, "AccessKeyId": first["AccessKeyId"]}


def test_tokens_and_sign_out(site, tmp_path):
    token = result_of("credentials", "token", environment=site.shell())
    assert token["Token"] and is_time(token["Expiration"])
    lasting = result_of("credentials", "token", "--lasting", environment=site.shell())
    plain = subprocess.check_output([binary(), "token", "--lasting"], env=site.shell(), text=True)
    assert lasting == {"Token": plain.strip(), "Expiration": None}
    empty = clean_environment(AWS_SHARED_CREDENTIALS_FILE=str(tmp_path / "credentials"))
    assert result_of("logout", environment=empty) == {"Profile": "keystead", "WasSignedIn": False}


def test_the_cluster_and_its_operators(site):
    status = site.ask("cluster status")
    name = status["Members"][0]["Name"]
    assert site.ask("config check")["File"] == str(site.configuration)
    assert site.ask("cluster join-token")["Token"]
    assert site.ask("region card")["Region"] == REGION
    assert site.ask("cluster promote", name)["Voter"] is True
    assert site.ask("cluster transfer-leader", name) == {"Leader": status["Leader"]}
    assert site.ask("cluster rotate-authority") == {"PeersToUpdate": []}
    assert site.ask("cluster adopt-settings") == {"Adopted": [], "NeedsRestart": False}
    assert "Machines" in site.ask("cluster accept-settings")
    assert site.ask("cluster dismiss-revocations") == {"Sources": []}
    for command in "cluster confirm-time", "cluster reset-time":
        result = site.ask(command)
        assert result["Changed"] is False and is_time(result["Time"])
    assert site.ask("operator exclude ada")["Excluded"] is True
    assert site.ask("operator readmit ada")["Excluded"] is False
    assert site.ask("operator renewal off") == {"On": False}
    assert site.ask("backup record-drill") == {}
    assert site.ask("diagnose", "--log", site.log.name)["Node"]["Status"]
    key = site.client().create_key()["KeyMetadata"]["KeyId"]
    shares = site.created["Shares"][:2]
    assert site.ask("break-glass key-policy", key, lines=shares) == {"KeyId": key}


def test_an_admission_lets_a_node_join(site, tmp_path):
    admission = tmp_path / "admission"
    admission.write_text(json.dumps(site.ask("cluster issue-node-cert")))
    new = Site(tmp_path, {"seal": {"path": str(site.folder / "seal.key")}}).configure()
    joined = new.ask("cluster join --admission", admission)
    assert joined == {"Region": REGION, "DataDirectory": str(tmp_path / "data")}


def test_a_proof_is_valid_for_the_verifier_key(site, tmp_path):
    [record] = site.ask("audit search --limit 1")["Records"]
    (tmp_path / "proof").write_text(site.ask("audit prove", record["eventID"])["Proof"])
    key = site.ask("audit verifier-keys")["VerifierKeys"][0]
    options = "--proof", tmp_path / "proof", "--verifier-key", key
    assert result_of("audit", "verify", *options) == record
    assert site.ask("audit checkpoints")["Checkpoints"]
    assert site.ask("audit export --id", record["eventID"]) == record


def test_a_backup_is_restored(site, tmp_path):
    file = tmp_path / "backup"
    backup = site.ask("backup create", file)
    assert (backup["File"], backup["Bytes"]) == (str(file), file.stat().st_size)
    verified = site.ask("backup verify", file)
    assert all(backup[name] == verified[name] for name in ("ClusterId", "Index", "Time"))
    copy = Site(tmp_path / "copy", {"seal": {"path": str(site.folder / "seal.key")}}).configure()
    restored = copy.ask("backup restore --drill --yes", file)
    assert (restored["Region"], restored["Index"]) == (REGION, backup["Index"])


@pytest.mark.parametrize("command", ["backup create -", "recover --yes"])
def test_a_command_that_cannot_give_json_refuses_it(tmp_path, command):
    done = run(*command.split(), "--config", Site(tmp_path).configure().configuration)
    assert (done.returncode, done.stdout) == (1, "") and "--json" in done.stderr
    assert not (tmp_path / "data").exists()


def test_new_shares_unseal_and_approve(tmp_path):
    with started(Site(tmp_path).create()) as site:
        first = site.ask("seal add --shares 2/3")
        second = site.ask("seal rotate --shares 2/3", first["Seal"])
        site.assert_unsealed_by(second["Shares"])
        added = site.ask("seal add --passphrase", lines=[PASSPHRASE])
        assert site.ask("seal remove", added["Seal"]) == {"RemovedSeals": [added["Seal"]]}
        epoch = site.ask("root-key status")["DomainKeyEpoch"]
        assert site.ask("root-key rotate-domain-key") == {"DomainKeyEpoch": epoch + 1}
        rotated = site.ask("root-key rotate --yes")
        assert rotated["RemovedSeals"] == [second["Seal"]]
        site.assert_unsealed_by(rotated["Shares"])

        request = site.ask("dual-control on", status=1)["Request"]["Id"]
        for missing, share in zip((1, 0), rotated["Shares"], strict=False):
            approved = site.ask("dual-control approve", request, lines=[share])
            assert approved == {"Id": request, "SharesMissing": missing}
        assert site.ask("dual-control on") == {"On": True, "PeersToUpdate": []}
        request = site.ask("dual-control off", status=1)["Request"]["Id"]
        assert site.ask("dual-control cancel", request) == {"Id": request}
    assert site.ask("cluster recover --yes")["OldDataDirectory"]
