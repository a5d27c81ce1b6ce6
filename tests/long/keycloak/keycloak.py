"""A real Keycloak on this machine, and a person who signs in at it."""

import contextlib
import html
import json
import os
import re
import signal
import ssl
import subprocess
import time
import urllib.parse
import urllib.request

from support import ports
from support.oidc import certified

PASSWORD = "only-for-this-test"
GROUPS_OF = {
    "ada": ["/guests", "/officers", "/auditors"],
    "dev": ["/developers"],
    "eve": ["/guests/officers"],
    "bob": [],
}
REALM = {
    "realm": "staff",
    "enabled": True,
    "oauth2DevicePollingInterval": 1,
    "groups": [
        *({"name": name} for name in ("officers", "developers", "auditors")),
        {"name": "guests", "subGroups": [{"name": "officers"}]},
    ],
    "users": [
        {
            "username": name,
            "enabled": True,
            "firstName": name,
            "lastName": "Example",
            "email": f"{name}@example.com",
            "groups": groups,
            # An import does not give the default roles, of which offline_access is one.
            "realmRoles": ["default-roles-staff"],
            "credentials": [{"type": "password", "value": PASSWORD}],
        }
        for name, groups in GROUPS_OF.items()
    ],
}


class Keycloak:
    def __init__(self, folder, address="127.0.0.1"):
        self.folder, self.ca = folder, folder / "ca.pem"
        self.port, self.admin_port = ports.take(2)
        self.address, self.host = address, f"{address}:{self.port}"
        self.variables = {
            "PATH": f"{folder}/bin:{os.environ['PATH']}",
            # kcadm.sh keeps its token in the home folder.
            "KC_OPTS": f"-Duser.home={folder}",
        }

    @contextlib.contextmanager
    def running(self):
        archive, log = os.environ["KEYSTEAD_KEYCLOAK"], self.folder / "log"
        subprocess.run(["tar", "-xf", archive, "--strip-components=1"], cwd=self.folder, check=True)
        certified(self.folder, self.ca, self.address)
        (self.folder / "data/import").mkdir(parents=True)
        (self.folder / "data/import/staff-realm.json").write_text(json.dumps(REALM))
        options = {
            "http-host": self.address,
            "http-port": self.admin_port,
            "https-port": self.port,
            "https-certificate-file": self.ca,
            "https-certificate-key-file": self.folder / "issuer-key.pem",
            "bootstrap-admin-username": "admin",
            "bootstrap-admin-password": PASSWORD,
        }
        command = [self.folder / "bin/kc.sh", "start-dev", "--import-realm"]
        command += [f"--{name}={value}" for name, value in options.items()]
        with log.open("w") as output:
            process = subprocess.Popen(command, stdout=output, stderr=output, process_group=0)
        try:
            end = time.monotonic() + 300
            while "Listening on" not in log.read_text() or not self.sign_in_administrator():
                assert process.poll() is None and time.monotonic() < end, log.read_text()
                time.sleep(1)
            yield self
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def sign_in_administrator(self):
        command = ["kcadm.sh", "config", "credentials", "--realm=master", "--user=admin"]
        command += [f"--server=http://{self.address}:{self.admin_port}", f"--password={PASSWORD}"]
        return subprocess.run(command, env=os.environ | self.variables, check=False).returncode == 0

    def approve(self, url, person):
        """Fills in the forms of the sign-in and of the consent, as a browser would."""
        browser = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca)),
            urllib.request.HTTPCookieProcessor(),
        )
        page = browser.open(url, timeout=60).read().decode()
        for typed in {"username": person, "password": PASSWORD}, {"accept": "Yes"}:
            action = html.unescape(re.search(r'<form[^>]* action="([^"]+)"', page)[1])
            hidden = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page))
            form = urllib.parse.urlencode(hidden | typed).encode()
            page = browser.open(urllib.parse.urljoin(url, action), form, timeout=60).read().decode()
        assert "Device Login Successful" in page
