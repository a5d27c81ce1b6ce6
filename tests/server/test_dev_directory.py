"""`keystead dev` refuses the data directory of a server, and keeps its own."""

import pytest
from support.archives import unpack
from support.node import REGION, ROOT, Node, Server
from support.releases import RELEASES

pytestmark = pytest.mark.dev("it is about the directories of `keystead dev`")


def tree(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


def assert_refused(folder):
    before, node = tree(folder), Node(["--data-dir", folder])
    try:
        with pytest.raises(RuntimeError, match="is the data directory of a server"):
            node.start()
    finally:
        node.process.kill()
    assert node.process.wait() == 1
    assert tree(folder) == before


@pytest.mark.parametrize("below", ["", "data", "data/db"])
def test_the_directory_of_a_released_server(tmp_path, below):
    unpack(ROOT / "tests/data/e3eb8a6.tar.gz", tmp_path)
    assert_refused(tmp_path / below)


def test_a_server_that_has_never_started(tmp_path):
    Server(tmp_path).initialise()
    assert_refused(tmp_path / "data")


def test_a_server_in_a_directory_with_the_name_of_its_region(tmp_path):
    own = tmp_path / "volume" / REGION
    own.mkdir(parents=True)
    settings = {"": {"data_dir": str(own)}, "seal": {"path": str(own / "seal.key")}}
    assert Server(tmp_path, settings).initialise().start().stop() == 0
    assert_refused(own.parent)


@pytest.mark.release
@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_the_directory_of_a_released_development_node(tmp_path, release, monkeypatch):
    node, program = Node(["--data-dir", tmp_path]), release.program()
    with monkeypatch.context() as patch:
        patch.setenv("KEYSTEAD_BIN", str(program))
        key = node.start().client().create_key()["KeyMetadata"]
        assert node.stop() == 0
    # A server beside it does not matter.
    Server(tmp_path).initialise()
    try:
        assert node.start().client().describe_key(KeyId=key["KeyId"])["KeyMetadata"] == key
    finally:
        assert node.stop() == 0
