"""A Region keeps its connection to a peer whose machines are replaced by others."""

import json

from support.audit_trail import exported
from support.cluster import running
from support.node import OTHER_REGION, REGION, eventually
from support.regions import Connected, client, replicated

WITHIN = 60


def await_endpoints(cluster, *nodes):
    def endpoints():
        listed = cluster.nodes[0].done("region", "peer", "list", "--output", "json")
        [peer] = json.loads(listed)["Peers"]
        return sorted(peer["Endpoints"].split())

    expected = sorted(node.regions for node in nodes)
    eventually(lambda: endpoints() == expected, WITHIN, endpoints)


def test_a_peer_follows_a_successor_at_another_address():
    with running(region=REGION, size=1) as here, running(region=OTHER_REGION, size=1) as there:
        Connected(here, there).connect()
        [first] = there.nodes
        successor = there.add(2, {"cluster": {"learner": True}}).configure()
        successor.start()
        await_endpoints(here, first, successor)
        # The endpoint of a former member stays for as long as the Region has only one member.
        learner = there.add(3, {"cluster": {"learner": True}}).configure()
        learner.start()
        await_endpoints(here, first, successor, learner)

        first.done("cluster", "promote", successor.name)
        successor.lead()
        successor.done("cluster", "remove", first.name)
        first.kill()
        await_endpoints(here, successor, learner)
        assert len(exported(here.nodes[0], "--operation", "FollowRegionPeer")) == 3
        here.nodes[0].restart()
        replicated(client(here.nodes[0]), client(successor), OTHER_REGION)
