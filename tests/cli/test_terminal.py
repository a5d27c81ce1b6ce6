"""What commands show at a terminal, and that a pipe gets none of it."""

import contextlib
import os
import pathlib
import pty
import re
import select
import signal
import subprocess
import tempfile
import termios

import pytest
from support.commands import Shell
from support.iam_world import key_of, new_user
from support.node import ACCOUNT, CREDENTIALS, OTHER_ACCOUNT, Node, binary, eventually
from support.policies import FOREIGN_ROOT, allow, policy, statement, text_of

COLUMNS = 80
SECONDS = 60
ESCAPE, GREEN, RED = "\x1b", "\x1b[32m", "\x1b[31m"
COLOUR = re.compile(r"\x1b\[\d+m")
# It would set the title of the window, and clear the screen.
SEQUENCES = "\x1b]0;title\x07\x1b[2J"
# The columns that a pipe gets.
TABLES = {
    "audit search": "Time Operation Result Principal Resource EventId",
    "cluster status": "Name NodeId Address Role Voter MatchedIndex Answers InMajority StateDigest "
    "Version Commit MaxClusterVersion",
    "node status": "Region us-east-1",
    "key list": "KeyId KeyState KeySpec Aliases Description",
    "user list": "UserName CreateDate AccessKeyIds Groups InlinePolicies AttachedPolicies",
    "credentials list": "Id Kind Owner Status MadeBy Expires LastUsed",
    "audit inventory": "Key Aliases State MaterialAgeDays Rotation MaterialExpires LastUsed "
    "SharedWith Tags",
}


class Terminal:
    """Runs commands in a window, in the folder that has the node's data."""

    def __init__(self, node, folder):
        self.node, self.folder = node, folder

    @contextlib.contextmanager
    def running(self, line, columns=COLUMNS, stderr=None, **variables):
        """The command must end well after the block."""
        self.screen, terminal = pty.openpty()
        termios.tcsetwinsize(terminal, (24, columns))
        self.printed = b""
        process = subprocess.Popen(
            [binary(), *line.split()],
            env=self.node.shell(**({"TERM": "xterm", "NO_COLOR": ""} | variables)),
            cwd=self.folder,
            stdin=terminal,
            stdout=terminal,
            stderr=stderr or terminal,
        )
        os.close(terminal)
        try:
            yield
            while self.read():
                pass
            assert process.wait(SECONDS) == 0, self.text
        finally:
            process.kill()
            process.wait()
            os.close(self.screen)

    def read(self):
        """Returns whether the command has printed more, and False once it has ended."""
        assert select.select([self.screen], [], [], SECONDS)[0], self.text
        try:
            piece = os.read(self.screen, 65536)
        except OSError:
            return False
        self.printed += piece
        return bool(piece)

    @property
    def text(self):
        return self.printed.decode(errors="replace").replace("\r\n", "\n")

    def shows(self, line, **how):
        with self.running(line, **how):
            pass
        return self.text

    def table(self, line, **how):
        """Returns only standard output. The terminal itself wraps the sentences of remarks."""
        return self.shows(line, stderr=subprocess.DEVNULL, **how)


@pytest.fixture(scope="module")
def folder():
    # The path of the admin socket may have only 107 characters.
    with tempfile.TemporaryDirectory(prefix="keystead-") as name:
        yield pathlib.Path(name)


@pytest.fixture(scope="module")
def node(folder):
    accounts = [f"--account={id}:{':'.join(CREDENTIALS[id])}" for id in (ACCOUNT, OTHER_ACCOUNT)]
    node = Node(["--data-dir", folder / "keystead-data", *accounts]).start()
    yield node
    assert node.stop() == 0


@pytest.fixture(scope="module")
def shell(node, folder):
    return Shell(node, folder)


@pytest.fixture(scope="module", autouse=True)
def payroll(node, shell, kms, other_account):
    """Fills the node with long values, and gives the id of a key that both accounts have used."""
    shared = policy(statement(), statement(Principal={"AWS": FOREIGN_ROOT}, Action="kms:Encrypt"))
    description = "The salaries of everybody who works in one of the offices abroad"
    key = kms.create_key(Description=description, Policy=text_of(shared))["KeyMetadata"]
    kms.create_alias(AliasName="alias/payroll", TargetKeyId=key["KeyId"])
    kms.disable_key(KeyId=kms.create_key(Description=SEQUENCES)["KeyMetadata"]["KeyId"])
    iam = node.client("iam")
    user = new_user(iam, allow("kms:Encrypt"))
    iam.create_group(GroupName="people-who-work-in-the-finance-department")
    iam.add_user_to_group(GroupName="people-who-work-in-the-finance-department", UserName=user)
    key_of(iam, user)
    for client in (kms, other_account):
        client.encrypt(KeyId=key["Arn"], Plaintext=b"text")

    def uses():
        return shell.output("audit", "search", "--operation", "Encrypt").decode()

    eventually(lambda: FOREIGN_ROOT in uses(), SECONDS, uses)
    return key["KeyId"]


@pytest.fixture
def terminal(node, folder):
    return Terminal(node, folder)


def signing_as(access_key, secret):
    return {"AWS_ACCESS_KEY_ID": access_key, "AWS_SECRET_ACCESS_KEY": secret}


class TestTables:
    @pytest.mark.parametrize("command", TABLES)
    def test_fit_the_window(self, terminal, command):
        lines = COLOUR.sub("", terminal.table(command)).splitlines()
        assert len(lines) > 1 and max(map(len, lines)) <= COLUMNS, "\n".join(lines)

    def test_keep_ids_whole_and_name_the_columns_that_are_left_out(self, terminal, payroll):
        narrow = terminal.table("key list")
        assert payroll in narrow and "alias/payroll" in narrow
        assert "Use --json or a wider terminal for Description" in narrow
        wide = terminal.table("key list", columns=200)
        assert wide.split()[:5] == TABLES["key list"].split() and "--json" not in wide

    @pytest.mark.parametrize("command", TABLES)
    def test_in_a_pipe_have_all_columns_and_no_colour(self, shell, command):
        forcing = {"CLICOLOR_FORCE": "1", "COLUMNS": "40", "TERM": "xterm", "NO_COLOR": ""}
        printed = shell.output(*command.split(), **forcing).decode()
        assert printed.splitlines()[0].split() == TABLES[command].split()
        assert ESCAPE not in printed and "wider terminal" not in printed

    def test_node_status_has_blank_rows_only_in_a_pipe(self, terminal, shell):
        def blank_rows(text):
            return [row for row in text.splitlines() if not re.search(r"\S  +\S", row)]

        assert blank_rows(terminal.table("node status")) == []
        assert "Diverged at" in blank_rows(shell.output("node", "status").decode())

    @pytest.mark.parametrize("columns", [200, 30])
    def test_escape_the_sequences_in_a_description(self, terminal, columns):
        printed = COLOUR.sub("", terminal.table("key list", columns=columns))
        assert "title" in printed and ESCAPE not in printed and "\x07" not in printed


class TestAliasesInTheAuditTrail:
    SEARCH = "audit search --operation Encrypt"

    def test_an_operator_sees_them_only_at_a_terminal(self, terminal, shell, payroll):
        shown = terminal.table(self.SEARCH)
        assert "alias/payroll" in shown and payroll not in shown
        piped = shell.output(*self.SEARCH.split(), CLICOLOR_FORCE="1", COLUMNS="40").decode()
        assert f"key/{payroll}" in piped and "alias/" not in piped

    @pytest.mark.parametrize("may_list", [True, False])
    def test_a_user_needs_the_permission_to_list_them(self, terminal, node, payroll, may_list):
        iam = node.client("iam")
        actions = ["cloudtrail:LookupEvents"] + ["kms:ListAliases"] * may_list
        access_key = key_of(iam, new_user(iam, allow(actions)))
        variables = signing_as(access_key["AccessKeyId"], access_key["SecretAccessKey"])
        shown = terminal.table(f"{self.SEARCH} --endpoint-url {node.endpoint}", **variables)
        assert ("alias/payroll" in shown, payroll in shown) == (may_list, not may_list), shown

    def test_another_account_sees_only_the_id(self, terminal, node, payroll):
        variables = signing_as(*CREDENTIALS[OTHER_ACCOUNT])
        shown = terminal.table(f"{self.SEARCH} --endpoint-url {node.endpoint}", **variables)
        assert payroll in shown and "alias/" not in shown, shown


class TestColours:
    def test_states_have_them(self, terminal):
        keys = terminal.table("key list")
        assert f"{GREEN}Enabled" in keys and f"{RED}Disabled" in keys
        assert f"{GREEN}Enabled" in terminal.table("key describe alias/payroll")
        assert f"KEYSTEAD {GREEN}OK" in terminal.table("health")

    @pytest.mark.parametrize("variables", [{"NO_COLOR": "1"}, {"TERM": "dumb"}], ids=str)
    def test_a_variable_turns_them_off(self, terminal, variables):
        for command, state in [("key list", "Disabled"), ("health", "KEYSTEAD OK")]:
            shown = terminal.table(command, **variables)
            assert state in shown and ESCAPE not in shown

    def test_health_has_none_in_a_pipe(self, shell):
        printed = shell.output("health", CLICOLOR_FORCE="1", TERM="xterm", NO_COLOR="")
        assert printed.startswith(b"KEYSTEAD OK")


class TestSignsOfLife:
    def test_account_suspend_answers_only_at_a_terminal(self, terminal, shell):
        for verb, state in [("suspend", "suspended"), ("resume", "active")]:
            shown = terminal.shows(f"account {verb} {OTHER_ACCOUNT}")
            assert shown.lower() == f"account {OTHER_ACCOUNT} is {state}.\n"
        for verb in ("suspend", "resume"):
            done = shell.run("account", verb, OTHER_ACCOUNT)
            assert (done.returncode, done.stdout, done.stderr) == (0, b"", b"")

    def test_a_large_file_has_a_progress_bar(self, terminal, shell, folder):
        (folder / "large").write_bytes(bytes(3 * 2**20))
        encrypt = "encrypt --key alias/payroll large --out"
        assert re.search(r"[█░]{30} .*/3\.00 MiB", terminal.shows(f"{encrypt} shown"))
        assert b"MiB" not in shell.run(*encrypt.split(), "piped").stderr

    def test_a_slow_command_has_a_spinner(self, terminal, node, payroll):
        node.process.send_signal(signal.SIGSTOP)
        try:
            with terminal.running("key list"):
                while not re.search(r"Describing the keys: \d+ s", terminal.text):
                    assert terminal.read(), terminal.text
                node.process.send_signal(signal.SIGCONT)
        finally:
            node.process.send_signal(signal.SIGCONT)
        # The spinner's line is erased before the table.
        spinner, _, table = terminal.text.rpartition(f"{ESCAPE}[2K")
        assert "Describing" in spinner and table.startswith("KeyId") and payroll in table


def test_a_reader_that_has_seen_enough_gets_no_error_message(node):
    reader, writer = os.pipe()
    os.close(reader)
    command = [binary(), "key", "list"]
    done = subprocess.run(command, env=node.shell(), stdout=writer, stderr=subprocess.PIPE)
    os.close(writer)
    assert (done.returncode, done.stderr) == (1, b"")
