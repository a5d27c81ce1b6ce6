"""Reads commands, flags, defaults and variables from a program's `--help`."""

import itertools
import re
import subprocess

from upgrades.interface.facts import Fact, Kind, stated_defaults

# The names of an argument, and its description, which may go on in lines that are indented more.
ARGUMENT = re.compile(r"^ {2,6}((?:--?\w|<|\[)\S*(?: \S+)*)(.*(?:\n(?: {7}.*)?$)*)", re.M)
FLAG = re.compile(r"(?<![\w-])--?\w[\w-]*")


def of_program(program, path=()):
    page = subprocess.check_output([program, *path, "--help"], text=True, env={"COLUMNS": "900"})
    yield from of_page(" ".join(["keystead", *path]), page)
    commands = page.partition("Usage:")[2].partition("\nOptions:")[0]
    for name, description in re.findall(r"^  ([a-z][\w-]*)(  .*|$)", commands, re.M):
        if name != "help":
            for spelling in (name, *listed("alias(?:es)?", description)):
                yield from of_program(program, (*path, spelling))


def of_page(command, page):
    usage, _, arguments = page.partition("Usage: ")[2].partition("\n")
    # The usage line names the required flags. Of a group such as <--a|--b>, any one is enough.
    needed = FLAG.findall(re.sub(r"<--.*\|.*>", "--one-of-a-group", usage))
    positions = itertools.count(1)
    for head, description in ARGUMENT.findall(arguments):
        if head.startswith("-"):
            names = FLAG.findall(head) + listed("alias(?:es)?", description)
            # A flag with an optional value works in both forms.
            forms = ["", "="] if re.search(r"\[=?<", head) else ["=" if "<" in head else ""]
        else:
            names, forms = [f"#{next(positions)}"], [""]
            needed += names if head.startswith("<") else []
        forms += ["..."] if head.endswith("...") else []
        for name in set(names) - {"-h", "--help"}:
            yield from (Fact(Kind.FLAG, command, name + form) for form in forms)
            yield from of_description(command, name, description)
    yield Fact(Kind.COMMAND, command, " ".join(["needs", *sorted(needed)]))


def of_description(command, name, description):
    values = re.findall(r"^ +- ([\w-]+)(?::|$)", description, re.M)
    for value in values + listed("possible values", description):
        yield Fact(Kind.FLAG, command, f"{name} takes {value}")
    for value in (*listed("default", description), *stated_defaults(description)):
        yield Fact(Kind.DEFAULT, command, f"{name}={value}")
    for variable in re.findall(r"\[env: (\w+)", description):
        yield Fact(Kind.VARIABLE, command, f"{name}={variable}")


def listed(title, description):
    found = re.search(rf"\[{title}: (.*?)\]", description)
    return found[1].split(", ") if found else []
