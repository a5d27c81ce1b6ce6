"""A command of the manual that is typed twice keeps the secrets of the first time."""

import subprocess

import pytest
from support.pages import PAGES, blocks

# Files that nothing can make again.
SECRETS = ("seal.key", "join.secret", "ca.key", "material.key", "init.json")
SECRETS += ("credentials", "xks-credentials")


def writers():
    """The blocks that create such a file."""
    for page in PAGES:
        for block in (block for under in blocks(page).values() for block in under):
            for name in SECRETS:
                if f">{name}" in block or f"-keyout {name}" in block:
                    yield pytest.param(block, name, id=f"{page}-{name}")


@pytest.mark.parametrize("block, name", list(writers()))
def test_an_existing_secret_stays(block, name, tmp_path):
    (tmp_path / name).write_text("the first")
    commands = "\n".join(line.removeprefix("$ ") for line in block.splitlines())
    # No service is there, so the programs that would call one fail.
    absent = "".join(f"{tool}() {{ false; }}\n" for tool in ("aws", "bao", "keystead", "kubectl"))
    subprocess.run(["bash", "-c", absent + commands], cwd=tmp_path, capture_output=True)
    assert (tmp_path / name).read_text(errors="replace") == "the first"
