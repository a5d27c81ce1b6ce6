"""`keystead cluster prepare` and `install` on one machine, with the package's systemd unit."""

import pytest
from support.containers import Machine

TYPED = "<<<'open sesame, please'"
FILES = "find . /etc/keystead /etc/default -type f -exec sha256sum {} + | sort; ls -A"


def test_a_prepared_node_serves_and_no_repetition_changes_it():
    with Machine() as machine:
        machine.install("deb")
        prepare = f"keystead cluster prepare --region eu-central-1 --machines {machine.name}"
        install = f"keystead cluster install prod/machines/{machine.name}"
        machine.run(f"{prepare} prod {TYPED} && {prepare},192.0.2.1 other {TYPED}")

        def assert_refused(command, reason):
            before = machine.run(FILES)
            assert reason in machine.run(f"if {command} 2>&1; then exit 1; fi")
            assert machine.run(FILES) == before

        assert_refused(f"{prepare} prod {TYPED}", "prod exists")
        assert_refused(f"{prepare},../a next {TYPED}", "DNS name")
        assert_refused(f"{prepare} next --backups s3://b {TYPED}", "Access key id")
        assert_refused(f"{install} <<<'another passphrase'", "not the passphrase")
        assert_refused(f"keystead cluster install other/machines/192* {TYPED}", "does not lead")

        assert "The cluster serves" in machine.run(f"{install} --create {TYPED}")
        machine.run("systemctl is-enabled keystead")
        owners = machine.run("cd /etc/keystead && stat -c '%U %a' seal.key tls.key keystead.toml")
        assert owners.splitlines() == ["keystead 400", "keystead 400", "root 644"]
        machine.run("keystead key create --alias first --profile prod/admin")
        assert_refused(f"{install.replace('prod', 'other')} {TYPED}", "does not belong")
        assert "nothing was created" in machine.run(f"{install} --create {TYPED}")

        assert_refused("(cd prod/machines/* && keystead recover)", "both ./keystead.toml and")

        machine.run("mv /etc/keystead/seal.key .")
        assert "seal.key is missing" in machine.run(f"{install} {TYPED}")
        machine.run("mv seal.key /etc/keystead/")

        machine.run("mv prod/admin moved")
        assert "alias/first" in machine.run("keystead key list --profile ./moved")
        seals = machine.run("KEYSTEAD_PROFILE=moved keystead seal status")
        assert "passphrase" in seals and "file" in seals
        search = "keystead audit search --operation InitCluster --profile ./moved"
        for command in (search, f"{search} --address {machine.name}:9473"):
            assert "InitCluster" in machine.run(command)

        machine.run("KEYSTEAD_PROFILE=other/admin keystead seal status --profile moved")
        machine.run(f"keystead node status --profile moved --address {machine.name}:9473")
        machine.run("mkdir keystead-data")
        assert_refused("KEYSTEAD_PROFILE=moved keystead node seal", "both KEYSTEAD_PROFILE")
        created = machine.run("keystead app create billing --profile ./moved 2>&1 >/dev/null")
        assert "the system's CAs" in created


def test_the_unit_writes_backups_to_a_directory_and_the_site_comes_back_from_it():
    with Machine() as machine:
        machine.install("deb")
        options = f"--region eu-central-1 --machines {machine.name} --backups /srv/copies --kmip"
        machine.run(f"keystead cluster prepare prod {options} {TYPED}")
        install = f"keystead cluster install prod/machines/* {TYPED}"
        refusal = machine.run(f"if {install} --create 2>&1; then exit 1; fi")
        assert "cannot write backups to /srv/copies" in refusal
        machine.run(f"install -d -o keystead /srv/copies && {install} --create")
        machine.run("keystead key create --alias first --profile prod/admin")
        archived = "keystead backup status | grep LostWithSite.*no.change"
        machine.run(f"timeout 60 sh -c 'until {archived}; do sleep 1; done'")

        machine.run("systemctl stop keystead && rm -rf /var/{lib,log,backups}/keystead/*")
        machine.run(f"{install} --restore --yes")
        assert "alias/first" in machine.run("keystead key list --profile prod/admin")
        machine.run(": </dev/tcp/127.0.0.1/5696")


@pytest.mark.slow
def test_a_kit_that_does_not_fit_its_cluster_does_no_harm():
    with Machine() as machine:
        machine.install("deb")
        again = "keystead cluster prepare --kit prod/recovery-kit.txt"

        def install(directory, options="", typed=TYPED):
            return f"keystead cluster install {directory}/machines/* {options} {typed}"

        def refusal(command):
            return machine.run(f"if {command} 2>&1; then exit 1; fi")

        machine.run(
            f"keystead cluster prepare prod --region eu-central-1 --machines {machine.name} {TYPED}"
        )
        machine.run(f"{again} next {TYPED}")
        assert "second cluster" in refusal(install("next", "--create"))
        machine.run(install("next", "--create --yes"))
        assert "both open" in machine.run(install("next"))
        both = "<<<'open sesame, please\nanother passphrase'"
        replaced = machine.run(f"{again} useless --replace seal-file,passphrase {both} 2>&1")
        assert "changes only the kit" in replaced
        assert "restore nothing" in refusal(install("useless", typed="<<<'another passphrase'"))
        unchecked = install("useless", "--skip-seal-check", "<<<'another passphrase'")
        assert "the kit is not checked" in machine.run(unchecked)
        machine.run("cmp useless/machines/*/tls.crt /etc/keystead/tls.crt")
        machine.run(f"rm -r next && {again} next {TYPED}")

        seal = machine.run("keystead seal status | grep -o '^file-[0-9a-f]*'").strip()
        assert "recovery kit" in machine.run(f"keystead seal remove {seal} 2>&1")
        assert "seal file does not open" in machine.run(install("next"))
        machine.run("keystead backup create /tmp/backup && chmod 644 /tmp/backup")
        restore = "--restore --from /tmp/backup --yes"
        machine.run("systemctl stop keystead && rm -rf /var/{lib,log,backups}/keystead/*")
        said = refusal(install("next", f"{restore} --replace-original"))
        assert "--replace seal-file" in said and "keystead recover --replace-original" in said
        machine.run(f"{again} fresh --replace seal-file {TYPED}")
        machine.run("rm /etc/keystead/seal.key /etc/keystead/join.secret")
        assert "The cluster serves" in machine.run(install("fresh", restore))
        assert seal not in machine.run("keystead seal status")
        assert "this machine has data" in refusal(install("fresh", restore))
