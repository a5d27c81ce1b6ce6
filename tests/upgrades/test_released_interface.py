"""The program and its sources have everything that the records of the releases have.

`scripts/checks/protos` does the same for the protos."""

import os

import pytest
from support.node import ROOT, binary
from support.releases import LAST, RELEASES
from upgrades.interface import help_pages, record, sources, steps, tables, terminal, uses
from upgrades.interface.facts import Fact, Kind, lost

# What one release has, and a later release has in another form. No program can serve both, so the
# later form stays. A change that is not released cannot be excused here.
DISAGREEMENTS = {
    "Since 0.2.0, the column `Since` is where `LastError` was.": [
        Fact(
            Kind.TABLE,
            "region status $node",
            "columns Region | Waiting | OldestSeconds | Heard | State | LastError",
        ),
    ],
    "Since 0.2.0, a person at a terminal enters the new shares before their seal is active.": [
        Fact(Kind.QUESTION, step, detail)
        for step in ("seal add --shares 2/3 $node", "seal rotate $shares --shares 2/3 $node")
        for detail in (uses.SILENT, uses.SILENT_IF_UNTIDY)
    ],
    "Since 0.3.0, OTEL_EXPORTER_OTLP_ENDPOINT turns the export on if the setting is absent.": [
        Fact(Kind.DEFAULT, "[otlp]", "endpoint=none"),
    ],
    "Since 0.4.0, `login` names a session after the person. `credentials` shares only its help.": [
        Fact(Kind.DEFAULT, "keystead login", "--session-name=keystead"),
        Fact(Kind.DEFAULT, "keystead credentials", "--session-name=keystead"),
    ],
    "Since 0.5.0, these commands take an operator's profile. 0.4.0 refused the flag.": [
        Fact(Kind.DEFAULT, "keystead key erasure-status", "--profile=AWS_PROFILE"),
        Fact(Kind.DEFAULT, "keystead key withdraw", "--profile=AWS_PROFILE"),
    ],
    "Since 0.5.0, an eleventh column has the encryption context.": [
        Fact(
            Kind.CSV,
            step,
            "eventTime,eventName,result,principal,invokedBy,accessKeyId,sourceIPAddress,"
            "recipientAccountId,resources,eventID",
        )
        for step in (
            "audit export --since 1h --format csv $node",
            "GET http://$console/export?format=csv",
        )
    ],
}
EXCUSED = set().union(*DISAGREEMENTS.values())
# `--person` is a further choice beside these flags, which a usage line does not tell from a demand.
# The tests in `identity` still run each command with the earlier flags alone.
WITH_FURTHER_CHOICE = {
    Fact(Kind.COMMAND, "keystead credentials readmit", "needs --issuer --subject"),
    Fact(Kind.COMMAND, "keystead credentials revoke", "needs --certificate --issuer --user"),
}
# The commands that the steps cannot bring to a result, so that their JSON is not compared.
WITHOUT_RESULT = {
    "They need several running members.": [
        "cluster create",
        "cluster promote",
        "cluster remove",
        "cluster repair",
        "cluster transfer-leader",
    ],
    "It needs a trail that has lost records.": ["audit acknowledge"],
    "It needs an operator for whom another command is waiting.": ["seal collect"],
    "It needs root and systemd.": ["cluster install"],
    "It needs Kubernetes.": ["kubernetes create-secrets"],
}


@pytest.fixture(scope="module")
def released():
    return record.read()


@pytest.fixture(scope="module")
def now():
    return record.observe(binary(), ROOT)


@pytest.mark.parametrize("kind", Kind, ids=lambda kind: kind.name.lower())
def test_nothing_is_removed_or_changed(kind, released, now):
    assert any(fact.kind == kind for fact in released[LAST])
    broken = {
        fact: f"{fact.subject}: {fact.detail} (as in {release})"
        for release in RELEASES
        for fact in lost(released[release], now) - EXCUSED - WITH_FURTHER_CHOICE
        if fact.kind == kind
    }
    assert not broken, "\n".join(["removed or changed:", *sorted(broken.values())])


def test_only_what_a_release_has_changed_is_excused(released, now):
    earlier = set().union(*released.values())
    assert not EXCUSED - (lost(earlier, released[LAST]) & lost(earlier, now))


def test_every_step_has_worked_with_a_release(released):
    recorded = {fact.subject for facts in released.values() for fact in facts}
    written = {step.text for step in steps.read() if step.status != "prepare"}
    assert written <= recorded, "correct these steps, or run scripts/record-interface"


@pytest.mark.parametrize("kind", [Kind.JSON, Kind.CSV])
def test_the_output_of_every_released_command_is_recorded(kind, released):
    offers = {f"{flag} takes {kind}" for flag in ("--output", "--format")}
    commands = {fact.subject for fact in released[LAST] if fact.detail in offers}
    taken = {f"keystead {fact.subject} " for fact in released[LAST] if fact.kind == kind}
    unused = {name for name in commands if not any(step.startswith(f"{name} ") for step in taken)}
    excused = {f"keystead {name}" for names in WITHOUT_RESULT.values() for name in names}
    assert unused == excused & commands, "add the further commands to interface/steps.txt"


def test_every_released_command_of_the_steps_has_run_at_a_terminal(released):
    recorded = {fact.subject for fact in released[LAST] if fact.kind == Kind.QUESTION}
    commands = [step for step in steps.read() if step.is_command]
    missing = [
        step.text for step in commands if not {step.text, step.without_yes().text} & recorded
    ]
    assert not missing


@pytest.mark.parametrize(
    ("script", "status", "output"),
    [
        ("echo 'Sure?' >&2; echo done; exit 3", 3, "done\n"),
        ("test -t 0 -a -t 1 -a -t 2", 0, ""),
        ("read answer", terminal.ASKS, ""),
        ("sleep 1; head -n 1 </dev/tty", terminal.ASKS, ""),
        ("stty -echo", terminal.ASKS, ""),
    ],
)
def test_only_a_command_that_waits_for_an_answer_asks(script, status, output, tmp_path):
    assert terminal.run(["sh", "-c", script], tmp_path, os.environ)[:2] == (status, output)


HELP = """Usage: keystead [OPTIONS] --key <KEY> [FILE]

Arguments:
  [FILE]  A file

Options:
  -k, --key <KEY>  A key [env: KEY=]
      --yes        Do not ask
      --wait <TIME>
          How long; default: 5s
      --as <FORM>  A form [default: table] [possible values: table, json]
"""
CLIENT = """pub use a::{One, Two};
#[derive(Clone, Debug)]
pub enum One {
    Token(String),
}
pub struct Pair {
    pub left: i8,
}
impl One {
    pub fn new(size: u8) -> Self {
    }
}
"""
COLUMNS = """Keys of the account:
KeyId  State    Aliases
1      Enabled
Keep   Enabled  alias/a
There are 2 keys.
"""
ROWS = """Age     3
Copies
Folder  /backups

Archive
Age    4
Place  /archive
"""
# Each reader with a text, the replacements that break a user, and those that do not.
READERS = {
    "help": (
        lambda text: help_pages.of_page("keystead", text),
        HELP,
        [
            ("-k, ", "    "),
            ("--yes ", "--sure"),
            ("--yes ", "--yes <WHY>"),
            ("[FILE]", "<FILE>"),
            ("[OPTIONS]", "--wait <TIME>"),
            ("KEY=", "NAME="),
            ("5s", "6s"),
            ("default: table", "default: json"),
            (", json", ""),
        ],
        [
            ("] --key <KEY>", "]"),
            ("json", "json, csv"),
            ("FILE", "PATH"),
            ("--yes   ", "--sure  [aliases: --yes]"),
        ],
    ),
    "json": (
        lambda text: uses.of_output("list", text),
        '{"Keys": [{"Size": 1}], "Next": null, "Tags": []}',
        [("Size", "Sizes"), ("1", '"1"'), ("Next", "NextPage"), ("[]", "{}")],
        [("1", '2, "Age": 3'), ("null", '"a"'), ("[]", "[1]")],
    ),
    "csv": (
        lambda text: uses.of_output("list --output csv", text),
        "a,b\n1,2",
        [("a,b", "b,a"), ("a,b", "a,b,c")],
        [("1", "3")],
    ),
    "columns": (
        lambda text: tables.of_output("list", text),
        COLUMNS,
        [("KeyId", "Key  "), ("State    Aliases", "Aliases  State"), ("State  ", "Spec  State")],
        [("Aliases", "Aliases  Age"), ("Keep", "2   "), ("Keys of", "All keys in"), ("are", "is")],
    ),
    "rows": (
        lambda text: tables.of_output("show", text),
        ROWS,
        [("Copies\n", ""), ("Age     3\n", ""), ("Age    4\n", ""), ("Place", "Store")],
        [("Copies", "Copies  2"), ("Copies", "Copies\nFailure"), ("/backups", "/other")],
    ),
    "labels": (
        lambda text: uses.of_output("GET metrics", text),
        '# TYPE calls counter\ncalls{result="ok"} 1',
        [("counter", "gauge"), ("result", "outcome")],
        [("{", '{node="a",')],
    ),
    "metrics": (
        sources.metrics,
        'describe_gauge!("age", "Age");',
        [("age", "time"), ("gauge", "counter")],
        [("Age", "Time")],
    ),
    "settings": (
        sources.settings,
        '("backup", "keep", "how many; default: 7")',
        [("keep", "count"), ("7", "70")],
        [("how many", "number")],
    ),
    "chart": (
        sources.chart_values,
        "tls: {port: 1, labels: {}}",
        [("1", "2"), ("labels", "tags")],
        [("1", "1, host: a")],
    ),
    "client": (
        sources.client_items,
        CLIENT,
        [
            (", Two", ""),
            ("Clone, ", ""),
            ("String", "u8"),
            ("u8", "u16"),
            ("pub fn", "fn"),
            ("String),", "String),\n    File,"),
            ("i8,", "i8,\n    right: i8,"),
        ],
        [("Two", "Two, Three"), ("Debug", "Debug, Eq"), ("size", "length")],
    ),
}


@pytest.mark.parametrize("reader", READERS)
def test_a_change_is_found_and_an_addition_passes(reader):
    read, text, breaking, harmless = READERS[reader]
    for old, new in breaking + harmless:
        assert old in text
        found = lost(set(read(text)), set(read(text.replace(old, new))))
        assert bool(found) == ((old, new) in breaking), (old, new, found)
