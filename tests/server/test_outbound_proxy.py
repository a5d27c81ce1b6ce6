"""`[outbound]`: nodes and commands reach other services through tinyproxy."""

import contextlib
import subprocess
import uuid

import pytest
from support import ports
from support.node import (
    ACCOUNT,
    ENDPOINTS,
    REGION,
    Server,
    binary,
    clean_environment,
    eventually,
    serving,
)
from support.oidc import AUDIENCE, Issuer, Site, publish

PATIENCE_SECONDS = 30
PASSWORD = "secret-of-the-proxy"
# The password with one character in percent-encoding.
ENCODED = PASSWORD.replace("-", "%2D", 1)


class Tinyproxy:
    """A proxy that wants a password."""

    def __init__(self, folder):
        [self.port], self.log = ports.take(1), folder / "tinyproxy.log"
        self.url = f"http://node:{ENCODED}@127.0.0.1:{self.port}"
        lines = [f"Port {self.port}", "Listen 127.0.0.1", f"BasicAuth node {PASSWORD}"]
        file = folder / "tinyproxy.conf"
        file.write_text("\n".join([*lines, f'LogFile "{self.log}"', "Timeout 60", ""]))
        self.log.touch()
        self.process = subprocess.Popen(["tinyproxy", "-d", "-c", file])

    def output(self):
        return self.log.read_text()

    def was_asked_for(self, site):
        return f":{site.port}" in self.output()


@pytest.fixture
def proxy(tmp_path):
    proxy = Tinyproxy(tmp_path)
    try:
        eventually(lambda: "Accepting" in proxy.output(), PATIENCE_SECONDS, proxy.output)
        yield proxy
    finally:
        proxy.process.kill()
        proxy.process.wait()


@pytest.fixture
def site(tmp_path):
    with contextlib.closing(Site(tmp_path)) as site:
        site.url = f"https://localhost:{site.port}"
        yield site


@contextlib.contextmanager
def fetching_keys(folder, site, outbound, environment=None, host="localhost"):
    """A node that fetches the keys of an issuer at the site."""
    issuer = Issuer(f"https://{host}:{site.port}")
    publish(site, issuer)
    own = {"url": issuer.url, "ca_file": str(site.authority)}
    with serving(folder, {"oidc.issuer": [own], "outbound": outbound}, environment) as node:
        node.client("iam").create_open_id_connect_provider(Url=issuer.url, ClientIDList=[AUDIENCE])
        yield node


def await_keys(node, site):
    eventually(lambda: "/keys" in site.asked, PATIENCE_SECONDS, node.output)


def test_an_issuer_behind_the_proxy(proxy, site, tmp_path):
    outbound = {"proxy": proxy.url, "no_proxy": ["host", ".example", "10.0.0.0/8"]}
    with fetching_keys(tmp_path, site, outbound) as node:
        await_keys(node, site)
        report = node.run("diagnose").stdout
    assert f"CONNECT localhost:{site.port}" in proxy.output()
    assert "outbound" in report and "of-the-proxy" not in report + node.output()


@pytest.mark.parametrize(
    ("host", "exception"), [("localhost", "*.LOCALHOST"), ("127.0.0.1", "127.0.0.0/8")]
)
def test_an_exception_is_reached_directly(proxy, site, tmp_path, host, exception):
    outbound = {"proxy": proxy.url, "no_proxy": [exception]}
    with fetching_keys(tmp_path, site, outbound, host=host) as node:
        await_keys(node, site)
    assert not proxy.was_asked_for(site)


def test_the_variables_of_other_programs_change_nothing(proxy, site, tmp_path):
    variables = dict.fromkeys(["HTTPS_PROXY", "https_proxy", "ALL_PROXY"], proxy.url)
    with fetching_keys(tmp_path, site, {}, variables | {"NO_PROXY": "", "no_proxy": ""}) as node:
        await_keys(node, site)
    assert not proxy.was_asked_for(site)


def test_a_refusal_names_the_proxy_but_no_password(proxy, site, tmp_path):
    with fetching_keys(tmp_path, site, {"proxy": proxy.url.replace("node:", "node:x")}) as node:
        named = f"outbound.proxy http://127.0.0.1:{proxy.port}"
        eventually(lambda: named in node.output(), PATIENCE_SECONDS, node.output)
    assert not site.asked and "of-the-proxy" not in node.output()


@pytest.mark.parametrize("secure", [True, False])
def test_only_https_uses_the_proxy(proxy, tmp_path, secure):
    posts = []
    with contextlib.closing(Site(tmp_path if secure else None)) as site:
        site.forms["/v1/metrics"] = lambda form: (posts.append(form) or 200, {})
        otlp = {"endpoint": f"http://localhost:{site.port}", "interval": "1s"}
        if secure:
            otlp |= {"endpoint": f"https://localhost:{site.port}", "ca_file": str(site.authority)}
        with serving(tmp_path, {"otlp": otlp, "outbound": {"proxy": proxy.url}}) as node:
            eventually(lambda: posts, PATIENCE_SECONDS, node.output)
    assert proxy.was_asked_for(site) == secure


def sdk_variables(site):
    keys = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"}
    return keys | {"SSL_CERT_FILE": str(site.authority), "NO_PROXY": "", "no_proxy": ""}


@pytest.mark.parametrize("way", ["setting", "exception", "variable"])
def test_a_seal_in_another_kms(proxy, site, tmp_path, way):
    """The AWS SDK follows HTTPS_PROXY, unless the setting replaces it."""
    site.forms["/"] = lambda _: (400, {"__type": "DisabledException", "message": "from the KMS"})
    outbound, variables = {
        "setting": ({"proxy": proxy.url}, {}),
        "exception": ({"proxy": proxy.url, "no_proxy": "localhost"}, {"HTTPS_PROXY": proxy.url}),
        "variable": ({}, {"HTTPS_PROXY": proxy.url}),
    }[way]
    seal = {"kms_key": str(uuid.uuid4()), "kms_region": REGION, "kms_endpoint": site.url}
    server = Server(tmp_path, {"seal": seal, "outbound": outbound}, sdk_variables(site) | variables)
    done = server.configure().run("cluster", "init", "--account", ACCOUNT)
    assert "from the KMS" in done.stderr
    assert proxy.was_asked_for(site) == (way != "exception")


def test_a_bucket(proxy, site, tmp_path):
    audit = {"deliver_to": "s3://b/p", "deliver_every": "1s"}
    audit |= {"s3_endpoint": site.url, "s3_region": REGION}
    variables = sdk_variables(site) | {"KEYSTEAD_LOG": "debug"}
    with serving(tmp_path, {"audit": audit, "outbound": {"proxy": proxy.url}}, variables) as node:
        node.client().create_key()
        eventually(lambda: proxy.was_asked_for(site), PATIENCE_SECONDS, node.output)
    assert "of-the-proxy" not in node.output()


def test_a_command_without_a_configuration_file(proxy, site):
    variables = {"KEYSTEAD_OUTBOUND_PROXY": proxy.url} | dict.fromkeys(ENDPOINTS, site.url)
    variables |= dict.fromkeys(["AWS_CA_BUNDLE", "SSL_CERT_FILE"], str(site.authority))
    site.forms["/"] = lambda _: (400, {"__type": "DisabledException", "message": "from the node"})
    done = subprocess.run(
        [binary(), "key", "list"],
        env=clean_environment(**(sdk_variables(site) | variables), AWS_REGION=REGION),
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert "from the node" in done.stderr and proxy.was_asked_for(site)


@pytest.mark.parametrize(
    "outbound",
    [
        {"proxy": f"me:{PASSWORD}@localhost:3128"},
        {"proxy": f"socks5://me:{PASSWORD}@localhost:1080"},
        {"proxy": f"http://me:1/{PASSWORD}@localhost:3128"},
        {"proxy": f"http://me:1#{PASSWORD}@localhost:3128"},
        {"proxy": f"http://me:1@{PASSWORD}@localhost:3128"},
        {"proxy": f"http://me:{PASSWORD}"},
        {"no_proxy": ["localhost:443"]},
        {"no_proxy": ["https://localhost"]},
        {"no_proxy": ["10.0.0.0/33"]},
    ],
)
def test_config_check_names_mistakes(outbound, tmp_path):
    done = Server(tmp_path, {"outbound": outbound}).configure().run("config", "check")
    [name] = outbound
    assert done.returncode == 1 and f"outbound.{name}" in done.stderr and "must be" in done.stderr
    assert PASSWORD not in done.stderr
