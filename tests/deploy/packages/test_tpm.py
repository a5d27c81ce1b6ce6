"""The TPM's part of docs/operate/seals.md, with a running systemd and a software TPM."""

import re

from support.containers import Machine
from support.pages import blocks

PAGE = blocks("docs/operate/seals.md", section="Protect the seal file with a TPM")
PASSPHRASE = "open sesame, please\n"
TPM = "swtpm:path=/var/tpm/socket"
# systemd shares its mounts only outside a container, and cannot pass credentials otherwise.
START_TPM = """
    mount --make-rshared /run
    mkdir /var/tpm
    echo 'Defaults env_keep += SYSTEMD_TPM2_DEVICE' >/etc/sudoers.d/tpm
    swtpm socket --tpm2 --daemon --tpmstate dir=/var/tpm --flags not-need-init,startup-clear \\
        --server type=unixio,path=/var/tpm/socket --ctrl type=unixio,path=/var/tpm/socket.ctrl
"""
# With a real TPM, the kernel's resource manager does this.
FREE_TPM = f"for kind in t l s; do tpm2_flushcontext --tcti {TPM} -$kind; done\n"


def test_the_tpm_opens_the_node_until_a_pcr_changes_and_then_the_second_seal_does():
    with Machine(SYSTEMD_TPM2_DEVICE=TPM) as machine:
        machine.run(START_TPM)
        machine.install("deb")
        printed = machine.run(*blocks("docs/start/packages.md")["Run the service"])
        client = (
            "".join(re.findall(r"^export .*\n", printed, re.M)) + "export AWS_REGION=us-east-1\n"
        )
        machine.await_ready()
        machine.run(
            f"{client}keystead key create --alias a; echo hi | keystead key encrypt alias/a >text"
        )

        def assert_serves():
            machine.await_ready()
            assert machine.run(f"{client}keystead key decrypt <text") == "hi\n"

        [replace] = PAGE["Replace the seal in the TPM"]

        def seal_files():
            return set(re.findall(r"file-\w{8}", machine.run("keystead seal status")))

        def replace_the_seal():
            [old] = seal_files()
            machine.run(FREE_TPM + replace)
            machine.await_ready()
            machine.run(f"keystead seal remove {old}; {FREE_TPM}systemctl restart keystead")
            assert_serves()
            assert len(seal_files() - {old}) == 1 and not machine.holds("test -e /run/seal.key")

        machine.run(*PAGE["Add a second seal first"], input=PASSPHRASE)
        encrypt, remove = PAGE["Encrypt the seal file"]
        assert not machine.holds(remove.strip()) and machine.holds("test -e /etc/keystead/seal.key")
        machine.run(FREE_TPM + encrypt)
        machine.await_ready()
        machine.run(f"{FREE_TPM}{remove}systemctl restart keystead")
        assert not machine.holds("test -e /etc/keystead/seal.key")
        assert_serves()
        before = seal_files()
        assert not machine.holds(f"export SYSTEMD_TPM2_DEVICE={TPM}-away\n{replace.strip()}")
        assert seal_files() == before
        replace_the_seal()

        machine.run(f"{FREE_TPM}tpm2_pcrextend --tcti {TPM} 7:sha256={'1' * 64}")
        assert not machine.holds("systemctl restart keystead")
        machine.until("journalctl --unit=keystead | grep 243/CREDENTIALS")
        # The journal cannot always tell the unit of a process that has ended.
        machine.until("journalctl | grep 'policy digest does not match'")
        machine.run(*PAGE["When the TPM refuses"], input=PASSPHRASE)
        assert_serves()
        replace_the_seal()
