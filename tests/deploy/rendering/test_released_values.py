"""The values of each released chart still work.

upgrades/test_released_interface.py compares their names and defaults."""

import subprocess

import pytest
import yaml
from deploy.rendering.chart import CHART, render
from support.node import ROOT
from support.releases import RELEASES

# The first release had no chart.
COMMITS = [release.commit for release in RELEASES[1:]]


@pytest.fixture(params=COMMITS)
def released(request):
    file = f"{request.param}:{CHART.relative_to(ROOT)}/values.yaml"
    done = subprocess.run(["git", "show", file], cwd=ROOT, capture_output=True, text=True)
    if done.returncode != 0:
        pytest.skip("this clone lacks the history that has the released charts")
    return yaml.safe_load(done.stdout)


def test_an_upgrade_that_reuses_the_values_keeps_the_members_and_their_volumes(released):
    def identity(manifests):
        [members] = [each for each in manifests.objects if each["kind"] == "StatefulSet"]
        spec = members["spec"]
        kept = ("replicas", "selector", "serviceName", "volumeClaimTemplates")
        return members["metadata"]["name"], [spec[name] for name in kept]

    released["image"]["tag"] = "any"
    assert identity(render(**released)) == identity(render())
