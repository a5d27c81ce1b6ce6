"""What the chart renders for the console of a team, and which of its values it refuses."""

import json
import shutil
import subprocess
import tomllib

import kubernetes_validate
import pytest
import trustme
import yaml
from deploy.rendering.chart import CHART, helm, render
from deploy.rendering.manifests import container_of, port_of
from support.tools import tool

NAME, FOLDER = "keystead-console", "/etc/keystead-console"
ISSUER = "https://sso.example/realms/staff"
LEAST = {
    "url": "https://keys.example",
    "tlsSecret": "keys-tls",
    "issuer": ISSUER,
    "clientId": "keystead",
    "accounts": ["011122223333"],
}
MOST = LEAST | {
    "url": "https://keys.example:8443/",
    "accounts": ["011122223333", "444455556666"],
    "clientSecret": "oidc",
    "issuerCa": trustme.CA().cert_pem.bytes().decode(),
    "scope": "openid groups",
    "publicEndpoint": "https://kms.example:9470",
    "healthAccount": "011122223333",
    "podRanges": ["10.244.0.0/16", "fd00:244::/56"],
    "trustedProxies": ["10.0.0.0/24", "10.0.1.5"],
    "replicas": 3,
    "monitor": True,
    "options": ["--public-ca=system"],
    "env": [{"name": "KEYSTEAD_OUTBOUND_PROXY", "value": "http://proxy.example:3128"}],
    "service": {"type": "LoadBalancer", "annotations": {"internal": "true"}},
}
SURROUNDINGS = {
    "networkPolicy": {"enabled": True, "clients": []},
    "monitoring": {"serviceMonitor": True},
    "serviceAccount": {"mountToken": True},
    "envFrom": [{"secretRef": {"name": "aws"}}],
}


@pytest.fixture(scope="module")
def least():
    return render(console=LEAST, **SURROUNDINGS)


@pytest.fixture(scope="module")
def most():
    return render(console=MOST, **SURROUNDINGS)


def pod(manifests, kind="Deployment", name=NAME):
    return manifests.one(kind, name)["spec"]["template"]


def members(manifests):
    return pod(manifests, "StatefulSet", "keystead")


def container(manifests):
    return container_of(pod(manifests)["spec"], "console")


def settings(manifests):
    return tomllib.loads(manifests.config_maps["keystead"]["keystead.toml"])


def files(manifests):
    """The object and the key from which each file of the console comes."""
    [volume] = pod(manifests)["spec"]["volumes"]
    sources = [it.get("secret") or it["configMap"] for it in volume["projected"]["sources"]]
    return {item["path"]: (it["name"], item["key"]) for it in sources for item in it["items"]}


def test_without_an_address_no_value_has_an_effect():
    plain = render(**SURROUNDINGS)
    assert "console" not in json.dumps(plain.objects)
    for values in None, MOST | {"url": ""}:
        assert render(console=values, **SURROUNDINGS) == plain


def test_an_upgrade_that_reuses_older_values_can_turn_it_on(tmp_path):
    """Such an upgrade has none of the defaults of `console`."""
    chart = shutil.copytree(CHART, tmp_path / "keystead")
    values = yaml.safe_load((chart / "values.yaml").read_text()) | {"console": LEAST}
    values["image"]["tag"] = "0.7.0-dev"
    (chart / "values.yaml").write_text(json.dumps(values))
    command = [tool("helm"), "template", "--namespace", "keystead", "keystead", chart]
    objects = filter(None, yaml.safe_load_all(subprocess.check_output(command)))
    assert list(objects) == render(console=LEAST).objects


def test_kubernetes_would_take_it(least, most):
    for each in least.objects + most.objects:
        if not each["kind"].endswith("Monitor"):
            kubernetes_validate.validate(each, "1.37", strict=True)


def test_the_values_become_options(least, most):
    assert len(container(least)["args"]) == 7
    assert container(most)["args"] == [
        "--account=011122223333,444455556666",
        "--client-id=keystead",
        f"--client-secret-file={FOLDER}/client-secret",
        "--endpoint-url=https://keystead.keystead.svc:9470",
        f"--issuer={ISSUER}",
        f"--issuer-ca={FOLDER}/issuer-ca.pem",
        "--public-endpoint-url=https://kms.example:9470",
        "--scope=openid groups",
        f"--tls-certificate={FOLDER}/tls.crt",
        f"--tls-key={FOLDER}/tls.key",
        "--trusted-proxy=10.0.0.0/24,10.0.1.5",
        "--url=https://keys.example:8443/",
        "--public-ca=system",
    ]
    assert container(most)["env"][1:] == MOST["env"]
    assert [it.one("Deployment", NAME)["spec"]["replicas"] for it in (least, most)] == [2, 3]


def test_it_has_nothing_of_the_members_but_their_ca(least, most):
    spec = pod(most)["spec"]
    assert "serviceAccountName" not in spec and spec["automountServiceAccountToken"] is False
    assert "envFrom" not in container(most)
    assert files(least) == {
        "tls.crt": ("keys-tls", "tls.crt"),
        "tls.key": ("keys-tls", "tls.key"),
        "ca.pem": ("keystead-tls", "ca.crt"),
    }
    assert files(most) == files(least) | {
        "client-secret": ("oidc", "client-secret"),
        "issuer-ca.pem": ("keystead", "issuer-ca.pem"),
    }


def test_only_its_service_leads_to_it_and_it_reaches_only_the_port_for_clients(least, most):
    def selects(selector):
        return selector.items() <= pod(most)["metadata"]["labels"].items()

    services = [it for it in most.objects if it["kind"] == "Service"]
    [service] = [it for it in services if selects(it["spec"]["selector"])]
    assert service["metadata"]["annotations"] == {"internal": "true"}
    assert service["spec"]["externalTrafficPolicy"] == "Local"
    [port] = service["spec"]["ports"]
    assert (port["port"], port_of(container(most), port["targetPort"])) == (8443, 9478)
    assert least.one("Service", NAME)["spec"]["ports"][0]["port"] == 443
    open_to_it = [
        rule["ports"]
        for rule in most.one("NetworkPolicy", "keystead")["spec"]["ingress"]
        for peer in rule["from"]
        if peer["podSelector"] and selects(peer["podSelector"]["matchLabels"])
    ]
    assert open_to_it == [[{"port": 9470}]]


def test_metrics_are_optional_and_readiness_never_depends_on_the_cluster(least, most):
    own_port = {"path": "/healthz", "port": "https", "scheme": "HTTPS"}
    assert [container(it)["readinessProbe"]["httpGet"] for it in (least, most)] == [own_port] * 2
    assert "PodMonitor" not in {it["kind"] for it in least.objects}
    [scraped] = most.one("PodMonitor", NAME)["spec"]["podMetricsEndpoints"]
    port = port_of(container(most), scraped["port"])
    assert f'KEYSTEAD_OPERATIONS_LISTEN="$address:{port}"' in container(most)["command"][2]


def test_the_members_change_only_for_their_own_values(least, most):
    assert members(least) == members(render(**SURROUNDINGS))
    assert settings(most) == settings(least) | {
        "health": {"account": "011122223333"},
        "proxies": {"trusted": MOST["podRanges"], "forwarded": True},
        "oidc": {"issuer": [{"url": ISSUER, "ca_file": "/etc/keystead/issuer-ca.pem"}]},
    }
    assert most.config_maps["keystead"]["issuer-ca.pem"] == MOST["issuerCa"]


def test_another_ca_of_the_provider_restarts_both(most):
    renewed = MOST | {"issuerCa": trustme.CA().cert_pem.bytes().decode()}
    after = render(console=renewed, **SURROUNDINGS)
    assert pod(after) != pod(most) and members(after) != members(most)


def test_an_issuer_in_extra_config_is_not_repeated():
    def issuers(url):
        entry = f'[[oidc.issuer]]\nurl = "{url}"\njwks_file = "/keys"\n'
        found = settings(render(console=MOST, extraConfig=entry))["oidc"]["issuer"]
        return [(it["url"], "jwks_file" in it) for it in found]

    assert issuers(ISSUER) == [(ISSUER, True)]
    assert issuers(f"{ISSUER}-2") == [(ISSUER, False), (f"{ISSUER}-2", True)]


@pytest.mark.parametrize(
    ("console", "extra_config", "cause"),
    [
        ({"issuer": ""}, "", "console.url requires console.issuer"),
        ({"clientId": ""}, "", "console.url requires console.clientId"),
        ({"accounts": []}, "", "console.url requires console.accounts"),
        ({"tlsSecret": ""}, "", "console.url requires console.tlsSecret"),
        ({"tlsSecret": "keystead-tls"}, "", "a certificate of its own"),
        ({"url": "https://example.com/keys"}, "", "url"),
        ({"accounts": [111122223333]}, "", "accounts"),
        ({"issuerCa": "ca.pem"}, "", "issuerCa"),
        ({}, "[health]\n", "extraConfig has [health]"),
        ({}, "[otlp]\n [proxies]\n", "extraConfig has [proxies]"),
    ],
)
def test_mistakes_are_named(console, extra_config, cause):
    done = helm("template", values={"console": MOST | console, "extraConfig": extra_config})
    assert done.returncode != 0 and cause in done.stderr.partition("Error")[2], done.stderr
