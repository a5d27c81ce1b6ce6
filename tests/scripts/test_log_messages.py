"""The manual has every warning and error that a node logs."""

import pathlib
import re

import pytest

ROOT = pathlib.Path(__file__).parents[2]
PAGE = (ROOT / "docs/reference/messages.md").read_text()
CALL = re.compile(r"tracing::(?:error|warn)!\((.*?)\)\s*(?:;|,\n|\})", re.DOTALL)
TEXT = re.compile(r'(?<!= )"((?:[^"\\]|\\.)*)"', re.DOTALL)
# What runs in no node.
OTHERS = ("testing",)


def messages():
    for path in sorted((ROOT / "crates").glob("**/src/**/*.rs")):
        if path.relative_to(ROOT / "crates").parts[0] in OTHERS:
            continue
        source = path.read_text().partition("#[cfg(test)]\nmod tests {")[0]
        for call in CALL.finditer(source):
            texts = [re.sub(r"\\\s+", "", text) for text in TEXT.findall(call[1])]
            if texts:
                yield max(texts, key=len)


# A message that is only a placeholder has no words to look up.
MESSAGES = sorted({message for message in messages() if not re.fullmatch(r"\{\w*\}", message)})


def test_there_are_messages():
    assert len(MESSAGES) > 40


@pytest.mark.parametrize("message", MESSAGES)
def test_it_is_on_the_page(message):
    assert message in PAGE
