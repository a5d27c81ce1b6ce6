"""Rolling updates and scaling under load, while DNS caches the addresses of pods for 30 s."""

import json
import os

import pytest
from deploy.helm.namespace import CHART, VERSION
from support.releases import CLUSTER_VERSION, RELEASES

pytestmark = pytest.mark.long

UPDATES = int(os.environ.get("KEYSTEAD_UPDATES", "2"))
SLOWEST_SECONDS = 2


def assert_unnoticed(results):
    for figures in results:
        print(json.dumps(figures))
    assert [figures["failures"] for figures in results] == [[]] * len(results)
    assert max(figures["slowest"] for figures in results) <= SLOWEST_SECONDS


@pytest.mark.runs("docs/start/helm.md", "Install")
@pytest.mark.parametrize("kind", ["reads", "changes"])
def test_rolling_updates(here, kind):
    here.install()
    here.start_client()
    before, results = here.voters(), []
    for number in range(UPDATES // 2):
        with here.under_load(kind) as figures:
            here.upgrade(f"--set-string podAnnotations.update={number} --wait")
        results.append(figures)
    assert_unnoticed(results)
    assert here.voters() == before


def test_an_update_from_the_last_release(here):
    release = RELEASES[-1]
    chart = here.unpack_chart(release)
    here.create_secrets()
    here.write_values(image={"tag": release.version})
    here.sh(f"helm install keystead {chart} --values values.yaml --wait")
    here.create_account()
    here.start_client()
    blob, tag = here.call("encrypt"), "--set image.tag=" + VERSION
    with here.under_load("reads") as figures:
        here.sh(f"helm upgrade keystead {CHART} --reuse-values {tag} --wait")
    assert_unnoticed([figures])
    assert here.call("decrypt", blob) == "old"
    here.until(
        lambda: f'"ClusterVersion": {CLUSTER_VERSION}' in here.operate("status --output json")
    )


@pytest.mark.runs("docs/recover/helm-runbooks.md", "Scale")
def test_from_three_to_five_and_back(here):
    here.install()
    here.start_client()
    with here.under_load("changes") as figures:
        here.upgrade("--set replicas=5 --wait")
        assert len(here.voters()) == 5
        here.operate("cluster transfer-leader keystead-4")
        here.upgrade()
        here.follow("docs/recover/helm-runbooks.md", "Scale")
    assert figures["failures"] == []
    assert len(here.voters()) == 3
