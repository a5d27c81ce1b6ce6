"""The commands of docs/use/tang.md, with the permissions that it names."""

import os
import pathlib
import re
import shutil
import subprocess

from protocols.tang.tang_site import Disk, gateway_of, new_tang_directory
from support.audit_trail import output
from support.cluster import running
from support.node import ROOT, binary
from support.pages import blocks
from support.people import new_user
from support.policies import allow

PAGE = "docs/use/tang.md"


def test_the_commands_of_the_manual(tmp_path):
    page = blocks(PAGE)
    with running(size=1) as cluster:
        [node] = cluster.nodes
        # The commands for operators find the node by this file.
        shutil.copy(node.configuration, tmp_path / "keystead.toml")
        path = f"{pathlib.Path(binary()).parent}:{os.environ['PATH']}"
        shell = node.shell(PATH=path, AWS_ENDPOINT_URL=node.endpoint)

        def run(*texts):
            script = "\n".join(texts).replace("10.0.8.0/24", "127.0.0.0/24")
            # Debian's `aws` reads no endpoint from variables.
            script = f'aws() {{ command aws --endpoint-url {node.endpoint} "$@"; }}\n{script}'
            command = ["bash", "-euo", "pipefail", "-c", script]
            how = {"cwd": tmp_path, "env": shell, "capture_output": True, "text": True}
            return output(subprocess.run(command, **how))

        run(page["Run the gateway"][0])
        listed = re.search(r"The commands need (.*?)\. A command", (ROOT / PAGE).read_text(), re.S)
        actions = re.findall(r"`([A-Z]\w+)`", listed[1])
        user = new_user(node, allow([f"kms:{action}" for action in actions]))
        shell["AWS_ACCESS_KEY_ID"], shell["AWS_SECRET_ACCESS_KEY"] = user.access_key
        own = {"AWS_SHARED_CREDENTIALS_FILE": str(tmp_path / "credentials")}
        with gateway_of([node], tmp_path, "--profile=default", **own) as gateway:
            gateway.await_log("has reached its cluster")
            enrol, manage = (
                text.replace("http://tang.example:9476", gateway.url)
                for text in page["Enrol a machine"]
            )
            printed = run(enrol)
            [[shown]] = blocks(PAGE, ["text"]).values()
            shown = shown.replace("http://tang.example:9476", gateway.url)
            assert re.sub('"thp":".*"', '"thp":"…"', printed) == shown
            disk = Disk(tmp_path / "disk").format().bind(printed)
            assert printed in run(manage)
            run(*page["Rotate the keys"])
            assert disk.opens()
            run(*page["Lock a machine out"])
            assert not disk.opens()
            unlocks = run(*page["See who has unlocked"])
            assert re.search(r"\t127.0.0.1\t\S+:user/tang\tDisabledException\n$", unlocks)
            assert len(run(*page["Remove a machine"]).split()) == 4
            assert gateway.of("web1").request("GET", "/adv").status == 403
            gateway.await_log("an alias that does not exist")

            [take_over] = page["Take over from a Tang server"]
            run(take_over.replace("/var/lib/tang", str(new_tang_directory(tmp_path))))
            assert gateway.request("GET", "/adv").status == 200
