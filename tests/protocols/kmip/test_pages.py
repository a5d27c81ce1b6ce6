"""The commands of docs/use/kmip.md."""

import os
import pathlib
import shutil
import subprocess
import sys

from kmip.core import enums
from protocols.kmip.kmip_site import Client, pykmip_server, site
from support.node import ACCOUNT, binary
from support.pages import blocks
from support.vault_api import enable_kv, openbao

PAGE = "docs/use/kmip.md"


def test_the_commands_of_the_manual(tmp_path):
    with site(size=1) as cluster:
        [node] = cluster.nodes
        path = f"{pathlib.Path(binary()).parent}:{os.environ['PATH']}"
        shell = node.shell(PATH=path, VAULT_CACERT=node.authority)
        # The commands for operators find the node by this file.
        shutil.copy(node.configuration, tmp_path / "keystead.toml")

        def run(*texts):
            command = ["bash", "-euc", "\n".join(texts)]
            done = subprocess.run(command, cwd=tmp_path, env=shell, capture_output=True, text=True)
            assert done.returncode == 0, done.stderr
            return done.stdout

        kmip = blocks(PAGE)
        assert "CN=ceph" in run(*kmip["Enrol a client"], *kmip["Renew or remove a certificate"])
        client = Client("ceph", tmp_path / "kmip-ceph-replaced")
        shutil.copytree(client.folder, tmp_path / "old")
        with pykmip_server(cluster, client, tmp_path) as port, client.pykmip(port) as old:
            moved = old.create(enums.CryptographicAlgorithm.AES, 256)
            [move] = kmip["Move in from another server"]
            run(move.replace("old.example:5696", f"localhost:{port}"))
        [create] = blocks(PAGE, ["python"])["Create a key"]
        create = create.replace('"keystead.example", 5696', f'"localhost", {node.kmip_port}')
        program = [sys.executable, "-c", create.replace("/etc/kmip", str(client.folder))]
        created = subprocess.check_output(program, text=True).strip()
        with client.connect(node) as wire:
            assert wire.locate() == [created, moved]

        sections = blocks(PAGE, section="Give a database a KV mount")
        sections |= blocks(PAGE, section="Manage stored keys")
        [move] = sections.pop("Move a mount from Vault or OpenBao")
        texts = (text for texts in sections.values() for text in texts)
        printed = run(*(text.replace("111122223333", ACCOUNT) for text in texts))
        assert "1?version=1" in printed and "user/mariadb" in printed
        with openbao(tmp_path) as bao:
            enable_kv(bao, "mariadb")
            bao.write("/mariadb/data/2", data={"data": "00" * 32})
            move = move.replace("https://vault.example:8200", bao.address)
            assert "copied  2" in run(f"export VAULT_TOKEN={bao.token}", move)
