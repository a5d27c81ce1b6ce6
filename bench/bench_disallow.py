"""The time until `keystead key disallow` takes effect, with 10,000 users and 1,000 roles.

An account has at most 5,000 users, so two accounts have them, and the key policy names both. The
time runs from the start of the command until the first Encrypt of the user is denied.
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from support.audit_trail import development_node
from support.node import ACCOUNT, OTHER_ACCOUNT, Node, binary
from support.people import User, iam_of, new_user
from support.policies import FOREIGN_ROOT, policy, statement, text_of

USERS_PER_ACCOUNT, ROLES, ROUNDS, MAX_SECONDS = 5_000, 1_000, 5, 1
# The node ends a page of the analysis within this time, also if its caller has gone.
PAGE_SECONDS = 6


def declared() -> Iterator[str]:
    trust = text_of(policy(statement(Action="sts:AssumeRole", Resource=None)))
    yield f'[[account]]\nid = "{ACCOUNT}"\n[[account.group]]\nname = "all"'
    for number in range(USERS_PER_ACCOUNT - 1):
        yield f'[[account.user]]\nname = "n{number}"\ngroups = ["all"]'
    for number in range(ROLES):
        yield f"[[account.role]]\nname = 'n{number}'\ntrust_policy = '{trust}'"
    yield f'[[account]]\nid = "{OTHER_ACCOUNT}"'
    yield from (f'[[account.user]]\nname = "n{number}"' for number in range(USERS_PER_ACCOUNT))


def seconds_until_effect(node: Node, user: User, verb: str, key: str, target: list[str]) -> float:
    """Ends the command when it has taken effect, because its report takes much longer."""
    body = json.dumps({"KeyId": key, "Plaintext": "eA=="}).encode()
    access_key, secret = user.access_key
    wanted = 200 if verb == "allow" else 400
    words = [binary(), "key", verb, key, *target]
    began = time.perf_counter()
    with subprocess.Popen(words, env=node.shell(), stdout=subprocess.DEVNULL) as command:
        while node.call("Encrypt", body, access_key=access_key, secret=secret).status != wanted:
            if command.poll():
                sys.exit(f"key {verb} has failed")
            time.sleep(0.01)
        seconds = time.perf_counter() - began
        command.terminate()
    time.sleep(PAGE_SECONDS)
    return seconds


def measure(node: Node, user: User, target: list[str]) -> float:
    text = text_of(policy(statement(), statement(Principal={"AWS": FOREIGN_ROOT})))
    key = node.client().create_key(Policy=text)["KeyMetadata"]["Arn"]
    seconds_until_effect(node, user, "allow", key, target)
    return seconds_until_effect(node, user, "disallow", key, target)


def main() -> None:
    medians = []
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "declared.toml")
        file.write_text("\n".join(declared()))
        with development_node("--ephemeral", "--apply", file) as node:
            user = new_user(node)
            iam_of(node).add_user_to_group(GroupName="all", UserName=user.name)
            for target in ["--user", user.name], ["--group", "all"]:
                medians.append(
                    statistics.median(measure(node, user, target) for _ in range(ROUNDS))
                )
                users = f"{2 * USERS_PER_ACCOUNT:,} users"
                print(f"key disallow {target[0]}: in effect after {medians[-1]:.2f} s with {users}")
    if max(medians) > MAX_SECONDS:
        sys.exit(f"that is more than {MAX_SECONDS} s")


if __name__ == "__main__":
    main()
