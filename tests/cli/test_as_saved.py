"""Files and variables as people save and type them, and machines as they are set up."""

import contextlib
import os
import pathlib
import resource
import subprocess
import tempfile
import textwrap

import pytest
import urllib3
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from data import machine_secrets
from support.certificates import DAY, Authority, Issued
from support.commands import Shell
from support.node import ACCOUNT, REGION, Node, Server, binary, clean_environment, serving
from support.oidc import AUDIENCE, SUBJECT, Issuer, Key, Site
from support.policies import policy, statement, text_of

MARK = "\ufeff"
# The user and the group nobody.
SERVICE = 65534
LOOKALIKES = [
    pytest.param('{} =\u00a0"{}"', "a no-break space (U+00A0)", id="space"),
    pytest.param("{} = \u201c{}\u201d", "a curly quotation mark (U+201C)", id="quotes"),
]


@pytest.fixture
def authority():
    return Authority("servers")


def check(server, **environment):
    """`keystead config check`: what it prints, and its status."""
    done = server.run("config", "check", **environment)
    return done.stdout + done.stderr, done.returncode


def as_der(pem):
    if b"CERTIFICATE" in pem:
        return x509.load_pem_x509_certificate(pem).public_bytes(Encoding.DER)
    key = serialization.load_pem_private_key(pem, None)
    return key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())


def indented(pem):
    """Returns the text as somebody copies it out of a YAML file."""
    return textwrap.indent(pem.decode(), "    ").encode()


class TestConfiguration:
    def test_an_editor_of_windows(self, tmp_path):
        server = Server(tmp_path).initialise()
        text = server.configuration.read_text().replace("\n", "\r\n")
        server.configuration.write_text(MARK + text, newline="")
        server.start()
        assert server.stop() == 0

    def test_variables(self, tmp_path):
        server = Server(tmp_path).configure()
        text, status = check(
            server, KEYSTEAD_DATA_DIR=f'"{tmp_path}/quoted"', KEYSTEAD_NAME="", KEYSTEAD_REGOIN="x"
        )
        assert status == 0, text
        assert "KEYSTEAD_REGOIN is not a setting; did you mean KEYSTEAD_REGION?" in text
        server.environment = {"KEYSTEAD_DATA_DIR": '"~/home"', "HOME": str(tmp_path)}
        server.initialise()
        assert (tmp_path / "home").is_dir()

    def test_addresses(self, tmp_path):
        cluster = {"seeds": ["https://kms-0.example:9471", "kms-1.example"]}
        settings = {"cluster": cluster, "listen": {"peers": "0.0.0.0:9471"}}
        text, status = check(Server(tmp_path, settings).configure())
        assert status == 0, text
        for seed in cluster["seeds"]:
            assert f'"{seed}" is not HOST:PORT' in text
        assert "set cluster.advertise" in text

    def test_a_port_alone_means_all_addresses(self, tmp_path):
        with serving(tmp_path, {"listen": {"operations": ":0"}}) as server:
            assert server.logged("serving")["operations"].startswith(("0.0.0.0:", "[::]:"))

    @pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
    def test_declared_accounts_and_their_policies(self, operator, encoding):
        for file in (operator.file, operator.folder / "use-keys.json"):
            file.write_text(file.read_text(), encoding, newline="\r\n")
        assert operator.begin().list_policies(Scope="Local")["Policies"]


class TestHomeDirectory:
    def test_the_seal_file(self, tmp_path):
        settings = {"seal": {"path": "~/own.key"}}
        server = Server(tmp_path / "node", settings, {"HOME": str(tmp_path)}).initialise()
        assert (tmp_path / "own.key").stat().st_size == 32
        text, status = check(server)
        assert status == 0, text
        (tmp_path / "own.key").chmod(0o644)
        text, status = check(server)
        assert status == 1 and str(tmp_path / "own.key") in text, text

    def test_the_files_of_clients_and_issuers(self, tmp_path, authority):
        issuer = Issuer("https://localhost/by-file", Key("key", "ES256"))
        (tmp_path / "keys.json").write_text(issuer.jwks())
        (tmp_path / "ca.pem").write_bytes(authority.pem)
        authority.issue(dns=["localhost"]).write(tmp_path / "own.pem", tmp_path / "own.key")
        settings = {
            "tls": {"certificate": "~/own.pem", "key": "~/own.key"},
            "client_ca": [{"file": "~/ca.pem", "accounts": [ACCOUNT]}],
            "oidc.issuer": [{"url": issuer.url, "jwks_file": "~/keys.json"}],
        }
        server = Server(tmp_path / "node", settings, {"HOME": str(tmp_path)}).configure()
        text, status = check(server)
        assert status == 0 and "~" not in text, text

    def test_the_files_with_which_a_key_set_is_fetched(self, tmp_path):
        site = Site(tmp_path)
        url, site.token = f"https://localhost:{site.port}", "secret"
        issuer = Issuer(url, Key("key", "ES256"))
        site.pages["/keys"] = issuer.jwks()
        (tmp_path / "token").write_text(site.token)
        files = {"ca_file": f"~/{site.authority.name}", "token_file": "~/token"}
        settings = {"oidc.issuer": [{"url": url, "jwks_url": f"{url}/keys"} | files]}
        home = {"HOME": str(tmp_path)}
        with contextlib.closing(site), serving(tmp_path / "node", settings, home) as server:
            iam = server.client("iam")
            provider = iam.create_open_id_connect_provider(Url=url, ClientIDList=[AUDIENCE])
            trusted = statement(
                Principal={"Federated": provider["OpenIDConnectProviderArn"]},
                Action="sts:AssumeRoleWithWebIdentity",
                Resource=None,
                Condition={"StringEquals": {f"{issuer.name}:sub": SUBJECT}},
            )
            role = iam.create_role(RoleName="r", AssumeRolePolicyDocument=text_of(policy(trusted)))
            assert server.client("sts").assume_role_with_web_identity(
                RoleArn=role["Role"]["Arn"], RoleSessionName="own", WebIdentityToken=issuer.token()
            )["Credentials"]

    def test_the_pin_of_a_token(self, tmp_path):
        token = {"pkcs11_module": "~/module.so", "pkcs11_token": "t", "pkcs11_key": "k"}
        settings = {"seal": token | {"pkcs11_pin_file": "~/pin"}}
        server = Server(tmp_path / "node", settings, {"HOME": str(tmp_path)}).configure()
        done = server.run("cluster", "init", "--account", ACCOUNT)
        assert done.returncode == 1 and str(tmp_path / "pin") in done.stderr, done.stderr


@pytest.mark.parametrize(("line", "cause"), LOOKALIKES)
class TestCharactersFromAWebPage:
    def test_are_named_in_the_configuration(self, tmp_path, line, cause):
        server = Server(tmp_path).configure()
        first = line.format("name", "own")
        server.configuration.write_text(f"{first}\n{server.configuration.read_text()}")
        text, status = check(server)
        assert status == 1 and "line 1" in text and cause in text, text

    @pytest.mark.parametrize("option", ["--apply", "--seed-file"])
    def test_are_named_in_declared_accounts_and_seeds(self, tmp_path, line, cause, option):
        file = tmp_path / "accounts.toml"
        file.write_text(f"[[account]]\n{line.format('id', ACCOUNT)}\n")
        with pytest.raises(RuntimeError) as refusal:
            Node(["--ephemeral", option, file]).start()
        assert "line 2" in str(refusal.value) and cause in str(refusal.value)


class TestCertificates:
    def files(self, folder, issued, chain):
        certificate, key = issued.write(folder / "own.pem", folder / "own.key")
        pathlib.Path(certificate).write_bytes(chain)
        return {"tls": {"certificate": certificate, "key": key}}

    def test_two_without_a_line_break_between(self, tmp_path, authority):
        issued = authority.issue(dns=["localhost"])
        chain = issued.certificate.rstrip() + authority.pem
        assert b"----------" in chain
        server = Server(tmp_path, self.files(tmp_path, issued, chain)).initialise()
        (tmp_path / "ca.pem").write_bytes(authority.pem)
        server.authority = str(tmp_path / "ca.pem")
        server.start()
        server.client().list_keys()
        plain = urllib3.request("GET", f"http://localhost:{server.port}/", retries=False)
        assert plain.status == 400 and b"write https://" in plain.data
        assert server.stop() == 0

    def test_a_chain_with_a_gap(self, tmp_path, authority):
        issued = authority.issue(dns=["localhost"])
        other = Authority("another")
        settings = self.files(tmp_path, issued, issued.certificate + other.pem)
        text, status = check(Server(tmp_path, settings).configure())
        assert status == 0 and "an issuer is missing" in text

    def test_the_leaf_last(self, tmp_path, authority):
        issued = authority.issue(dns=["localhost"])
        settings = self.files(tmp_path, issued, authority.pem + issued.certificate)
        server = Server(tmp_path, settings).initialise()
        (tmp_path / "ca.pem").write_bytes(authority.pem)
        server.authority = str(tmp_path / "ca.pem")
        assert server.start().client().list_keys()["Keys"] == []
        assert server.stop() == 0

    @pytest.mark.parametrize("form", [as_der, indented])
    def test_another_form_serves_and_is_trusted(self, tmp_path, authority, form):
        """A command reads AWS_CA_BUNDLE, and so does a node whose seal is in another KMS."""
        pem = authority.issue(dns=["localhost"])
        issued = Issued(form(pem.certificate), form(pem.key))
        (tmp_path / "ca.pem").write_bytes(authority.pem)
        (bundle := tmp_path / "bundle").write_bytes(form(authority.pem))
        with serving(tmp_path, self.files(tmp_path, issued, issued.certificate)) as server:
            server.authority = str(tmp_path / "ca.pem")
            key = server.client().create_key()["KeyMetadata"]["KeyId"]
            listed = Shell(server, tmp_path).output("key", "list", AWS_CA_BUNDLE=str(bundle))
            assert key in listed.decode()
            seal = {"kms_key": key, "kms_region": REGION, "kms_endpoint": server.endpoint}
            variables = server.exports | {"AWS_CA_BUNDLE": str(bundle)}
            Server(tmp_path / "sealed", {"seal": seal}, variables).initialise()

    def test_prepare_turns_other_forms_into_pem(self, tmp_path, authority):
        """One run takes both forms, because its passphrase costs much time."""
        issued = authority.issue(dns=["localhost"])
        (own := tmp_path / "own").mkdir()
        (own / "ca.pem").write_bytes(as_der(authority.pem))
        (own / "tls.crt").write_bytes(indented(issued.certificate))
        (own / "tls.key").write_bytes(as_der(issued.key))
        options = f"--region={REGION}", "--machines=localhost", f"--certificates={own}"
        passphrase = "open sesame, please"
        done = subprocess.run(
            [binary(), "cluster", "prepare", tmp_path / "prod", *options],
            env=clean_environment(),
            input=f"{passphrase}\n",
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        assert authority.pem in (tmp_path / "prod/admin/ca.pem").read_bytes()
        machine = tmp_path / "prod/machines/localhost"
        key = machine_secrets.read(machine / "secrets.enc", passphrase)["tls_key"]
        assert Issued((machine / "tls.crt").read_bytes(), key.encode()) == issued

    def test_an_expired_one(self, tmp_path, authority):
        issued = authority.issue(dns=["localhost"], begins=-2 * DAY, ends=-DAY)
        server = Server(tmp_path, self.files(tmp_path, issued, issued.certificate))
        assert "the certificate expired on" in check(server.configure())[0]


class TestMachines:
    def test_a_log_that_nobody_reads(self, tmp_path):
        """A full pipe would hold up every thread that logs."""
        server = Server(tmp_path, environment={"KEYSTEAD_LOG": "trace"}).initialise()
        # Where it serves is in the log.
        server.start()
        port, operations = server.port, server.operations
        assert server.stop() == 0
        fixed = {"clients": f"127.0.0.1:{port}", "operations": operations.removeprefix("http://")}
        server.settings = {"listen": fixed}
        server.configure()
        process = subprocess.Popen(
            server.command(),
            env=clean_environment(**server.environment),
            stderr=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
        )
        try:
            retries = urllib3.Retry(connect=50, backoff_factor=0.1, backoff_max=0.2)
            urllib3.request("GET", f"{operations}/healthz", retries=retries)
            kms = server.client(retries={"total_max_attempts": 5})
            for _ in range(300):
                kms.list_keys()
            healthy = urllib3.request("GET", f"{operations}/healthz", timeout=5, retries=False)
            assert healthy.status == 200
        finally:
            process.kill()
            process.communicate()

    def test_the_usual_limit_of_open_files(self, tmp_path):
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(1024, hard), hard))
        try:
            with serving(tmp_path) as server:
                limits = pathlib.Path(f"/proc/{server.process.pid}/limits").read_text()
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
        [line] = [line for line in limits.splitlines() if line.startswith("Max open files")]
        assert line.split()[3:5] == [str(hard)] * 2

    def test_a_dump_has_none_of_its_memory(self, tmp_path):
        """Those that root makes with `gcore`, too: it goes by this filter."""
        with serving(tmp_path) as server:
            kept = pathlib.Path(f"/proc/{server.process.pid}/coredump_filter").read_text()
        assert int(kept, 16) == 0

    @pytest.mark.root
    def test_root_checks_what_the_service_reads(self):
        with service_folder() as folder:
            server = Server(folder).initialise()
            for path in [folder, *folder.rglob("*")]:
                os.chown(path, SERVICE, SERVICE)
            text, status = check(server)
            assert status == 0, text
            secret = folder / "root.key"
            secret.touch(mode=0o600)
            server.settings["tls"] = {"certificate": str(secret), "key": str(secret)}
            server.configure()
            text, status = check(server)
            assert status == 1 and "Permission denied" in text, text

    @pytest.mark.root
    def test_root_checks_before_there_is_a_data_directory(self):
        with service_folder() as folder:
            seal = folder / "seal.key"
            seal.write_bytes(os.urandom(32))
            seal.chmod(0o400)
            os.chown(seal, SERVICE, SERVICE)
            text, status = check(Server(folder).configure())
            assert status == 0, text

    @pytest.mark.root
    def test_a_volume_that_the_service_uses_by_its_group(self):
        """As Kubernetes mounts each for `fsGroup`."""
        with service_folder() as folder:
            server = Server(folder).initialise().start()
            backup = folder / "backup"
            assert server.run("backup", "create", backup).returncode == 0
            assert server.stop() == 0
            data = folder / "volume"
            data.mkdir()
            os.chown(data, 0, SERVICE)
            data.chmod(0o2770)
            backup.chmod(0o444)
            capability = "+dac_read_search"
            user = [f"--reuid={SERVICE}", f"--regid={SERVICE}", "--clear-groups"]
            own = ["setpriv", *user, "--inh-caps", capability, "--ambient-caps", capability]
            restore = [binary(), "backup", "restore", backup, "--yes"]
            done = subprocess.run(
                [*own, *restore, "--config", server.configuration],
                env=clean_environment(**server.environment, KEYSTEAD_DATA_DIR=str(data)),
                capture_output=True,
                text=True,
                check=False,
            )
            assert done.returncode == 0, done.stderr


@contextlib.contextmanager
def service_folder():
    """A folder that another user may enter."""
    with tempfile.TemporaryDirectory(prefix="keystead-") as folder:
        pathlib.Path(folder).chmod(0o755)
        yield pathlib.Path(folder)
