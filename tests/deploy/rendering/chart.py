"""deploy/helm/keystead, as Helm renders it."""

import json
import os
import shutil
import subprocess

import pytest
import yaml
from deploy.rendering.manifests import DEPLOY, Manifests

CHART = DEPLOY / "helm/keystead"
needs_helm = pytest.mark.skipif(not shutil.which("helm"), reason="there is neither Helm nor Go")


def helm(*arguments, values):
    return subprocess.run(
        ["helm", *arguments, CHART, "--values", "-"],
        input=json.dumps({"image": {"tag": "0.5.0-dev"}} | values),
        env=os.environ | {"KUBECONFIG": os.devnull},
        capture_output=True,
        text=True,
    )


def render(release="keystead", **values):
    done = helm("template", "--namespace", "keystead", release, values=values)
    assert done.returncode == 0, done.stderr
    objects = [each for each in yaml.safe_load_all(done.stdout) if each]
    maps = {it["metadata"]["name"]: it["data"] for it in objects if it["kind"] == "ConfigMap"}
    return Manifests(objects, maps)
