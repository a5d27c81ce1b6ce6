"""deploy/helm/keystead, as Helm renders it."""

import json
import os
import subprocess

import yaml
from deploy.rendering.manifests import DEPLOY, Manifests
from support.tools import tool

CHART = DEPLOY / "helm/keystead"


def helm(*arguments, values):
    return subprocess.run(
        [tool("helm"), *arguments, CHART, "--values", "-"],
        input=json.dumps({"image": {"tag": "0.7.0-dev"}} | values),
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
