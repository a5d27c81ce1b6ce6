"""One test suite passes against moto's server and against a lenient node."""

import pathlib

import pytest
from manual.machine import eventually

SUITE = pathlib.Path(__file__).with_name("moto_suite.py").read_text()
SERVERS = {
    "moto": "moto_server --port 5000",
    "keystead": "keystead dev --ephemeral --lenient --listen 127.0.0.1:5000",
}


@pytest.mark.parametrize("server", SERVERS)
def test_a_suite_for_moto(machines, server):
    [machine] = machines(server)
    machine.serve(SERVERS[server])
    probe = "curl --silent --output /dev/null http://localhost:5000/moto-api/ && echo up || true"
    eventually(lambda: "up" in machine.run(probe))
    machine.write(f"{machine.folder}/test_suite.py", SUITE)
    # The machine shows the home folder of the host, with whatever tests lie there.
    suite = "python -m pytest test_suite.py"
    assert "7 passed" in machine.run(suite, KMS_ENDPOINT="http://localhost:5000")
