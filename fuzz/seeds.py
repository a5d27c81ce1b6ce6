#!/usr/bin/env python3
"""Writes what the fuzz targets begin with, from the data of the repository's tests.

    seeds.py FOLDER

makes FOLDER/seeds/TARGET with a file per seed, and where seeds have words, FOLDER/TARGET.dict with
them. Needs tests/ in PYTHONPATH, and its requirements.
"""

import json
import pathlib
import random
import re
import struct
import sys

import backup_seeds
import parser_seeds

ROOT = pathlib.Path(__file__).resolve().parent.parent
WORD = re.compile(rb"[A-Za-z][A-Za-z0-9:*.-]{2,39}|\$\{[^}]{1,30}\}")
MOST_WORDS = 1000


def listed(value):
    """A value, or those of a list."""
    return value if isinstance(value, list) else [value]


def policies():
    """Every policy of tests/policies, and every value in it."""
    for path in sorted((ROOT / "tests/policies").glob("*.json")):
        file = json.loads(path.read_text())
        for name in ("key", "identity", "boundary", "session"):
            for policy in listed(file.get(name, [])):
                yield json.dumps(policy, ensure_ascii=False).encode()
                for statement in listed(policy["Statement"]):
                    yield from map(lines, values(statement))


def lines(value):
    """An element, a key and a value, as targets/policy.rs reads them."""
    element, key, text = value
    text = text if isinstance(text, str) else json.dumps(text)
    return "\n".join([element, key, text, text]).encode()


def values(statement):
    """The actions, resources, principals and conditions of a statement."""
    for element in ("Action", "Resource"):
        for value in listed(statement.get(element, [])):
            yield element, "", value
    named = [("Principal", statement.get("Principal", {}))]
    for element, block in [*named, *statement.get("Condition", {}).items()]:
        for key, value in block.items() if isinstance(block, dict) else []:
            for one in listed(value):
                yield element, key, one


def signed_requests():
    """The requests of the signature suite."""
    folder = ROOT / "crates/formats/sigv4/tests/data"
    for path in sorted(folder.glob("*/header-signed-request.txt")):
        yield path.read_bytes()


def forms():
    """The forms of all operations as botocore writes them."""
    file = json.loads((ROOT / "crates/core/api/tests/data/iam-forms.json").read_text())
    for operation in file.values():
        yield operation["form"].encode()


def choices():
    """Bytes enough for the choices of a whole case each."""
    source = random.Random(1)
    for _ in range(50):
        yield source.randbytes(400)


def kmip_items():
    """A structure around each type of TTLV, and one that is nested as deeply as it may be."""

    def item(kind, body):
        return struct.pack(">II", 0x42007800 | kind, len(body)) + body + bytes(-len(body) % 8)

    for kind in range(2, 11):
        yield item(1, item(kind, bytes(4 if kind in (2, 5, 10) else 8)) * 2)
    nested = b""
    for _ in range(16):
        nested = item(1, nested)
    yield nested


def write(folder, target, seeds, words=True):
    """Writes the seeds of a target, each once, and its dictionary if they have words."""
    seeds = list(dict.fromkeys(seeds))
    place = folder / "seeds" / target
    place.mkdir(parents=True, exist_ok=True)
    for number, seed in enumerate(seeds):
        (place / f"{number:03}").write_bytes(seed)
    if not words:
        return
    found = sorted({word for seed in seeds for word in WORD.findall(seed)})[:MOST_WORDS]
    lines = [f'"{word.decode()}"\n' for word in found]
    (folder / f"{target}.dict").write_text("".join(lines))


def main():
    """Writes everything."""
    folder = pathlib.Path(sys.argv[1])
    write(folder, "policy", policies())
    write(folder, "sigv4", signed_requests())
    write(folder, "query", forms())
    write(folder, "evaluator", choices(), words=False)
    write(folder, "cbor", parser_seeds.cbor_requests())
    write(folder, "jwt", parser_seeds.tokens())
    write(folder, "ber", parser_seeds.private_keys(), words=False)
    write(folder, "attestation", parser_seeds.attestations(), words=False)
    write(folder, "proxy", parser_seeds.proxy_headers(), words=False)
    write(folder, "backup", backup_seeds.backups(ROOT / "tests/data"), words=False)
    write(folder, "archive", backup_seeds.archives(), words=False)
    write(folder, "kmip", kmip_items(), words=False)


if __name__ == "__main__":
    main()
