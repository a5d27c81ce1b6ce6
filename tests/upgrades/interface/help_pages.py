"""Reads commands, flags, defaults and variables from a program's `--help`."""

import functools
import itertools
import re
import subprocess

from upgrades.interface.facts import Fact, Kind, stated_defaults

# The names of an argument, and its description, which may go on in lines that are indented more.
ARGUMENT = re.compile(r"^ {2,6}((?:--?\w|<|\[)\S*(?: \S+)*)(.*(?:\n(?: {7}.*)?$)*)", re.M)
FLAG = re.compile(r"(?<![\w-])--?\w[\w-]*")


def of_program(program):
    run = {"capture_output": True, "text": True, "env": {"COLUMNS": "900"}, "check": False}
    listing = subprocess.run([program, "help", "--all"], **run).stdout
    if not listing:
        # Up to 0.5.0, the usual help showed everything.
        yield from of_tree(lambda path: subprocess.run([program, *path, "--help"], **run).stdout)
        return

    @functools.cache
    def page_of(path):
        page = subprocess.run([program, "help", "--all", *path], **run).stdout
        return page if path else subprocess.run([program, "--help"], **run).stdout

    names = re.findall(r"^  ([a-z][a-z0-9 -]*?)  +[A-Z]", listing, re.M)
    paths = [tuple(name.split()) for name in names]
    paths = {path[:length] for path in paths for length in range(len(path) + 1)}
    spellings = [(path, path) for path in paths]
    for path in paths - {()}:
        row = re.search(rf"^  {path[-1]}  .*", page_of(path[:-1]), re.M)
        aliases = listed("alias(?:es)?", row[0]) if row else []
        spellings += [((*path[:-1], alias), path) for alias in aliases]
    for row in re.findall(r"^  ([a-z][a-z0-9 -]*?)  +is now `(.+)`", listing, re.M):
        earlier, present = (tuple(spelling.split()) for spelling in row)
        below = (path for path in paths if path[: len(present)] == present)
        spellings += [(earlier + path[len(present) :], path) for path in below]
    for spelling, path in spellings:
        yield from of_page(" ".join(["keystead", *spelling]), page_of(path))


def of_tree(page_of, path=()):
    page = page_of(path)
    yield from of_page(" ".join(["keystead", *path]), page)
    commands = page.partition("Usage:")[2].partition("\nOptions:")[0]
    for name, description in re.findall(r"^  ([a-z][\w-]*)(  .*|$)", commands, re.M):
        if name != "help":
            for spelling in (name, *listed("alias(?:es)?", description)):
                yield from of_tree(page_of, (*path, spelling))


def of_page(command, page):
    page = page.partition("\nExamples:")[0]
    usage, _, arguments = page.partition("Usage: ")[2].partition("\n")
    # The usage line names the required flags. Of a group such as <--a|--b>, any one is enough.
    needed = FLAG.findall(re.sub(r"<--.*\|.*>", "--one-of-a-group", usage))
    positions, spellings = itertools.count(1), {}
    for head, description in ARGUMENT.findall(arguments):
        if head.startswith("-"):
            names = FLAG.findall(head) + listed("alias(?:es)?", description)
            spellings |= dict.fromkeys(names, names)
            # A flag with an optional value works in both forms.
            forms = ["", "="] if re.search(r"\[=?<", head) else ["=" if "<" in head else ""]
        else:
            names, forms = [f"#{next(positions)}"], [""]
            needed += names if head.startswith("<") else []
        forms += ["..."] if head.endswith("...") else []
        for name in set(names) - {"-h", "--help"}:
            yield from (Fact(Kind.FLAG, command, name + form) for form in forms)
            yield from of_description(command, name, description)
    for spelt in itertools.product(*(spellings.get(name, [name]) for name in needed)):
        yield Fact(Kind.COMMAND, command, " ".join(["needs", *sorted(spelt)]))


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
