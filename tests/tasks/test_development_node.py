"""The tasks that only `keystead dev` has, or starts in its own way."""

import pytest
from server.test_dev_controls import reset
from support.archive_sites import new_key
from support.node import Node, eventually
from tasks.faults import OF_DEVELOPMENT, SECONDS, await_restart, await_stop, needs_hooks

pytestmark = needs_hooks


def development_node(folder, faults):
    return Node(["--data-dir", folder / "data", "--kmip-listen=127.0.0.1:0"], faults.environment)


@pytest.mark.parametrize("task", [*OF_DEVELOPMENT, "AdminSocket", "KmipListener", "BarrierRounds"])
def test_a_panic_stops_the_node(tmp_path, faults, task):
    node = development_node(tmp_path, faults)
    if task == "DevelopmentGreeting":
        with faults.panicking(task):
            node.launch()
            await_stop(node, task)
        return
    kms = node.start().client(read_timeout=2)
    with faults.panicking(task):
        await_stop(node, task, kms)


def test_a_job_restarts(tmp_path, faults):
    node = development_node(tmp_path, faults).start()
    with faults.panicking("DueWork"):
        await_restart(node, "DueWork")
    assert node.stop() == 0


def test_a_reset_outlasts_the_loss_of_the_admin_socket(tmp_path):
    node = Node(["--ephemeral", "--demo"], {"TMPDIR": str(tmp_path)}).start()
    [socket] = tmp_path.glob("*/admin.sock")
    socket.unlink()
    socket.mkdir()
    reset(node)
    eventually(lambda: "stopped serving the admin socket" in node.output(), SECONDS, node.output)
    assert new_key(node.client()) and node.stop() == 0
