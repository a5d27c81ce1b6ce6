"""The manual's recipes: through three nodes, without the leader, and with a disabled key."""

import contextlib

import pymongo
import pytest
from protocols.kmip.kmip_site import run
from pymongo.encryption import Algorithm
from pymongo.errors import EncryptionError
from support.audit_trail import output
from support.node import REGION
from support.pages import blocks
from support.people import new_user
from support.policies import allow
from support.vault_api import free_port, serving

RECIPES = blocks("docs/use/kmip.md", ["ini", "hcl", "python"])
RANDOM = Algorithm.AEAD_AES_256_CBC_HMAC_SHA_512_Random


def recipe(title, balanced, client, **more):
    [text] = RECIPES[title]
    text = text.replace("keystead.example:5696", f"localhost:{balanced.kmip_port}")
    text = text.replace("port = 5696", f"port = {balanced.kmip_port}")
    text = text.replace("keystead.example:9470", f"localhost:{balanced.https_port}")
    text = text.replace("keystead.example", "localhost").replace(
        "/etc/keystead/ca.pem", balanced.node.authority
    )
    for placeholder, value in more.items():
        text = text.replace(placeholder, value)
    return text.replace("/etc/kmip", str(client.folder)) if client else text


@contextlib.contextmanager
def mongodb(folder):
    port = free_port()
    options = [f"--dbpath={folder}", "--bind_ip=127.0.0.1", f"--port={port}", "--nounixsocket"]
    with serving(["mongod", *options], port, folder), pymongo.MongoClient(port=port) as mongo:
        yield mongo


def test_mongodb_encrypts_fields_through_the_aws_api(balanced, tmp_path, monkeypatch):
    output(run(balanced.node, "key", "create", "--alias=mongodb"))
    key, secret = new_user(balanced.node, allow(["kms:Encrypt", "kms:Decrypt"])).access_key
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", secret)
    program = recipe("MongoDB through the AWS API", balanced, None).replace("eu-central-1", REGION)
    program = program.replace("localhost", "127.0.0.1")
    with mongodb(tmp_path) as mongo:

        def encryption():
            """A new one has no cached keys."""
            exec(program.split("master_key =")[0], names := {"mongo": mongo})
            return names["encryption"]

        exec(program, first := {"mongo": mongo})
        field = first["encryption"].encrypt("text", RANDOM, first["data_key"])
        balanced.lose_leader()
        assert encryption().decrypt(field) == "text"
        balanced.disable("alias/mongodb")
        with pytest.raises(EncryptionError, match="disabled"):
            encryption().decrypt(field)
