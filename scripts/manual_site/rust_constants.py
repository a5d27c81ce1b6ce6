"""Reads the values of constants from Rust source, without a compiler."""

import ast
import functools
import operator
import re
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

type Value = int | float | str | timedelta

STRING = r'"(?:[^"\\]|\\.)*"'
RAW_STRING = r'r(?P<hashes>#*)"(?P<raw>.*?)"(?P=hashes)'
DECLARATION = re.compile(
    r"^[ \t]*(?:pub(?:\([\w :]+\))? )?(?:const|static) (?P<name>[A-Z]\w*):[^={}]+="
    rf"(?P<expression>(?:{RAW_STRING}|{STRING}|'.'|//[^\n]*|[^;\"])*+);",
    re.M | re.S,
)
UNIT_TESTS = re.compile(r"^#\[cfg\(test\)\]\nmod \w+ \{.*?^\}", re.M | re.S)
NUMBER_TYPE = r"(?:[ui](?:8|16|32|64|128|size)|f32|f64)"
TOKEN = re.compile(
    rf"\*?b?{RAW_STRING}|\*?[bc]?(?P<string>{STRING})|'(?P<character>.)'"
    rf"|(?P<ignored>//[^\n]*|\bas {NUMBER_TYPE}\b|\s+|!(?=\())"
    rf"|(?P<number>0x[\da-fA-F_]+|0[ob][\d_]+|\d[\d_]*(?:\.\d+)?){NUMBER_TYPE}?"
    r"|(?P<path>\w+(?:::\w+)*)",
    re.S,
)
# In the translation to Python, this stands for `::`.
SEPARATOR = "__"
TIME_UNITS = {
    "micros": timedelta(microseconds=1),
    "millis": timedelta(milliseconds=1),
    "milliseconds": timedelta(milliseconds=1),
    "secs": timedelta(seconds=1),
    "seconds": timedelta(seconds=1),
    "mins": timedelta(minutes=1),
    "minutes": timedelta(minutes=1),
    "hours": timedelta(hours=1),
    "days": timedelta(days=1),
}
OPERATORS: dict[type[ast.operator], Callable[[Any, Any], Value]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.Div: lambda left, right: left / right if isinstance(left, float) else left // right,
    ast.Mod: operator.mod,
    ast.LShift: operator.lshift,
    ast.RShift: operator.rshift,
    ast.BitOr: operator.or_,
}
METHODS: dict[str, Callable[..., Value]] = {
    "len": len,
    "pow": operator.pow,
    "unwrap": lambda value: value,
    "expect": lambda value, _message: value,
    "as_secs": lambda duration: duration // TIME_UNITS["secs"],
    "as_millis": lambda duration: duration // TIME_UNITS["millis"],
    "saturating_add": operator.add,
    "saturating_mul": operator.mul,
}


class NoValue(Exception):
    """A reference does not lead to exactly one value. The message says why."""


def to_python(token: re.Match[str]) -> str:
    """Translates one token of a Rust expression."""
    if token["raw"] is not None:
        return repr(token["raw"])
    if token["string"]:
        return re.sub(r"\\\n\s*", "", token["string"]).replace("\n", r"\n")
    if token["character"]:
        return repr(token["character"])
    if token["number"]:
        return token["number"].replace("_", "")
    if token["path"]:
        return token["path"].replace("::", SEPARATOR)
    return " "


def call(function: str, arguments: list[Any]) -> Value:
    """The result of `concat!`, of a constructor of durations, or of a wrapper of one value."""
    *owners, name = function.split(SEPARATOR)
    unit = TIME_UNITS.get(name.removeprefix("from_"))
    if name == "concat":
        return "".join(map(str, arguments))
    if unit and owners[-1:] == ["Duration"]:
        return timedelta(seconds=arguments[0] * unit.total_seconds())
    if len(arguments) == 1 and (name[0].isupper() or name in ("new", "from", "from_static")):
        wrapped: Value = arguments[0]
        return wrapped
    raise NoValue(f"the check does not know the function {name}")


@functools.cache
def declarations(source: str) -> list[tuple[str, str]]:
    """The name and the expression of each constant."""
    return [(found["name"], found["expression"]) for found in DECLARATION.finditer(source)]


class Workspace:
    """The Rust source in the folder `crates`."""

    def __init__(self, root: Path) -> None:
        self.crates = root / "crates"

    @functools.cached_property
    def sources(self) -> dict[Path, str]:
        """The text of each file, without its unit tests."""
        return {file: UNIT_TESTS.sub("", file.read_text()) for file in self.crates.rglob("*.rs")}

    def file(self, name: str) -> Path:
        """Finds a file by its path in `crates`, which may lack `src`."""
        parts = Path(name).parts
        paths = [Path(*parts[:index], "src", *parts[index:]) for index in range(len(parts))]
        for path in [*paths, Path(name)]:
            if self.crates / path in self.sources:
                return self.crates / path
        raise NoValue(f"there is no file {name} among the crates")

    def expressions(self, file: Path, name: str) -> list[str]:
        if name not in self.sources[file]:
            return []
        return [text for declared, text in declarations(self.sources[file]) if declared == name]

    def constant(self, file: Path, name: str) -> Value:
        return self.only_value(file, name, self.expressions(file, name))

    def literal(self, file: Path, pattern: str) -> Value:
        """The value of the expression that the one group of a regular expression finds."""
        try:
            compiled = re.compile(pattern)
        except re.error as error:
            raise NoValue(f"/{pattern}/ is no regular expression: {error}") from error
        if compiled.groups != 1:
            raise NoValue(f"/{pattern}/ must have exactly one group")
        return self.only_value(file, f"/{pattern}/", compiled.findall(self.sources[file]))

    def only_value(self, file: Path, wanted: str, expressions: list[str]) -> Value:
        values = {self.evaluate(file, expression) for expression in expressions}
        if not values:
            raise NoValue(f"{file.name} has no {wanted}")
        if len(values) > 1:
            raise NoValue(f"{wanted} has {len(values)} different values in {file.name}")
        return values.pop()

    def evaluate(self, file: Path, expression: str) -> Value:
        try:
            tree = ast.parse(TOKEN.sub(to_python, expression).strip(), mode="eval")
            return self.value_of(file, tree.body)
        except (SyntaxError, TypeError, RecursionError) as error:
            raise NoValue(f"the check cannot evaluate `{expression.strip()}`") from error

    def value_of(self, file: Path, node: ast.expr) -> Value:
        evaluate = functools.partial(self.value_of, file)
        match node:
            case ast.Constant(int() | float() | str() as value):
                return value
            case ast.Name(path):
                return self.named(file, path.split(SEPARATOR))
            case ast.UnaryOp(ast.USub(), operand):
                return OPERATORS[ast.Sub](0, evaluate(operand))
            case ast.BinOp(left, operation, right) if type(operation) in OPERATORS:
                return OPERATORS[type(operation)](evaluate(left), evaluate(right))
            case ast.Call(ast.Name(function), arguments):
                return call(function, [evaluate(argument) for argument in arguments])
            case ast.Call(ast.Attribute(receiver, method), arguments) if method in METHODS:
                return METHODS[method](evaluate(receiver), *map(evaluate, arguments))
        raise TypeError(ast.unparse(node))

    def named(self, file: Path, path: list[str]) -> Value:
        """The value of a constant that an expression in `file` names."""
        *qualifiers, name = path
        if name == "MAX" and qualifiers and re.fullmatch(r"[ui]\d+", qualifiers[-1]):
            bits = int(qualifiers[-1][1:]) - qualifiers[-1].startswith("i")
            return (1 << bits) - 1
        if qualifiers in ([], ["Self"]) and self.expressions(file, name):
            return self.constant(file, name)
        owners = [other for other in self.sources if self.expressions(other, name)]
        if len(owners) > 1:
            owners = self.imported_from(file, path, [other for other in owners if other != file])
        if len(owners) != 1:
            raise NoValue(f"{file.name} uses {name}, which {len(owners)} files declare")
        return self.constant(owners[0], name)

    def imported_from(self, file: Path, path: list[str], owners: list[Path]) -> list[Path]:
        """Of several files that declare a name, those that fit its path and its `use` best."""
        imports = re.findall(rf"\buse ([^;]*\b{path[0]}\b)", self.sources[file])
        words = set(re.findall(r"\w+", " ".join([*path, *imports]).replace("keystead_", "")))
        if words & {"crate", "super"}:
            words |= self.scopes(file)
        scores = {owner: len(words & self.scopes(owner)) for owner in owners}
        return [owner for owner in owners if scores[owner] == max(scores.values())]

    def scopes(self, file: Path) -> set[str]:
        """The names of the crate, the modules and the types that a file's constants are in."""
        folders = file.relative_to(self.crates).with_suffix("").parts
        types = re.findall(r"^impl (\w+) \{", self.sources[file], re.M)
        return {name.replace("-", "_") for name in [*folders, *types]}
