"""Testcontainers module for Keystead, a key management service with the AWS KMS API."""

import json
from contextlib import closing
from http.client import HTTPConnection
from os import PathLike
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlencode, urlsplit

from testcontainers.core.container import DockerContainer
from testcontainers.core.wait_strategies import LogMessageWaitStrategy

__all__ = ["KeysteadContainer", "KeysteadError"]

_TIMEOUT_SECONDS = 60


class KeysteadError(RuntimeError):
    """The node did not start, or it refused a request of this module."""


class KeysteadContainer(DockerContainer):
    """A node that keeps its keys in memory."""

    PORT = 9470
    access_key = "test"
    secret_key = "test"

    def __init__(self, image: str = "keystead:latest") -> None:
        super().__init__(image)
        self.region = "us-east-1"
        self._seed_arguments: list[str] = []
        self.with_exposed_ports(self.PORT)
        self.waiting_for(LogMessageWaitStrategy(r"# Ready\.\n").with_poll_interval(0.1))

    def with_region(self, region: str) -> Self:
        """Serves this Region in place of us-east-1."""
        self.region = region
        return self

    def with_seed(self, file: str | PathLike[str]) -> Self:
        """Starts with the keys of a seed file: YAML if it is named .yaml or .yml, else TOML."""
        target = f"/etc/keystead/{Path(file).name}"
        self._seed_arguments = ["--seed", target]
        # The node's user does not own the copy.
        return self.with_copy_into_container(Path(file).read_bytes(), target, 0o644)

    def start(self) -> Self:
        """Starts the node and waits until it serves."""
        command = ["dev", "--ephemeral", "--allow-remote", "--listen", f"0.0.0.0:{self.PORT}"]
        self.with_command([*command, "--region", self.region, *self._seed_arguments])
        try:
            return super().start()
        except RuntimeError as error:
            if self.status != "exited":
                raise
            raise KeysteadError(f"Keystead did not start: {self.get_logs()[1].decode()}") from error

    def get_endpoint(self) -> str:
        """The URL of KMS, IAM and STS."""
        return f"http://{self.get_container_host_ip()}:{self.get_exposed_port(self.PORT)}"

    def get_client_config(self) -> dict[str, Any]:
        """The endpoint, Region and credentials as keyword arguments of `boto3.client`."""
        return {
            "endpoint_url": self.get_endpoint(),
            "region_name": self.region,
            "aws_access_key_id": self.access_key,
            "aws_secret_access_key": self.secret_key,
        }

    def reset(self) -> None:
        """Restores the state after the start: the seed's keys, no calls and no faults."""
        self._request("POST", "reset")

    def get_calls(self, operation: str | None = None) -> list[dict[str, Any]]:
        """The audit records of all calls or of one operation, oldest first."""
        query = "" if operation is None else f"?{urlencode({'operation': operation})}"
        return json.loads(self._request("GET", f"calls{query}"))["calls"]

    def clear_calls(self) -> None:
        """Empties the list of calls."""
        self._request("DELETE", "calls")

    def add_fault(
        self,
        operation: str,
        *,
        error: str | None = None,
        delay_ms: int | None = None,
        times: int | None = None,
    ) -> None:
        """Fails or delays an operation, or all with "*". Without `times` the fault stays."""
        fault = {"operation": operation, "error": error, "delay_ms": delay_ms, "times": times}
        self._request("POST", "faults", json.dumps(fault))

    def clear_faults(self) -> None:
        """Removes all faults."""
        self._request("DELETE", "faults")

    def _request(self, method: str, route: str, body: str | None = None) -> str:
        address, path = urlsplit(self.get_endpoint()).netloc, f"/_keystead/{route}"
        with closing(HTTPConnection(address, timeout=_TIMEOUT_SECONDS)) as connection:
            connection.request(method, path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read().decode()
        if response.status >= 300:
            raise KeysteadError(f"{method} {path} failed with status {response.status}: {text}")
        return text
