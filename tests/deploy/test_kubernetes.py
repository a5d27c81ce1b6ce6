"""deploy/kubernetes with three pods: first start, update, losses. See container.py for how."""

import shutil
import time

import pytest
from deployment import PATIENCE_SECONDS, deployed
from load import Load
from node import eventually
from region import opens, seal

# Longer than the time from one liveness probe to the next.
NO_QUORUM_SECONDS = 12


@pytest.fixture(scope="module")
def deployment(folder, programs):
    with deployed(folder, programs) as deployment:
        yield deployment
        assert set(deployment.pods.delete().values()) == {(0, 0)}


class TestFirstStart:
    def test_the_pods_form_a_cluster_by_themselves(self, deployment):
        deployment.await_voters()
        assert [pod.restarts for pod in deployment.pods.pods.values()] == [0, 0, 0]

    def test_all_pods_tell_the_same(self, deployment):
        seen = [deployment.members(name) for name in deployment.pods.names]
        ids = [{name: member.node_id for name, member in each.items()} for each in seen]
        assert ids[0] == ids[1] == ids[2]

    def test_the_configuration_is_fine(self, deployment):
        done = deployment.run_in("keystead-0")("keystead", "config", "check")
        assert done.returncode == 0, done.stderr

    def test_what_one_pod_encrypts_every_pod_decrypts(self, deployment):
        for name in deployment.pods.names:
            blob = seal(deployment.client_of(name))
            for other in deployment.pods.names:
                assert opens(deployment.client_of(other), blob)

    def test_the_seal_key_is_the_servers_alone(self, deployment):
        pod = deployment.pods.pods["keystead-0"]
        for name in ("seal.key", "join.secret"):
            mode = pod.run("stat", "--format=%a", f"/run/keystead/{name}")
            assert mode.stdout.strip() == "400"

    def test_the_audit_trail_is_on_its_own_volume(self, deployment):
        seal(deployment.client_of("keystead-1"))
        trail = deployment.pods.claims("keystead-1")["audit"] / "audit.json"
        assert '"CreateKey"' in trail.read_text()


class TestStopping:
    def test_the_hook_takes_leadership_from_the_leader(self, deployment):
        leader = deployment.leader()
        assert deployment.pods.pods[leader].pre_stop().returncode == 0
        eventually(
            lambda: deployment.leader() != leader,
            PATIENCE_SECONDS,
            lambda: f"{leader} leads after its hook has run",
        )

    def test_the_hook_has_nothing_to_do_on_a_follower(self, deployment):
        leader, follower = deployment.leader(), deployment.follower()
        assert deployment.pods.pods[follower].pre_stop().returncode == 0
        assert deployment.leader() == leader

    @pytest.mark.slow
    def test_a_rolling_update_fails_no_call(self, deployment):
        before, order = deployment.await_voters(), []
        with Load(deployment.client).running() as load:
            for name, hook, status in deployment.pods.roll():
                assert (hook, status) == (0, 0), deployment.pods.pods[name].container.tail()
                order.append(name)
                # Two are left, and serve.
                load.advance()
        assert order == ["keystead-2", "keystead-1", "keystead-0"]
        after = deployment.await_voters()
        assert {each.node_id for each in before.values()} == {
            each.node_id for each in after.values()
        }


class TestLosses:
    def test_a_killed_pod_comes_back(self, deployment):
        name = deployment.leader()
        pod, node_id = deployment.pods.pods[name], deployment.members()[name].node_id
        blob = seal(deployment.client_of(name))
        restarts = pod.restarts
        pod.container.kill()
        # A client of the others has to be patient for as long as an election takes.
        assert opens(deployment.client(), blob)
        eventually(lambda: pod.restarts == restarts + 1, PATIENCE_SECONDS, lambda: "no restart")
        deployment.pods.await_ready()
        assert opens(deployment.client_of(name), blob)
        assert deployment.await_voters()[name].node_id == node_id

    @pytest.mark.parametrize("who", ["leader", "follower"])
    def test_a_lost_volume_comes_back_as_a_new_member(self, deployment, who):
        name = deployment.leader() if who == "leader" else deployment.follower()
        before = deployment.members()
        blobs = [seal(deployment.client_of(each)) for each in deployment.pods.names]

        deployment.pods.pods[name].vanish()
        shutil.rmtree(deployment.pods.claims(name)["data"])
        blobs.append(seal(deployment.client()))
        deployment.pods.create(name)
        deployment.pods.await_ready()

        after = deployment.await_voters()
        assert after[name].node_id not in {each.node_id for each in before.values()}
        assert all(opens(deployment.client_of(name), blob) for blob in blobs)
        assert opens(deployment.client_of(name), seal(deployment.client_of(name)))

    @pytest.mark.slow
    def test_a_pod_without_a_quorum_lives_on(self, deployment):
        """Its probes take it out of service and let it be; it serves as soon as there is one."""
        blob = seal(deployment.client())
        left, *lost = deployment.pods.names
        pod = deployment.pods.pods[left]
        restarts = pod.restarts
        for name in lost:
            deployment.pods.pods[name].vanish()
        time.sleep(NO_QUORUM_SECONDS)
        assert not pod.is_ready
        assert pod.liveness.failures == 0 and pod.restarts == restarts
        for name in lost:
            deployment.pods.create(name)
        deployment.pods.await_ready()
        assert pod.restarts == restarts
        assert all(opens(deployment.client_of(name), blob) for name in deployment.pods.names)
