"""Follows the recipes of docs/use/openstack.md."""

import dataclasses
import os
import pathlib
import re
import subprocess

from support.cluster import Member
from support.node import binary
from support.pages import blocks

PAGE = "docs/use/openstack.md"
TOKEN_LINE = re.compile("root_token_id = .*")


@dataclasses.dataclass
class Reader:
    node: Member
    folder: pathlib.Path

    def run(self, commands):
        """Runs commands as the account's root, and returns their output."""
        shell = self.node.shell(PATH=f"{binary().parent}:{os.environ['PATH']}")
        command = ["bash", "-euc", commands]
        done = subprocess.run(command, cwd=self.folder, env=shell, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def follow(self, heading):
        """Runs the commands of a recipe, and returns its configuration for this node."""
        self.run("\n".join(blocks(PAGE)[heading]))
        [settings] = blocks(PAGE, ["ini"])[heading]
        replacements = {
            "https://keystead.example:9470": self.node.endpoint,
            "keystead.example": "localhost",
            "port = 5696": f"port = {self.node.kmip_port}",
            "/etc/keystead/ca.pem": self.node.authority,
            "/etc/barbican/kmip": str(self.folder / "kmip-barbican"),
        }
        for placeholder, value in replacements.items():
            settings = settings.replace(placeholder, value)
        if "TOKEN" in settings:
            settings = settings.replace("TOKEN", self.run('. ./*.env; printf %s "$VAULT_TOKEN"'))
        return settings


def with_token(settings, token):
    return TOKEN_LINE.sub(f"root_token_id = {token}", settings)


def with_approle(settings, node, user):
    """Replaces the token by a new access key of the user."""
    key = node.client("iam").create_access_key(UserName=user)["AccessKey"]
    lines = f"approle_role_id = {key['AccessKeyId']}\napprole_secret_id = {key['SecretAccessKey']}"
    return TOKEN_LINE.sub(lines, settings)
