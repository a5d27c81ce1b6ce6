"""The chart's schema and templates agree with the program's table of settings.

A value of the chart stands for the setting that has its path in snake case: `audit.dropForSpace`
for `audit.drop_for_space`, and `audit.s3.region` for `audit.s3_region`.
"""

import copy
import functools
import json
import operator
import re
import tomllib

import declared_settings
import pytest
import yaml
from deploy.rendering.chart import CHART, render
from deploy.rendering.manifests import container_of
from support.node import ROOT

SETTINGS = {setting.full_name: setting for setting in declared_settings.read(ROOT)}
VARIABLES = {setting.variable: name for name, setting in SETTINGS.items()}
SCHEMA = json.loads((CHART / "values.schema.json").read_text())
DEFAULTS = yaml.safe_load((CHART / "values.yaml").read_text())
JSON_TYPES = {"Flag": "boolean", "Number": "integer", "List": "array", "SecretFiles": "array"}
# With these values, the chart renders every section.
ALL_SECTIONS = {
    "heal": True,
    "seal": {
        "pkcs11": {"module": "/module.so", "token": "token", "key": "key"},
        "kms": {"key": "1234", "region": "eu-west-1"},
    },
    "backup": {"enabled": True, "archive": True, "s3": {"url": "s3://backups/a"}},
    "audit": {"s3": {"url": "s3://audit/a", "every": "1m"}},
    "transit": {"account": "011122223333"},
    "kmip": {"account": "011122223333"},
}
# A value for each type. The first one that the schema allows is tried.
EXAMPLES = {
    "Flag": [True],
    "Duration": ["9h", "9m"],
    "Size": ["9GiB"],
    "List": [["nine"]],
    "Path": ["/nine"],
    "Text": ["eu-west-9", "999999999999", "https://nine.example"],
}


def leaves(schema, path=()):
    for name, inner in schema["properties"].items():
        if "properties" in inner:
            yield from leaves(inner, (*path, name))
        else:
            yield (*path, name), inner


def setting_name(path):
    section, *rest = (re.sub("([A-Z])", r"_\1", part).lower() for part in path)
    return f"{section}.{'_'.join(rest)}" if rest else section


VALUES = {path: schema for path, schema in leaves(SCHEMA) if setting_name(path) in SETTINGS}


def rendered_settings(values):
    """Returns the nodes' file and variables as settings. An unknown variable keeps its name."""
    manifests = render(**values)
    settings = {}
    for section, table in tomllib.loads(manifests.config_maps["keystead"]["keystead.toml"]).items():
        if isinstance(table, dict):
            settings |= {f"{section}.{name}": value for name, value in table.items()}
        else:
            settings[section] = table
    pod = manifests.one("StatefulSet", "keystead")["spec"]["template"]["spec"]
    for variable in container_of(pod)["env"]:
        if variable["name"].startswith("KEYSTEAD_"):
            settings[VARIABLES.get(variable["name"], variable["name"])] = variable.get("value")
    return settings


def examples_for(setting, schema):
    if "enum" in schema:
        return [schema["enum"][-1]]
    if setting.type == "Number":
        # A template's `if` drops 0, and Helm writes a million as 1e+06 without `int`.
        return [schema.get("minimum", 0), schema.get("maximum", 1_000_000)]
    pattern = schema.get("pattern", "")
    return [next(value for value in EXAMPLES[setting.type] if re.search(pattern, str(value)))]


def as_text(value):
    return value if isinstance(value, str) else json.dumps(value)


def test_the_chart_has_values_for_settings():
    assert {("audit", "dropForSpace"), ("audit", "s3", "region"), ("region",)} <= VALUES.keys()


def test_the_chart_sets_only_declared_settings():
    """The program ignores a variable that it does not know."""
    # With these, `keystead recover` prints the right commands for Helm.
    no_settings = {"KEYSTEAD_HELM_RELEASE", "KEYSTEAD_HELM_NAMESPACE"}
    assert rendered_settings(ALL_SECTIONS).keys() - SETTINGS.keys() == no_settings


@pytest.mark.parametrize("path", VALUES, ids=".".join)
def test_a_value_has_the_type_of_its_setting_and_reaches_the_nodes(path):
    setting = SETTINGS[setting_name(path)]
    schema = VALUES[path]
    assert JSON_TYPES.get(setting.type, "string") in schema.get("type", "string")

    values = copy.deepcopy(ALL_SECTIONS)
    table, defaults = values, DEFAULTS
    for name in path[:-1]:
        table, defaults = table.setdefault(name, {}), defaults[name]
    assert path[-1] in defaults, "values.yaml must show and explain each value"
    for example in examples_for(setting, schema):
        table[path[-1]] = example
        assert as_text(rendered_settings(values).get(setting.full_name)) == as_text(example)


def test_a_value_is_empty_or_has_the_default_of_its_setting():
    different = set()
    for path in VALUES:
        setting = SETTINGS[setting_name(path)]
        default = functools.reduce(operator.getitem, path, DEFAULTS)
        have_defaults = setting.fallback == "Value" and default not in ("", None, [])
        if have_defaults and as_text(default) != setting.default:
            different.add(setting.full_name)
    # The chart turns the archive on together with the backups.
    assert different == {"backup.archive"}
