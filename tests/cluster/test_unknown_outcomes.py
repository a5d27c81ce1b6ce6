"""A change that the cluster did not acknowledge is reported as unknown, not as refused."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

from support.cluster import running
from support.node import binary, eventually

UNKNOWN, PATIENCE_SECONDS = 4, 60
SERVICE = "s3.amazonaws.com"


def test_commands_say_how_to_get_a_key_that_was_not_shown(tmp_path):
    declared = tmp_path / "declared.toml"
    declared.write_text('[[account]]\nid = "555555555555"\n')
    # Bounded reads let `apply` make its plan without the follower.
    with running({"reads": {"mode": "bounded", "bound": "60s"}}, size=2) as cluster:
        cluster.nodes[0].done("service", "add", SERVICE)
        commands = {
            "account-root 555555555555": ("apply", "--yes", "--file", declared),
            "account-root 666666666666": ("account", "create", "666666666666"),
            "service create-key sqs.amazonaws.com": ("service", "add", "sqs.amazonaws.com"),
            "service delete-key": ("service", "new-key", SERVICE),
            # This command shows no key, so it has no advice.
            "": ("cluster", "rotate-authority"),
        }

        def all_were_unknown():
            """A command that comes after the leader has given up changes nothing: it runs again."""
            leader = cluster.settle().await_leader()
            [follower] = cluster.others(leader)
            follower.pause()
            with ThreadPoolExecutor(len(commands)) as pool:
                runs = list(pool.map(lambda arguments: leader.run(*arguments), commands.values()))
            follower.resume()
            for advice, done in zip(list(commands), runs, strict=True):
                if "may have been made" in done.stderr:
                    assert done.returncode == UNKNOWN and advice in done.stderr, done.stderr
                    assert "not done" not in done.stderr and "refused" not in done.stderr
                    del commands[advice]
                else:
                    assert done.returncode == 1, done.stderr
            return not commands

        eventually(all_were_unknown, PATIENCE_SECONDS, lambda: str(commands))
        assert any('"errorCode":"Unknown"' in node.output() for node in cluster.nodes)


def test_a_rotation_of_the_ca_that_has_begun_is_not_called_refused():
    with running() as cluster:
        asked, absent, last = cluster.nodes
        assert absent.stop() == 0
        asked.lead()
        command = [binary(), "cluster", "rotate-authority", "--config", asked.configuration]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as rotation:
            first_line = rotation.stderr.readline()
            last.kill()
            message = rotation.stderr.read()
        assert "Waiting for" in first_line
        assert rotation.returncode == UNKNOWN and "has begun" in message, message
