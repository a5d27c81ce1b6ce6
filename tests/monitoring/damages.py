"""Ways to damage a running member. None of them asks the product what matters to it."""

import contextlib
import os
import random
import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from support.cluster import Member

# Each member has its own copy of these files, beside its configuration.
OWN_FILES = ("seal.key", "join.secret", "tls.crt", "tls.key", "operators.pem")
DAY = 24 * 3600


@dataclass
class Damage:
    node: Member
    kind: str
    what: str
    # A finding that helps an operator has one of these in its cause.
    clues: tuple[str, ...] = ()
    undo: Callable[[], object] | None = None

    def __str__(self) -> str:
        return f"{self.node.name}: {self.what}"


@contextlib.contextmanager
def writable(path: Path) -> Iterator[None]:
    mode = path.stat().st_mode
    path.chmod(mode | 0o200)
    yield
    path.chmod(mode)


def spoil(path: Path, draw: random.Random) -> str:
    """Changes a file in place, as a disk would, or deletes it."""
    size = path.stat().st_size
    way = draw.choice(["flip", "flip", "zero", "cut", "delete"]) if size else "delete"
    if way == "delete":
        path.unlink()
        return f"deleted {path.name}"
    position = draw.randrange(size)
    with writable(path), path.open("r+b") as file:
        file.seek(position)
        if way == "flip":
            [byte] = file.read(1)
            file.seek(position)
            file.write(bytes([byte ^ 1 << draw.randrange(8)]))
        elif way == "zero":
            file.write(bytes(min(512, size - position)))
        else:
            file.truncate()
    return f"{way} at {position} of {size} in {path.name}"


def restorer(path: Path) -> Callable[[], object]:
    contents = path.read_bytes()
    mode = path.stat().st_mode

    def restore() -> None:
        draft = path.with_suffix(".draft")
        draft.write_bytes(contents)
        draft.chmod(mode)
        draft.replace(path)

    return restore


def files_in(folder: Path) -> list[Path]:
    return sorted(path for path in folder.rglob("*") if path.is_file())


def database_file(node: Member, draw: random.Random) -> Damage:
    files = files_in(node.data / "db")
    if not files:
        return Damage(node, "database", "found no database")
    return Damage(node, "database", spoil(draw.choice(files), draw))


def database_folder(node: Member, draw: random.Random) -> Damage:
    database = node.data / "db"
    if draw.random() < 0.5 or not database.exists():
        shutil.rmtree(database, ignore_errors=True)
        return Damage(node, "database", "deleted db")
    copy = shutil.copytree(database, node.data / "copy")
    shutil.rmtree(database)
    copy.rename(database)
    return Damage(node, "database", "replaced db with its copy")


def other_data_file(node: Member, draw: random.Random) -> Damage:
    files = [path for path in files_in(node.data) if "db" not in path.relative_to(node.data).parts]
    path = draw.choice(files)
    undo = restorer(path)
    what = f"{spoil(path, draw)} in {path.parent.name}"
    return Damage(node, "data file", what, (path.name, str(path.parent)), undo)


def named_file(node: Member, draw: random.Random) -> Damage:
    path = node.folder / draw.choice(OWN_FILES)
    if not path.exists():
        return Damage(node, "file", f"found no {path.name}")
    undo = restorer(path)
    clue = {"seal.key": "seal", "join.secret": "join secret"}.get(path.name, path.name)
    return Damage(node, "file", spoil(path, draw), (clue,), undo)


def other_secret(node: Member, draw: random.Random) -> Damage:
    path = node.folder / "join.secret"
    if not path.exists():
        return Damage(node, "file", f"found no {path.name}")
    undo = restorer(path)
    path.write_text(draw.randbytes(32).hex())
    return Damage(node, "file", "another join secret", ("join secret",), undo)


def setting(node: Member, draw: random.Random) -> Damage:
    old, new, clue = draw.choice(
        [
            ("seeds = ", "seed = ", "seed"),
            ("[tls]", "[tls", "line"),
            ('min_free = "4MiB"', 'min_free = "4 apples"', "min_free"),
            (f'region = "{node.cluster.region}"', 'region = "ap-south-1"', "region"),
            ('/data"', '/dat"', "data_dir"),
            ('/seal.key"', '/sael.key"', "sael.key"),
            ('/join.secret"', '/join.secrets"', "join.secrets"),
            ('/tls.key"', '/tls.crt"', "tls.crt"),
            ('/audit.json"', '/keystead.toml/audit.json"', "audit"),
            ('operations = "127.0.0.1:', 'operations = "192.0.2.1:', "192.0.2.1"),
            (f':{node.ports["regions"]}"', f':{node.ports["clients"]}"', "address"),
            (f'127.0.0.1:{node.ports["operations"]}', f'0.0.0.0:{node.ports["peers"]}', "address"),
            ("peers = ", "# peers = ", "peers"),
            # These are harmless.
            ("[tls]", "# A remark.\n[tls]", "remark"),
            ('min_free = "4MiB"', 'min_free = "5MiB"', "min_free"),
        ]
    )
    undo = restorer(node.configuration)
    node.configuration.write_text(node.configuration.read_text().replace(old, new, 1))
    return Damage(node, "setting", f"wrote {new!r} for {old!r}", (clue,), undo)


def set_clock(node: Member, seconds_ahead: int) -> None:
    draft = node.folder / "clock.draft"
    draft.write_text(str(seconds_ahead))
    os.replace(draft, node.folder / "clock")


def clock(node: Member, draw: random.Random) -> Damage:
    seconds = draw.choice([-1, 1]) * draw.choice([1, 30, 3600, 2 * DAY, 40 * DAY])
    set_clock(node, seconds)
    return Damage(node, "clock", f"moved the clock by {seconds} s", (), lambda: set_clock(node, 0))


Damager = Callable[[Member, random.Random], Damage]
WEIGHTS: dict[Damager, int] = {
    database_file: 6,
    database_folder: 1,
    other_data_file: 4,
    named_file: 4,
    other_secret: 1,
    setting: 4,
    clock: 1,
}
