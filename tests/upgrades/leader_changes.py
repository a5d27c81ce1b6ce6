"""Moves the leadership between the members of a release and those of the program under test."""

# On a busy machine, an election can get in the way of a transfer.
TRANSFER_ATTEMPTS = 3
REPEATED = "transfer that had to be repeated"


def move_between_versions(cluster):
    """Changes the leader in each way, and yields a description after each change.

    One of the three members is alone with its version. When it leads and stops, its successor must
    have the other version. So a rolling upgrade has both directions, one after each of two steps.
    """
    ages = [age(node) for node in cluster.nodes]
    [alone] = [node for node in cluster.nodes if ages.count(age(node)) == 1]
    other = cluster.others(alone)[0]
    yield from transfer(alone, other)
    for signal, end in ("SIGTERM", terminate), ("SIGKILL", lambda node: node.kill()):
        yield from transfer(other, alone)
        end(alone)
        yield f"{signal}, {age(alone)} to {age(cluster.await_leader())}"
        cluster.start()


def age(node):
    return "old" if node.program else "new"


def terminate(node):
    assert node.stop() == 0, node.output()


def transfer(leader, successor):
    """The successor must win the next term. After a transfer that it did not understand, a member
    wins an ordinary election, and the command reports success all the same."""
    cluster, direction = leader.cluster, f"{age(leader)} to {age(successor)}"
    for _ in range(TRANSFER_ATTEMPTS):
        leader.lead()
        term = leader.status()["Term"]
        done = leader.run("cluster", "transfer-leader", successor.name)
        elected = cluster.await_leader()
        if done.returncode == 0 and elected is successor and elected.status()["Term"] == term + 1:
            yield f"transfer, {direction}"
            return
        yield REPEATED
    raise AssertionError(f"no transfer from {direction}: {done.stderr}\n{cluster.describe()}")
