"""What the Helm chart renders, and which values it refuses."""

import json
import shutil
import subprocess
import tomllib

import kubernetes_validate
import pytest
import yaml
from deploy.rendering.chart import CHART, helm, render
from deploy.rendering.manifests import DEPLOY, Manifests, container_of, environment_of
from support.tools import tool

ODD = 'a "token"\\ é\n[tls]'
PROMETHEUS = [{"namespaceSelector": {"matchLabels": {"team": "monitoring"}}}]
EVERYTHING = {
    "replicas": 5,
    "image": {"repository": "registry.example/kms", "tag": "1", "pullSecrets": [{"name": "pull"}]},
    "seal": {
        "file": {"keys": ["old.key", "new.key"]},
        "pkcs11": {"module": "/hsm/module.so", "token": ODD},
        "kms": {"key": "1234", "region": "eu-west-1", "endpoint": "https://kms.example"},
    },
    "tls": {"certManager": {"issuerRef": {"name": "ca"}, "dnsNames": ["*.kms.example"]}},
    "backup": {"enabled": True, "claim": "nfs", "s3": {"url": "s3://b/p/", "region": "eu-west-1"}},
    "audit": {
        "maxSize": "70%",
        "whenFull": "stop",
        "keepFor": "30d",
        "keepChangesFor": "400d",
        "syncBeforeReply": True,
        "s3": {"url": "s3://a/p", "region": "eu-west-1", "endpoint": "https://s3", "every": "1m"},
    },
    "transit": {"account": "011122223333", "mounts": ["transit", "objects"]},
    "kmip": {"account": "011122223333"},
    "tang": {"secret": "tang", "options": ["--path-prefix=/t"], "service": {"type": "NodePort"}},
    "storage": {"className": "fast"},
    "service": {"type": "LoadBalancer", "annotations": {"internal": "true"}},
    "serviceAccount": {"annotations": {"role": "kms"}, "mountToken": True},
    "networkPolicy": {"enabled": True, "monitoring": PROMETHEUS},
    "monitoring": {"serviceMonitor": True, "alerts": True, "dashboard": True, "labels": {"a": "b"}},
    "requireThreeMachines": False,
    "nodeSelector": {"hsm": "yes"},
    "tolerations": [{"operator": "Exists"}],
    "priorityClassName": "high",
    "podAnnotations": {"a": "1"},
    "podLabels": {"team": "keys"},
    "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}},
    "podSecurityContext": {"runAsUser": None, "fsGroup": 7},
    "extraContainers": [{"name": "shipper", "image": "shipper:1"}],
    "test": {"secret": "tester", "key": "alias/test"},
    "extraConfig": '[otlp]\r\nendpoint = "http://collector:4318"\r\n',
    "env": [{"name": "KEYSTEAD_LOG", "value": "warn"}],
    "envFrom": [{"secretRef": {"name": "aws"}}],
    "extraVolumes": [{"name": "hsm", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "hsm", "mountPath": "/hsm"}],
}
# Kubernetes does not have their schemas.
CUSTOM = {"Certificate", "PrometheusRule", "ServiceMonitor"}


@pytest.fixture(scope="module")
def everything():
    return render(**EVERYTHING)


def settings(manifests, name="keystead"):
    return tomllib.loads(manifests.config_maps[name]["keystead.toml"])


def pod(manifests):
    return manifests.one("StatefulSet", "keystead")["spec"]["template"]


def audit_variables(manifests):
    """The settings of [audit] that the pods get as variables."""
    prefix, variables = "KEYSTEAD_AUDIT_", container_of(pod(manifests)["spec"])["env"]
    assert len({it["name"] for it in variables}) == len(variables)
    own = [it for it in variables if it["name"].startswith(prefix)]
    return {it["name"].removeprefix(prefix).lower(): it["value"] for it in own}


def assert_contains(whole, part, path=""):
    if isinstance(part, dict):
        # Kustomize adds the tag of the image.
        for name in part.keys() - {"image"}:
            assert_contains(whole[name], part[name], f"{path}.{name}")
    elif isinstance(part, list):
        assert len(whole) >= len(part), path
        for at, item in enumerate(part):
            assert_contains(whole[at], item, f"{path}[{at}]")
    else:
        assert whole == part, path


@pytest.mark.parametrize(
    "values",
    [{}, EVERYTHING, {"trial": True}, EVERYTHING | {"recovery": {"fromPod": "keystead-1"}}],
    ids=["defaults", "everything", "trial", "recovery"],
)
def test_helm_and_kubernetes_would_take_it(values):
    linted = helm("lint", "--strict", values=values | {"fullnameOverride": "keystead"})
    assert linted.returncode == 0, linted.stdout + linted.stderr
    for each in render(**values).objects:
        if each["kind"] not in CUSTOM:
            kubernetes_validate.validate(each, "1.37", strict=True)


def test_the_defaults_are_the_tested_manifests():
    chart, plain = render(), Manifests.read()
    expected = settings(plain)
    audit = {name: str(value) for name, value in expected["audit"].items()}
    expected["audit"] = {"path": audit.pop("path")}
    assert audit_variables(chart) == audit
    assert settings(chart) == expected | {"seal": {"path": [expected["seal"]["path"]]}}
    for each in plain.objects:
        if each["kind"] != "Namespace":
            assert_contains(chart.one(each["kind"], each["metadata"]["name"]), each)


def test_settings_restart_the_pods_and_scaling_does_not():
    assert pod(render(replicas=5)) == pod(render()) != pod(render(backup={"enabled": True}))


def test_the_transit_api_is_off_unless_it_has_an_account(everything):
    assert "transit" not in settings(render())
    assert settings(everything)["transit"] == EVERYTHING["transit"]
    refused = helm("template", values={"transit": {"mounts": ["a"]}})
    assert "requires transit.account" in refused.stderr


def test_kmip_is_off_until_it_has_an_account(everything):
    def ports(chart):
        return [it["port"] for it in chart.one("Service", "keystead")["spec"]["ports"]]

    assert "kmip" not in settings(render())
    assert ports(render()) == [9470]
    assert settings(everything)["kmip"] == EVERYTHING["kmip"] | {"listen": "0.0.0.0:5696"}
    assert ports(everything) == [9470, 5696]
    rules = everything.one("NetworkPolicy", "keystead")["spec"]["ingress"]
    assert [{"port": 9470}, {"port": 5696}] in [it["ports"] for it in rules]


def test_a_monitored_tang_gateway_is_probed_and_scraped(everything):
    def gateway(manifests):
        pod = manifests.one("Deployment", "keystead-tang")["spec"]["template"]
        return pod["spec"]["containers"][0]

    assert "tcpSocket" in gateway(everything)["readinessProbe"]
    monitored = render(**EVERYTHING | {"tang": {"secret": "tang", "monitor": True}})
    container = gateway(monitored)
    assert container["readinessProbe"]["httpGet"] == {"path": "/readyz", "port": "operations"}
    [port] = [it["containerPort"] for it in container["ports"] if it["name"] == "operations"]
    assert f'KEYSTEAD_OPERATIONS_LISTEN="$address:{port}"' in container["command"][2]
    [scraped] = monitored.one("PodMonitor", "keystead-tang")["spec"]["podMetricsEndpoints"]
    assert scraped["port"] == "operations"


def test_the_tang_gateway_is_a_client_and_sees_the_addresses_of_machines(everything):
    assert "Deployment" not in {it["kind"] for it in render().objects}
    template = everything.one("Deployment", "keystead-tang")["spec"]["template"]
    assert "serviceAccountName" not in template["spec"]
    assert template["spec"]["automountServiceAccountToken"] is False
    assert template["spec"]["containers"][0]["args"] == ["--path-prefix=/t"]
    assert everything.one("Service", "keystead-tang")["spec"]["externalTrafficPolicy"] == "Local"

    def selects(selector):
        return selector.items() <= template["metadata"]["labels"].items()

    services = [it for it in everything.objects if it["kind"] == "Service"]
    selecting = [it["metadata"]["name"] for it in services if selects(it["spec"]["selector"])]
    assert selecting == ["keystead-tang"]
    open_to_it = [
        rule["ports"]
        for rule in everything.one("NetworkPolicy", "keystead")["spec"]["ingress"]
        for peer in rule["from"]
        if peer.get("podSelector") and selects(peer["podSelector"]["matchLabels"])
    ]
    assert open_to_it == [[{"port": 9470}]]


def test_another_release_has_its_own_members():
    other = render("blue")
    assert other.one("StatefulSet", "blue-keystead")["spec"]["serviceName"] == "blue-keystead-peers"
    seeds = settings(other, "blue-keystead")["cluster"]["seeds"]
    assert seeds[2] == "blue-keystead-2.blue-keystead-peers:9471"
    selector = other.one("Service", "blue-keystead-peers")["spec"]["selector"]
    assert not selector.items() <= pod(render())["metadata"]["labels"].items()


def test_it_can_be_a_subchart(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts/keystead")
    needs = [{"name": "keystead", "version": ">=0.0.0-0", "condition": "keystead.enabled"}]
    parent = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": needs}
    (tmp_path / "Chart.yaml").write_text(json.dumps(parent))
    given = "enabled=true", "fullnameOverride=kms", "image.tag=v1", "image.pullPolicy=Never"
    command = [tool("helm"), "template", tmp_path, *(f"--set=keystead.{value}" for value in given)]
    objects = filter(None, yaml.safe_load_all(subprocess.check_output(command)))
    spec = Manifests(list(objects)).one("StatefulSet", "kms")["spec"]["template"]["spec"]
    assert container_of(spec)["imagePullPolicy"] == "Never"


def test_the_usual_values_reach_the_pods(everything):
    spec = pod(everything)["spec"]
    assert pod(everything)["metadata"]["labels"]["team"] == "keys"
    assert spec["affinity"] == EVERYTHING["affinity"]
    assert container_of(spec, "shipper") == EVERYTHING["extraContainers"][0]
    assert "runAsUser" not in spec["securityContext"]
    assert (spec["securityContext"]["fsGroup"], spec["securityContext"]["runAsNonRoot"]) == (
        7,
        True,
    )


def test_no_manifest_can_replace_a_secret():
    assert not {"Secret", "Role"} & {it["kind"] for it in render().objects}
    trial = render("blue", trial=True)
    assert trial == render("blue", trial=True)
    assert "Secret" not in {it["kind"] for it in trial.objects}
    [rule] = trial.one("Role", "blue-keystead-secrets")["rules"]
    assert rule == {"apiGroups": [""], "resources": ["secrets"], "verbs": ["create"]}


@pytest.mark.parametrize(
    ("recovery", "running", "mounted", "arguments"),
    [
        (
            {"step": "plan", "sources": ["s3://b", "upload"], "claims": ["old"]},
            [1, 2, 3, 4],
            [0],
            "recover --plan --from=s3://b --from=/upload/backup --from=/mnt/claims/old",
        ),
        (
            {"step": "recover", "choose": "h1", "drill": True, "noSalvage": True},
            [1, 2, 3, 4],
            [0],
            "recover --yes --choose=h1 --drill --no-salvage",
        ),
        ({"step": "join", "fromPod": "keystead-1"}, [1], [0, 2, 3, 4], "recover --yes"),
        ({"fromPod": "keystead-1"}, [], [1], "cluster recover --yes"),
        (
            {"step": "recover", "replaceOriginal": True},
            [1, 2, 3, 4],
            [0],
            "recover --yes --replace-original",
        ),
        (
            {"fromBackup": "/b", "replaceOriginal": True},
            [],
            [0],
            "backup restore /b --yes --replace-original",
        ),
        (
            {"fromBackup": "/b", "until": "T", "chooseThisState": True, "skipDamaged": True},
            [],
            [0],
            "backup restore /b --yes --until=T --choose-this-state --skip-damaged",
        ),
    ],
)
def test_jobs_get_the_volumes_of_stopped_pods(everything, recovery, running, mounted, arguments):
    chart = render(**EVERYTHING, recovery=recovery)
    assert pod(chart) == pod(everything)
    spec = chart.one("StatefulSet", "keystead")["spec"]
    first = spec.get("ordinals", {"start": 0})["start"]
    assert list(range(first, first + spec["replicas"])) == running
    jobs = [it["spec"]["template"]["spec"] for it in chart.objects if it["kind"] == "Job"]
    for job, number in zip(jobs, mounted, strict=True):
        claim = {"claimName": f"data-keystead-{number}"}
        assert {"name": "data", "persistentVolumeClaim": claim} in job["volumes"]
        container = container_of(job, "recover")
        assert container["args"] == arguments.split()
        subprocess.run(["bash", "-n", *container["command"][1:]], check=True)


def test_values_stay_text(everything):
    assert settings(everything)["seal"]["pkcs11_token"] == ODD
    assert settings(everything)["otlp"] == {"endpoint": "http://collector:4318"}


def test_each_pod_has_its_own_places_for_copies(everything):
    server = container_of(pod(everything)["spec"])
    variables = environment_of(server, {"metadata.name": "keystead-1"}, {"aws": {}})
    assert variables["KEYSTEAD_BACKUP_COPY_TO"] == "s3://b/p/keystead-1,/var/backups/keystead"


def test_all_pods_write_one_archive(everything):
    server = container_of(pod(everything)["spec"])
    variables = environment_of(server, {"metadata.name": "keystead-1"}, {"aws": {}})
    bucket, directory = variables["KEYSTEAD_BACKUP_ARCHIVE_TO"].split(",")
    assert (variables["KEYSTEAD_BACKUP_ARCHIVE"], bucket) == ("true", "s3://b/p/")
    mount = {"name": "backups", "mountPath": directory, "subPath": "archive"}
    assert mount in server["volumeMounts"]


def test_audit_values_are_variables_so_that_released_images_start(everything):
    assert settings(everything)["audit"] == {"path": "/var/log/keystead/audit.json"}
    variables = audit_variables(everything)
    assert variables == audit_variables(render()) | {
        "max_size": "70%",
        "when_full": "stop",
        "keep_for": "30d",
        "keep_changes_for": "400d",
        "sync_before_reply": "true",
        "deliver_to": "s3://a/p",
        "deliver_every": "1m",
        "s3_region": "eu-west-1",
        "s3_endpoint": "https://s3",
    }
    reference = (DEPLOY.parent / "docs/reference/settings.md").read_text()
    assert all(f"`KEYSTEAD_AUDIT_{name.upper()}`" in reference for name in variables)


@pytest.mark.parametrize(
    ("volume", "trail", "file"),
    [
        ("100M", "57MiB", "976KiB"),
        ("0.5Gi", "307MiB", "5242KiB"),
        ("2Ti", "1258291MiB", "100MiB"),
    ],
)
def test_the_audit_trail_fits_its_volume(volume, trail, file):
    variables = audit_variables(render(storage={"audit": volume}))
    assert (variables["max_size"], variables["rotate_at"]) == (trail, file)


def test_records_are_dropped_for_space_only_on_request():
    assert "drop_for_space" not in audit_variables(render())
    assert audit_variables(render(audit={"dropForSpace": True}))["drop_for_space"] == "true"


def test_env_replaces_an_audit_setting():
    chart = render(env=[{"name": "KEYSTEAD_AUDIT_ROTATE_KEEP", "value": "9"}])
    assert audit_variables(chart)["rotate_keep"] == "9"


def test_cert_manager_writes_the_secret_that_pods_mount(everything):
    certificate = everything.one("Certificate", "keystead")["spec"]
    assert {"keystead.keystead.svc", "*.kms.example"} <= set(certificate["dnsNames"])
    sources = pod(everything)["spec"]["volumes"][0]["projected"]["sources"]
    assert sources[1]["secret"]["name"] == certificate["secretName"]


def test_the_network_policy_admits_only_those_named():
    chart = render(networkPolicy={"enabled": True, "clients": [], "monitoring": PROMETHEUS})
    rules = chart.one("NetworkPolicy", "keystead")["spec"]["ingress"]
    pods = [pod(chart), *(it["spec"]["template"] for it in chart.objects if it["kind"] == "Job")]
    members = [{"podSelector": {"matchLabels": it["metadata"]["labels"]}} for it in pods]
    assert {it["ports"][0]["port"]: it["from"] for it in rules} == {9471: members, 9472: PROMETHEUS}


def test_monitoring_sees_pods_that_are_not_ready(everything):
    monitor = everything.one("ServiceMonitor", "keystead")["spec"]
    service = everything.one("Service", "keystead-peers")
    assert monitor["selector"]["matchLabels"].items() <= service["metadata"]["labels"].items()
    assert monitor["endpoints"][0]["port"] in [port["name"] for port in service["spec"]["ports"]]
    assert service["spec"]["publishNotReadyAddresses"]


def test_it_has_the_tested_alerts_and_dashboard(everything):
    rules = yaml.safe_load((DEPLOY / "monitoring/alerts.yaml").read_text())
    assert everything.one("PrometheusRule", "keystead")["spec"] == rules
    dashboard = json.loads((DEPLOY / "monitoring/dashboard.json").read_text())
    assert json.loads(everything.config_maps["keystead-dashboard"]["keystead.json"]) == dashboard


@pytest.mark.parametrize(
    ("values", "cause"),
    [
        ({"replicas": 4}, "replicas"),
        ({"image": {"tag": ""}}, "set image.tag"),
        ({"replica": 5}, "replica"),
        ({"region": "Frankfurt"}, "region"),
        ({"seal": {"file": {"secret": ""}}}, "no seal"),
        ({"seal": {"kms": {"key": "1234"}}}, "requires seal.kms.region"),
        ({"backup": {"claim": "nfs"}}, "require backup.enabled"),
        ({"audit": {"maxSize": "10Gi"}}, "maxSize"),
        ({"audit": {"whenFull": "wait"}}, "whenFull"),
        ({"audit": {"s3": {"region": "eu-west-1"}}}, "require audit.s3.url"),
        ({"recovery": {"fromPod": "other-0"}}, "must be one of"),
        ({"recovery": {"fromPod": "a", "fromBackup": "s3://b"}}, "not both"),
        ({"recovery": {"fromPod": "keystead-0", "drill": True}}, "drill is not for"),
        ({"recovery": {"step": "recover", "until": "2026"}}, "until is not for"),
        ({"recovery": {"step": "recover", "drill": True, "replaceOriginal": True}}, "not both"),
        ({"recovery": {"replaceOriginal": True}}, "replaceOriginal is not for"),
        ({"recovery": {"choose": "h1"}}, "without recovery.step"),
        ({"recovery": {"step": "plan", "sources": ["upload", "upload"]}}, "one upload"),
        ({"podLabels": {"app.kubernetes.io/name": "a"}}, "podLabels"),
        ({"backup": {"every": "1d"}}, "every"),
        ({"tls": {"certManager": {"issuerRef": {"kind": "Issuer"}}}}, "name"),
    ],
)
def test_mistakes_are_named(values, cause):
    done = helm("template", values=values)
    assert done.returncode != 0 and cause in done.stderr.partition("Error")[2], done.stderr
