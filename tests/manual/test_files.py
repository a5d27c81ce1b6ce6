"""docs/use/files.md, with AWS's `aws-encryption-cli` and OpenSSL."""

import pytest

PAGE = "docs/use/files.md"
FRAME = 65536
SUITE = "AES_256_GCM_HKDF_SHA512_COMMIT_KEY"


@pytest.fixture(scope="module")
def machine(machines):
    [machine] = machines("laptop")
    machine.follow("keystead dev --ephemeral")
    machine.environment |= machine.exports()
    return machine


@pytest.mark.runs(PAGE, "Encrypt a file", "Pipes, several keys and a context")
@pytest.mark.runs(PAGE, "The AWS Encryption SDK", "Sign a file")
def test_the_page(machine, text):
    machine.run("head --bytes 300000 /dev/urandom >report.pdf; mkdir invoices; date >invoices/may")
    machine.run(*text(PAGE, "Encrypt a file"))
    machine.run(*text(PAGE, "Pipes, several keys and a context"))
    machine.run("diff --recursive invoices restored/invoices")
    machine.run(*text(PAGE, "The AWS Encryption SDK"))
    machine.run("for copy in copy.pdf theirs.pdf theirs; do cmp report.pdf $copy; done")
    assert machine.run(*text(PAGE, "Sign a file")).endswith("Verified OK\n")


@pytest.mark.parametrize(("option", "suite"), [("", SUITE), ("--sign", f"{SUITE}_ECDSA_P384")])
def test_both_ways_at_the_edges_of_a_frame(machine, option, suite):
    printed = machine.run(f"""
        arn=$(keystead key create --output json | jq --raw-output .Arn)
        theirs() {{ aws-encryption-cli -S --wrapping-keys key=$arn --input - --output - "$@"; }}
        for size in 0 {FRAME} {FRAME + 1}; do
          head --bytes $size /dev/urandom >plain
          keystead encrypt --key $arn {option} <plain | theirs --decrypt | cmp - plain
          theirs --encrypt --algorithm {suite} --frame-length {FRAME} <plain |
            keystead decrypt | cmp - plain
          echo $size
        done
    """)
    assert printed.split() == ["0", str(FRAME), str(FRAME + 1)]


@pytest.mark.runs("docs/use/keys.md", "Daily commands")
def test_daily_commands(machine, text):
    machine.run(*text("docs/use/keys.md", "Daily commands"))
    assert "Disabled" in machine.run("keystead key describe alias/payroll")
