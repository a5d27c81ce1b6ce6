"""The Tang gateway beside a node of the last release, which ignores its header."""

import base64
import json
import subprocess

import pytest
import urllib3
from support import ports
from support.audit_trail import keystead, output, started
from support.node import Server, binary, eventually
from support.releases import RELEASES


@pytest.mark.release
def test_the_answer_of_an_old_node_reaches_no_client(tmp_path):
    server = Server(tmp_path)
    server.program = RELEASES[-1].program()
    with started(server.initialise()):
        output(keystead("tang", "enrol", "web1", "--url=http://a", env=server.shell()))
        shown = output(keystead("tang", "show", "web1", "--output=json", env=server.shell()))
        url = f"http://127.0.0.1:{ports.take(1)[0]}"
        command = [binary(), "tang", "serve", f"--listen={url.removeprefix('http://')}"]
        with (
            (log := tmp_path / "gateway.log").open("w") as file,
            subprocess.Popen(command, env=server.shell(), stdout=file, stderr=file) as gateway,
        ):
            try:
                eventually(lambda: "has reached" in log.read_text(), 60, log.read_text)
                payload = urllib3.request("GET", f"{url}/web1/adv", timeout=60).json()["payload"]
                point = json.loads(base64.urlsafe_b64decode(payload + "=="))["keys"][0]
                path = f"/web1/rec/{json.loads(shown)['Keys'][0]['Thumbprint']}"
                assert urllib3.request("POST", url + path, json=point, timeout=60).status == 503
                eventually(lambda: "too old for Tang" in log.read_text(), 60, log.read_text)
            finally:
                gateway.kill()
