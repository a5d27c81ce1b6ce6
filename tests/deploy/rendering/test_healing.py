"""The chart turns healing on only when a value asks for it."""

import pytest
import yaml
from deploy.rendering.chart import helm

VARIABLE = "KEYSTEAD_CLUSTER_HEAL"


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({}, []),
        ({"heal": None}, []),
        ({"heal": True}, ["true"]),
        ({"heal": True, "env": [{"name": VARIABLE, "value": "false"}]}, ["false"]),
    ],
)
def test_heal(values, expected):
    done = helm("template", "--show-only", "templates/statefulset.yaml", "keystead", values=values)
    assert done.returncode == 0, done.stderr
    variables = yaml.safe_load(done.stdout)["spec"]["template"]["spec"]["containers"][0]["env"]
    assert [one["value"] for one in variables if one["name"] == VARIABLE] == expected
