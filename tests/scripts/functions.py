"""The test functions of the Python suites in tests/, read from their sources."""

import ast
import dataclasses
import re
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SLOW = re.compile(r"\bmark\.(slow|long)\b")


@dataclasses.dataclass(frozen=True)
class Function:
    """`file` is relative to the checkout. `line` is that of the first decorator, if any."""

    file: Path
    classes: tuple[str, ...]
    name: str
    line: int
    is_slow: bool

    def __str__(self) -> str:
        return "::".join((self.file.as_posix(), *self.classes, self.name))


def functions_of(file: Path) -> list[Function]:
    return list(_in_body(ast.parse((ROOT / file).read_bytes()).body, file, (), is_slow=False))


def _in_body(
    body: list[ast.stmt], file: Path, classes: tuple[str, ...], is_slow: bool
) -> Iterator[Function]:
    texts = (ast.unparse(node) for node in body if isinstance(node, ast.Assign))
    is_slow |= any(text.startswith("pytestmark ") and SLOW.search(text) for text in texts)
    for node in body:
        if not isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            continue
        # A marker inside `parametrize` is that of one case, not of the function.
        markers = (ast.unparse(each).partition("(")[0] for each in node.decorator_list)
        is_marked = is_slow or any(map(SLOW.search, markers))
        if isinstance(node, ast.ClassDef):
            yield from _in_body(node.body, file, (*classes, node.name), is_marked)
        elif node.name.startswith("test_"):
            line = min(each.lineno for each in (node, *node.decorator_list))
            yield Function(file, classes, node.name, line, is_marked)
