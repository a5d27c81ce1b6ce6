"""A prepared cluster, a real Keycloak and the team's console, set up as the manual says."""

import json
import os
import re
import subprocess
from pathlib import Path

from long.keycloak.keycloak import PASSWORD
from manual.conftest import certificate
from manual.machine import NETWORK, eventually
from manual.prepared_site import NODES, commands
from support.pages import blocks

TEAM = "docs/access/team.md"
CONSOLE = "https://keys.example"
# Keycloak and the browser run outside all machines.
OUTSIDE = f"{NETWORK}.1"
ISSUER_CA = "/etc/issuer-ca.pem"
VIEWS = {"wide": 1280, "narrow": 360}


class Team:
    """`own_commands` has all commands of Keystead that the administrator has run for the team."""

    def __init__(self, site, keycloak):
        self.site, self.keycloak, self.own_commands = site, keycloak, []
        self.issuer = f"https://{keycloak.host}/realms/staff"
        identity = site.on_laptop("keystead key describe alias/first --output json")
        self.account = re.search(r":(\d{12}):", identity)[1]
        site.replace("console", "colleague")
        self.console, self.colleague = site.machines["console"], site.machines["colleague"]
        for machine in site.machines.values():
            machine.write(ISSUER_CA, keycloak.ca.read_text())
        self.cluster_ca = site.on_laptop("cat prod/admin/ca.pem")

    def adapted(self, text):
        here = text.replace("sso.example", self.keycloak.host).replace("111122223333", self.account)
        return f"{here} --issuer-ca {ISSUER_CA}" if " --issuer " in f"{here} " else here

    def set_up(self):
        self.change_the_settings()
        [block] = blocks(TEAM)["Create the client in Keycloak"]
        subprocess.run(["sh", "-ec", block], env=os.environ | self.keycloak.variables, check=True)
        laptop = self.site.machines["laptop"]
        for block in blocks(TEAM)["Connect the provider"]:
            self.own_commands.append(self.adapted(block.replace("\\\n", "").strip()))
            print(laptop.run(self.own_commands[-1], answers=["yes"]))
        self.console.run(certificate("DNS:keys.example", ca="browsers-ca"))
        self.console.write("/root/ca.pem", self.cluster_ca)
        [serve] = commands(TEAM, "Serve the console")
        self.own_commands.append(self.adapted(serve))
        self.console.serve(self.own_commands[-1])
        eventually(lambda: "Serving the console" in self.console.read("/tmp/served"))

    def change_the_settings(self):
        [settings] = blocks(TEAM, ["toml"])["The nodes' settings"]
        settings = self.adapted(settings).replace("10.0.5.20", self.console.address)
        settings += f'[[oidc.issuer]]\nurl = "{self.issuer}"\nca_file = "{ISSUER_CA}"\n'
        for name in NODES:
            path, machine = "/etc/keystead/keystead.toml", self.site.machines[name]
            with open(machine.path(path), "a") as file:
                file.write(f"\n{settings}")
            self.site.restart(name)

    def records(self, operation):
        search = f"keystead audit search --operation {operation} --output json"
        return json.loads(self.site.on_laptop(search))["Records"]


class Visitor:
    """A person with a browser of their own."""

    def __init__(self, browser, name):
        self.name, self.context = name, browser.new_context(ignore_https_errors=True)
        self.context.set_default_timeout(60_000)
        self.page = self.context.new_page()

    def sign_in(self):
        self.page.goto(CONSOLE)
        self.click("Sign in")
        self.enter_password()

    def enter_password(self):
        self.page.fill("#username", self.name)
        self.page.fill("#password", PASSWORD)
        with self.page.expect_navigation():
            self.page.click("#kc-login")

    def click(self, name):
        link = self.page.get_by_role("link", name=name, exact=True)
        with self.page.expect_navigation():
            link.or_(self.page.get_by_role("button", name=name, exact=True)).first.click()

    @property
    def text(self):
        return " ".join(self.page.locator("main").inner_text().split())

    def look(self, name):
        """The page must fit a wide window and a narrow one."""
        folder = os.environ.get("KEYSTEAD_SCREENSHOTS")
        for view, width in VIEWS.items():
            self.page.set_viewport_size({"width": width, "height": 500})
            assert self.page.evaluate("document.documentElement.scrollWidth") <= width, name
            if folder:
                self.page.screenshot(path=Path(folder, f"{name}-{view}.png"), full_page=True)
