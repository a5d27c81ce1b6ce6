"""Reads which file of a Rust crate uses what other files of it define.

A name that a module hands on with `pub use` counts for the file that defines it. Tests do not
count. Method calls are not seen: they need no import.
"""

import pathlib
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

# What a line must not be read for: comments, texts and characters.
NOISE = re.compile(
    r"""//[^\n]*|/\*.*?\*/|\bb?r(\#*)".*?"\1|b?"(?:\\.|[^"\\])*"|b?'(?:\\.[^']*|[^'\\])'""",
    re.DOTALL,
)
# Of the file itself: what stands in a block is indented.
DEFINITION = re.compile(
    r"^(?:pub(?:\([^)]*\))?\s+)?(?:(?:const|unsafe|async)\s+)*"
    r"(?:fn|struct|enum|trait|type|const|static|union|macro_rules!|mod(?=\s+\w+\s*\{))\s+([A-Za-z_]\w*)",
    re.MULTILINE,
)
TEST_MODULE = re.compile(
    r"#\[cfg\((?:all\()?test\b[^\]]*\]\s*(?:#\[[^\]]*\]\s*)*(?:pub\s+)?mod\s+\w+\s*([{;])"
)
MODULE = re.compile(r"\bmod\s+([a-z_]\w*)\s*;")
USE = re.compile(r"(\bpub(?:\([^)]*\))?\s+)?\buse\s+([^;]+);")
PATH = re.compile(r"(?<![\w:])((?:[A-Za-z_]\w*::)+[A-Za-z_]\w*)")

Path = tuple[str, ...]


@dataclass
class Module:
    """One file of a crate."""

    file: pathlib.Path
    path: Path
    code: str
    defined: set[str] = field(default_factory=set)
    # What a name stands for that a `use` brings into the file.
    names: dict[str, Path] = field(default_factory=dict)
    # The modules all of whose names a `use` brings in.
    globs: list[Path] = field(default_factory=list)


def closing(code: str, opening: int) -> int:
    """The place behind the brace that closes the one at `opening`."""
    depth = 0
    for place in range(opening, len(code)):
        depth += {"{": 1, "}": -1}.get(code[place], 0)
        if depth == 0:
            return place + 1
    return len(code)


def without_tests(code: str) -> str:
    """The code without the modules that are compiled for tests alone."""
    while found := TEST_MODULE.search(code):
        end = closing(code, found.end() - 1) if found[1] == "{" else found.end()
        code = code[: found.start()] + code[end:]
    return code


def branches(tree: str, stem: Path = ()) -> Iterator[tuple[Path, str]]:
    """The paths that a `use` names, each with the name that it has from then on."""
    tree = tree.strip()
    before, brace, rest = tree.partition("{")
    stem += tuple(part.strip() for part in before.split("::") if part.strip() and brace)
    if not brace:
        path, _, name = tree.partition(" as ")
        whole = stem + tuple(part.strip() for part in path.split("::") if part.strip())
        if whole and whole[-1] == "self":
            whole = whole[:-1]
        if whole:
            yield whole, name.strip() or whole[-1]
        return
    depth, start = 0, 0
    inner = rest[: rest.rindex("}")] + ","
    for place, letter in enumerate(inner):
        depth += {"{": 1, "}": -1}.get(letter, 0)
        if letter == "," and depth == 0:
            if inner[start:place].strip():
                yield from branches(inner[start:place], stem)
            start = place + 1


class Crate:
    """The files of a crate and who uses whom."""

    def __init__(self, root: pathlib.Path) -> None:
        """Reads the crate whose `lib.rs` or `main.rs` is `root`."""
        self.modules: dict[Path, Module] = {}
        self._read(root, (), root.parent)

    def _read(self, file: pathlib.Path, path: Path, folder: pathlib.Path) -> None:
        code = without_tests(NOISE.sub(" ", file.read_text()))
        module = Module(file, path, code, set(DEFINITION.findall(code)))
        self.modules[path] = module
        for name in MODULE.findall(code):
            for candidate in (folder / f"{name}.rs", folder / name / "mod.rs"):
                if candidate.exists():
                    self._read(candidate, (*path, name), folder / name)
        for _, tree in USE.findall(code):
            for whole, name in branches(tree):
                if whole[-1] == "*":
                    module.globs.append(whole[:-1])
                elif name != "_":
                    module.names[name] = whole

    def _absolute(self, module: Module, path: Path) -> Path | None:
        """Where in the crate a path leads that `module` names; None if out of it."""
        first, rest = path[0], path[1:]
        if first == "crate":
            return rest
        if first in ("self", "super"):
            base = module.path
            while path and path[0] in ("self", "super"):
                if path[0] == "super":
                    base = base[:-1]
                path = path[1:]
            return base + path
        if (*module.path, first) in self.modules:
            return module.path + path
        return None

    def _defining(self, path: Path, seen: frozenset[Path] = frozenset()) -> Path | None:
        """The module that defines what the absolute `path` names."""
        if path in seen:
            return None
        seen |= {path}
        depth = max(n for n in range(len(path) + 1) if path[:n] in self.modules)
        module, rest = self.modules[path[:depth]], path[depth:]
        if not rest or rest[0] in module.defined:
            return module.path
        if rest[0] in module.names:
            onward = self._absolute(module, module.names[rest[0]])
            return None if onward is None else self._defining(onward + rest[1:], seen)
        for glob in module.globs:
            onward = self._absolute(module, glob)
            if onward is not None and (found := self._defining(onward + rest, seen)):
                return found
        return None

    def uses(self) -> dict[Path, dict[Path, set[str]]]:
        """For each module the modules that it uses, with the names that it takes from them."""
        return {path: self._uses_of(module) for path, module in self.modules.items()}

    def _uses_of(self, module: Module) -> dict[Path, set[str]]:
        named = {whole for public, tree in USE.findall(module.code) if not public
                 for whole, _ in branches(tree)}
        named |= {tuple(path.split("::")) for path in PATH.findall(USE.sub(" ", module.code))}
        found: dict[Path, set[str]] = {}
        for path in named:
            # A module that was brought in, as in `paging::Page`.
            if path[0] in module.names and len(path) > 1:
                path = module.names[path[0]] + path[1:]
            absolute = self._absolute(module, path)
            if not absolute:
                continue
            if absolute[-1] == "*":
                absolute = absolute[:-1]
            elif absolute in self.modules:
                continue  # the module's name alone: what is taken from it stands elsewhere
            target = self._defining(absolute)
            if target is not None and target != module.path:
                found.setdefault(target, set()).add(path[-1])
        return found


def circles(crate: Crate, topics: set[str]) -> Iterator[tuple[Path, list[Path]]]:
    """The modules that use each other in a circle, with the folder in which they stand.

    What a folder holds counts as one with it, seen from outside. Its own file (`mod.rs`) and what
    is in it may use each other. The modules in a folder of `topics` count as if they stood
    beside it.
    """

    def lifted(path: Path) -> Path:
        return ("::".join(path[:2]), *path[2:]) if len(path) > 1 and path[0] in topics else path

    uses = {lifted(path): set(map(lifted, used)) for path, used in crate.uses().items()}
    for folder in sorted({path[:depth] for path in uses for depth in range(len(path))}):
        below = len(folder) + 1
        graph: dict[Path, set[Path]] = {}
        for path, used in uses.items():
            if path[: below - 1] == folder and len(path) >= below:
                beside = {other[:below] for other in used if len(other) >= below}
                beside = {other for other in beside if other[: below - 1] == folder}
                graph.setdefault(path[:below], set()).update(beside - {path[:below]})
        for circle in connected(graph):
            yield folder, circle


def connected(graph: dict[Path, set[Path]]) -> list[list[Path]]:
    """The groups of which each member leads to all others (Tarjan's algorithm)."""
    index: dict[Path, int] = {}
    low: dict[Path, int] = {}
    stack: list[Path] = []
    found: list[list[Path]] = []

    def visit(path: Path) -> None:
        index[path] = low[path] = len(index)
        stack.append(path)
        for other in graph[path]:
            if other not in index:
                visit(other)
                low[path] = min(low[path], low[other])
            elif other in stack:
                low[path] = min(low[path], index[other])
        if low[path] == index[path]:
            group = stack[stack.index(path) :]
            del stack[stack.index(path) :]
            if len(group) > 1:
                found.append(sorted(group))

    for path in graph:
        if path not in index:
            visit(path)
    return found
