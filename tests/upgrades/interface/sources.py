"""Reads from a source tree what no program prints in full: settings, variables, metrics, the
chart's values and the public items of the client crate."""

import json
import re

import declared_settings
import yaml
from upgrades.interface.facts import Fact, Kind, stated_defaults

# AWS_KMS and AWS_CLOUDHSM are origins of keys.
VARIABLE = r"\b(?!AWS_KMS\b|AWS_CLOUDHSM)(?:KEYSTEAD|AWS|OTEL|VAULT|BAO)_[A-Z0-9_]+"
NOT_FOR_USERS = {
    "tests",
    "tests.rs",
    "testing",
    "harness",
    "testkit",
    "test-hooks",
    "internals",
    "adr",
}


def of_tree(root):
    # Up to 0.6.0, all crates were in one folder.
    code = texts(root, "crates/**/src/**/*.rs")
    if (root / declared_settings.TABLE).exists():
        for setting in declared_settings.read(root):
            default = f"default: {setting.default}" if setting.default else ""
            yield from setting_facts(setting.section, setting.name, default)
    for table in re.findall(r"^[\w() ]*const \w+: [^=]*= &?\[\n.*?^\];", code, re.M | re.S):
        # Up to 0.6.0, the two tables of settings had several names and places.
        if '"shutdown_grace",' in table or '"oidc.issuer",' in table:
            yield from settings(table)
    yield from metrics(code)
    documented = set(re.findall(VARIABLE, texts(root, "docs/**/*.md")))
    for name in documented.intersection(re.findall(f'"({VARIABLE})"', code)):
        yield Fact(Kind.VARIABLE, "in the code and the manual", name)
    yield from chart_values(texts(root, "deploy/helm/keystead/values.yaml"))
    yield from client_items(texts(root, "crates/client/src/**/*.rs"))


def texts(root, pattern):
    """The text of the files that match, without tests."""
    return "\n".join(
        file.read_text().partition("#[cfg(test)]\nmod tests {")[0]
        for file in sorted(root.glob(pattern))
        if NOT_FOR_USERS.isdisjoint(file.relative_to(root).parts)
    )


def settings(table):
    for section, name, about in re.findall(r'\(\s*"([\w.]*)",\s*"(\w+)",\s*"([^"]*)"', table):
        yield from setting_facts(section, name, about)


def setting_facts(section, name, about):
    yield Fact(Kind.SETTING, f"[{section}]", name)
    for value in stated_defaults(about):
        yield Fact(Kind.DEFAULT, f"[{section}]", f"{name}={value}")


def metrics(code):
    for kind, name in re.findall(r'describe_(\w+)!\(\s*"(\w+)"', code):
        yield Fact(Kind.METRIC, f"declared as {kind}", name)


def chart_values(text):
    def walk(path, values):
        for name, value in values.items():
            if isinstance(value, dict):
                yield Fact(Kind.CHART, path, name)
                yield from walk(f"{path}.{name}", value)
            else:
                yield Fact(Kind.CHART, path, f"{name}={json.dumps(value)}")

    return walk("Values", yaml.safe_load(text) or {})


def client_items(code):
    """Relies on rustfmt: an item begins in the first column, and its members are indented once."""
    code = re.sub(r"^ *//.*\n", "", code, flags=re.M)
    for names in re.findall(r"^pub use (?:\w+::)*([^;]*);", code, re.M):
        yield from (Fact(Kind.CLIENT, "pub use", name) for name in re.findall(r"\w+", names))
    items = r"^((?:#\[.*\n)*)((?:pub (?!use)|impl\b)[^{;]*)(?:;|\{\}|\{\n((?: .*\n|\n)*))"
    for attributes, head, body in re.findall(items, code, re.M):
        # The private fields of a tuple struct may change.
        head = signature(re.sub(r"(struct \w+)\((?!pub ).*", r"\1", head))
        members = re.findall(r"^    (pub \w+:.*|pub [^{;]*)", body, re.M)
        if head.startswith("pub enum"):
            members = re.findall(r"^    (\w+ \{[^}]*\}|\w.*)", body, re.M)
        # A further variant breaks a caller's `match`, and a further field a caller's literal.
        has_private_field = re.search(r"^    (pub\(\w+\) )?\w+:", body, re.M)
        is_open = "non_exhaustive" in attributes or has_private_field
        if head.startswith(("pub enum", "pub struct")) and members and not is_open:
            members.append(f"exactly {len(members)} members")
        if head.startswith("pub mod"):
            members += re.findall(r"include_proto!\(.*\)", body)
        for traits in re.findall(r"derive\((.*)\)", attributes):
            members += traits.split(", ")
        if implemented := re.fullmatch(r"impl (?:\w+::)*(.*) for (\w+)", head):
            head, members = implemented[2], [implemented[1]]
        elif not head.startswith("impl"):
            yield Fact(Kind.CLIENT, "items", head)
        owner = re.sub(r"^(pub \w+|impl) ", "", head)
        yield from (Fact(Kind.CLIENT, owner, signature(member)) for member in members)


def signature(code):
    """A declaration on one line, without the names of parameters."""
    code = re.sub(r"(?<=\() |,? (?=\))|,(?= \})|,$", "", " ".join(code.split()))
    return re.sub(r"\b(mut )?[a-z_]+: ", "", code) if " fn " in code else code
