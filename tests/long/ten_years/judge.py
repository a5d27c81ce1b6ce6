"""Remembers what clients have stored and which rights have ended. It never reads the health."""

import json
import re
import secrets
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass

from long.ten_years import clients
from long.ten_years.site import HOSTS, LAPTOP, Site
from manual.machine import eventually

# An error of another kind is an outage, and does not show that a right has ended.
REFUSALS = {
    "aws": "AccessDeniedException",
    "transit": "Forbidden",
    "kmip": "AUTHENTICATION_NOT_SUCCESSFUL",
    "tang": "Error communicating with server",
}
PROTOCOLS = tuple(REFUSALS)
RECOVERY_SECONDS = 60


class CallError(AssertionError):
    pass


@dataclass
class Stored:
    protocol: str
    secret: str
    handle: str


class Judge:
    def __init__(self, site: Site) -> None:
        self.site, self.calls = site, 0
        self.stored: list[Stored] = []
        self.revoked: list[tuple[str, Stored]] = []
        self.excluded: list[str] = []
        self.gateway: subprocess.Popen[bytes] | None = None
        site.run(LAPTOP, f"cp prod/admin/ca.pem {clients.CA}")
        variables = "KEYSTEAD_PROFILE= AWS_CONFIG_FILE=prod/admin/aws-config AWS_PROFILE=admin"
        self.prefix = f"env {variables} AWS_EC2_METADATA_DISABLED=true AWS_CA_BUNDLE={clients.CA}"
        program = f"{self.prefix} {sys.executable} -P {clients.__file__} 2>>/tmp/served"
        self.process = subprocess.Popen(
            site.laptop.command(program),
            env=site.laptop.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.restart_gateway()
        self.credentials = {one: self.call("admit", one, HOSTS[0], one) for one in PROTOCOLS}

    def restart_gateway(self) -> None:
        if self.gateway:
            self.gateway.kill()
            self.gateway.wait()
        endpoints = ",".join(f"https://{host}:9470" for host in HOSTS)
        options = f"--listen {clients.GATEWAY} --endpoint-url {endpoints}"
        self.gateway = self.site.laptop.serve(f"{self.prefix} keystead tang serve {options}")
        probe = f"curl --fail --silent {clients.GATEWAY}/readyz"
        eventually(lambda: self.site.attempt(LAPTOP, probe).returncode == 0)

    def call(self, name: str, protocol: str, host: str, *more: str) -> str:
        assert self.process.stdout
        print(json.dumps([name, protocol, host, *more]), file=self.process.stdin, flush=True)
        reply = json.loads(self.process.stdout.readline())
        self.calls += 1
        if "error" in reply:
            raise CallError(f"{name} with {protocol} failed at {host}: {reply['error']}")
        return str(reply["result"])

    def protect(self, protocol: str, host: str, credential: str) -> Stored:
        secret = secrets.token_hex(16)
        return Stored(protocol, secret, self.call("protect", protocol, host, credential, secret))

    def check(self, one: Stored, host: str, credential: str = "") -> None:
        credential = credential or self.credentials[one.protocol]
        revealed = self.call("reveal", one.protocol, host, credential, one.handle)
        assert revealed == one.secret, f"{host} returns other data for {one}"

    def store(self, host: str, protocols: Sequence[str] = PROTOCOLS) -> None:
        self.stored += [self.protect(one, host, self.credentials[one]) for one in protocols]

    def revoke(self, host: str) -> None:
        """A new client of each protocol and a new operator use their rights, and lose them."""
        for protocol in PROTOCOLS:
            name = f"leaver-{len(self.revoked)}"
            credential = self.call("admit", protocol, host, name)
            one = self.protect(protocol, host, credential)
            self.check(one, host, credential)
            self.call("revoke", protocol, host, name)
            self.revoked.append((credential, one))
        prepare = f"keystead cluster prepare {name} --kit recovery-kit.txt --operator {name}"
        self.site.run(LAPTOP, f"{prepare}\n{status_as(name, host)}")
        self.site.run(host, f"keystead operator exclude {name}")
        self.excluded.append(name)

    def check_service(
        self, hosts: Sequence[str] = HOSTS, protocols: Sequence[str] = PROTOCOLS
    ) -> None:
        """Each node must serve the newest key of each protocol, at the first attempt."""
        newest = {one.protocol: one for one in self.stored}
        for protocol in protocols:
            for host in reached_by(protocol, hosts):
                self.check(newest[protocol], host)

    def await_service(
        self, hosts: Sequence[str] = HOSTS, protocols: Sequence[str] = PROTOCOLS
    ) -> None:
        """Excuses the outage that follows an injected fault, if it ends soon."""
        deadline = time.monotonic() + RECOVERY_SECONDS
        while True:
            try:
                return self.check_service(hosts, protocols)
            except CallError:
                if time.monotonic() > deadline:
                    raise
            time.sleep(1)

    def check_history(self, hosts: Sequence[str]) -> None:
        """These nodes must have every key, and refuse every right that has ended."""
        for one in self.stored:
            for host in reached_by(one.protocol, hosts):
                self.check(one, host)
        for credential, one in self.revoked:
            for host in reached_by(one.protocol, hosts):
                try:
                    self.check(one, host, credential)
                except CallError as error:
                    if REFUSALS[one.protocol] not in str(error):
                        raise
                else:
                    raise AssertionError(f"a right has returned at {host}: {one}")
        for name in self.excluded:
            for host in hosts:
                self.site.run(LAPTOP, f"cp {clients.CA} {name}/ca.pem")
                done = self.site.attempt(LAPTOP, status_as(name, host))
                assert done.returncode and re.search("excluded|expired", done.stderr), done


def status_as(operator: str, host: str) -> str:
    return f"keystead node status --profile ./{operator} --address {host}:9473"


def reached_by(protocol: str, hosts: Sequence[str]) -> Sequence[str]:
    """The Tang gateway chooses its node itself, so one call is enough."""
    return hosts[:1] if protocol == "tang" else hosts
