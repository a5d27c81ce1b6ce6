"""Pods behind a Service, with an account."""

import contextlib
from dataclasses import dataclass

import trustme
from kubelet import StatefulSet
from node import eventually
from region import client, create_account, join_secret, members, seal_key
from service import Service

PATIENCE_SECONDS = 60
CLIENTS = "clients"


@dataclass
class Deployment:
    """The pods, the address of the Service in front of them, and who may call them."""

    pods: StatefulSet
    authority: str
    credentials: tuple = None
    address: str = ""

    def run_in(self, name):
        return self.pods.pods[name].run

    def members(self, name=None):
        """The members, as the pod of this name sees them."""
        return members(self.run_in(name or self.pods.names[0]))

    def leader(self):
        """The name of the pod that leads."""
        found = []

        def is_led():
            found[:] = [each.name for each in self.members().values() if each.role == "leader"]
            return len(found) == 1

        eventually(is_led, PATIENCE_SECONDS, lambda: f"leaders: {found}")
        return found[0]

    def follower(self):
        """The name of a pod that follows."""
        leader = self.leader()
        return next(name for name in self.pods.names if name != leader)

    def client_of(self, name):
        """A client that calls this pod and does not retry."""
        pod = self.pods.pods[name]
        endpoint = f"https://{pod.address}:{pod.port(CLIENTS)}"
        retries = {"total_max_attempts": 1}
        return client(endpoint, self.credentials, self.authority, retries=retries)

    def client(self):
        """A client that calls the Service, with boto3's default retries."""
        return client(self.endpoint, self.credentials, self.authority)

    @property
    def endpoint(self):
        [port] = self.pods.manifests.one("Service", "keystead")["spec"]["ports"]
        return f"https://{self.address}:{port['port']}"

    def await_voters(self):
        """Waits until all pods, and nobody else, are voters."""
        seen = {}

        def are_voters():
            seen.clear()
            seen.update(self.members())
            return set(seen) == set(self.pods.names) and all(
                member.is_voter for member in seen.values()
            )

        eventually(are_voters, PATIENCE_SECONDS, lambda: f"members: {seen}")
        return seen


def tls_secret(names, folder):
    """A certificate for these names, as in a Secret, and the file of who signed it."""
    authority = trustme.CA()
    issued = authority.issue_cert(*names)
    bundle = folder / "ca.pem"
    authority.cert_pem.write_to_path(bundle)
    chain = b"".join(part.bytes() for part in issued.cert_chain_pems)
    return {"tls.crt": chain, "tls.key": issued.private_key_pem.bytes()}, str(bundle)


@contextlib.contextmanager
def deployed(folder, programs, manifests=None, more_secrets=None):
    """Starts them for the first time, with the Secrets that people make before."""
    secrets = {
        "keystead-seal": {"seal.key": seal_key()},
        "keystead-join": {"join.secret": join_secret()},
    } | (more_secrets or {})
    pods = StatefulSet(folder, programs, secrets, manifests)
    address = pods.addresses.take()
    names = [address, *pods.address_of.values()]
    secrets["keystead-tls"], authority = tls_secret(names, folder)
    [port] = pods.manifests.one("Service", "keystead")["spec"]["ports"]
    try:
        pods.start()
        deployment = Deployment(pods, authority, address=address)
        deployment.credentials = create_account(deployment.run_in(pods.names[0]))
        with Service(address, port["port"], lambda: pods.endpoints(port["targetPort"])):
            yield deployment
    finally:
        for pod in pods.pods.values():
            pod.vanish()
