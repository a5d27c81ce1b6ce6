"""An interface is a set of facts. A later version may add facts, and must keep all it has."""

import collections
import enum
import re
import typing

COLUMN_SEPARATOR = " | "


class Kind(enum.StrEnum):
    COMMAND = "command"
    FLAG = "flag"
    DEFAULT = "default"
    VARIABLE = "variable"
    EXIT_CODE = "exit"
    JSON = "json"
    CSV = "csv"
    TABLE = "table"
    QUESTION = "question"
    SETTING = "setting"
    METRIC = "metric"
    ROUTE = "route"
    CHART = "chart"
    CLIENT = "client"


class Fact(typing.NamedTuple):
    kind: Kind
    subject: str
    detail: str


def by_subject(facts):
    details = collections.defaultdict(set)
    for kind, subject, detail in facts:
        details[kind, subject].add(detail)
    return details


def lost(earlier, later):
    """The earlier facts that no longer hold."""
    details = by_subject(later)
    return {
        fact
        for fact in earlier - later
        if not any(follows(fact, detail) for detail in details[fact.kind, fact.subject])
    }


def follows(fact, detail):
    """Whether a fact follows from another detail of the same subject."""
    if fact.kind == Kind.COMMAND:
        # A command may come to need fewer arguments.
        return set(detail.split()) <= set(fact.detail.split())
    if fact.kind == Kind.JSON:
        # A member that was null or empty may have content.
        return detail.startswith(tuple(fact.detail + mark for mark in ".[:"))
    if fact.kind == Kind.TABLE:
        # A table may get further columns at its end.
        return detail.startswith(fact.detail + COLUMN_SEPARATOR)
    return False


def stated_defaults(description):
    """The numbers, paths, variables and fixed words after "default:". The rest is wording."""
    yield from re.findall(r"(\w+) \(default\)", description)
    for phrase in re.findall(r"(?<!\[)\b[Dd]efault(?: and maximum)?: ([^;\[\n]*)", description):
        for word in re.split(r"\. |, maximum", phrase)[0].replace(",", " ").split():
            if re.search(r"[\d/_]|\w\.\w|^(true|false|none|never)$", word) or word == phrase:
                yield word.removeprefix("./")
