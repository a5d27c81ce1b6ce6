"""boto3, hvac, PyKMIP and Clevis, in a process on the laptop that has the simulated time.

Each line of input names a function of `CALLS` and its arguments, and gets one line of output.
Every call makes a new connection, so that it verifies the certificate, and is never repeated.
"""

import functools
import json
import os
import subprocess
import sys
from base64 import b64decode, b64encode
from collections.abc import Callable
from typing import Any

import boto3
import hvac
from botocore.config import Config
from kmip.core.enums import CryptographicAlgorithm
from kmip.pie.client import ProxyKmipClient
from kmip.pie.objects import SymmetricKey

CA = "/root/clients-ca.pem"
GATEWAY = "127.0.0.1:9476"
MAY_USE_KEYS = {"Effect": "Allow", "Action": "kms:*", "Resource": "*"}


@functools.cache
def aws_client(service: str, host: str, credential: str) -> Any:
    key_id, _, secret = credential.partition(":")
    return boto3.client(
        service,
        endpoint_url=f"https://{host}:9470",
        aws_access_key_id=key_id or None,
        aws_secret_access_key=secret or None,
        verify=CA,
        config=Config(retries={"total_max_attempts": 1}),
    )


def aws(service: str, host: str, credential: str = "") -> Any:
    """Without a credential, the client is the administrator's."""
    client = aws_client(service, host, credential)
    client.close()
    return client


def transit(host: str, token: str) -> Any:
    return hvac.Client(f"https://{host}:9470", token, verify=CA).secrets.transit


def kmip(host: str, folder: str) -> Any:
    files = f"{folder}/client.pem", f"{folder}/client-key.pem", CA
    return ProxyKmipClient(host, 5696, *files, config_file=os.devnull)


def output_of(*command: str, given: str = "", **variables: str) -> str:
    environment = os.environ | variables
    done = subprocess.run(command, input=given, env=environment, capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(done.stderr)
    return done.stdout


def keystead(host: str, *words: str, **variables: str) -> str:
    return output_of("keystead", *words, f"--endpoint-url=https://{host}:9470", **variables)


def admit(protocol: str, host: str, name: str) -> str:
    """Creates a client, and returns its credential."""
    if protocol == "kmip":
        keystead(host, "kmip", "enrol", name)
        return f"kmip-{name}"
    if protocol == "tang":
        return keystead(host, "tang", "enrol", name, f"--url=http://{GATEWAY}").split("'")[-2]
    iam = aws("iam", host)
    iam.create_user(UserName=name)
    policy = json.dumps({"Version": "2012-10-17", "Statement": MAY_USE_KEYS})
    iam.put_user_policy(UserName=name, PolicyName="keys", PolicyDocument=policy)
    key = iam.create_access_key(UserName=name)["AccessKey"]
    if protocol == "aws":
        return f"{key['AccessKeyId']}:{key['SecretAccessKey']}"
    own = {"AWS_ACCESS_KEY_ID": key["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": key["SecretAccessKey"]}
    return keystead(host, "token", "--lasting", **own).strip()


def revoke(protocol: str, host: str, name: str) -> None:
    if protocol == "kmip":
        keystead(host, "kmip", "remove", name, "--yes")
    elif protocol == "tang":
        keystead(host, "key", "disable", f"alias/tang/{name}")
    elif protocol == "aws":
        aws("iam", host).delete_user_policy(UserName=name, PolicyName="keys")
    else:
        [key] = aws("iam", host).list_access_keys(UserName=name)["AccessKeyMetadata"]
        aws("iam", host).delete_access_key(UserName=name, AccessKeyId=key["AccessKeyId"])


def protect(protocol: str, host: str, credential: str, secret: str) -> str:
    """Protects 32 characters, under a new key unless with Tang. Returns what `reveal` needs."""
    if protocol == "tang":
        return output_of("clevis", "encrypt", "tang", credential, given=secret, LD_PRELOAD="")
    if protocol == "kmip":
        with kmip(host, credential) as client:
            key = SymmetricKey(CryptographicAlgorithm.AES, 256, secret.encode(), name=secret[:8])
            return str(client.register(key))
    if protocol == "transit":
        name = secret[:8]
        answer = transit(host, credential).encrypt_data(name, b64encode(secret.encode()).decode())
        return f"{name} {answer['data']['ciphertext']}"
    kms = aws("kms", host, credential)
    key_id = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.enable_key_rotation(KeyId=key_id)
    return b64encode(kms.encrypt(KeyId=key_id, Plaintext=secret)["CiphertextBlob"]).decode()


def reveal(protocol: str, host: str, credential: str, handle: str) -> str:
    if protocol == "tang":
        return output_of("clevis", "decrypt", given=handle, LD_PRELOAD="")
    if protocol == "kmip":
        with kmip(host, credential) as client:
            return str(client.get(handle).value.decode())
    if protocol == "transit":
        answer = transit(host, credential).decrypt_data(*handle.split())
        return b64decode(answer["data"]["plaintext"]).decode()
    answer = aws("kms", host, credential).decrypt(CiphertextBlob=b64decode(handle))
    return str(answer["Plaintext"].decode())


CALLS: dict[str, Callable[..., str | None]] = {
    "admit": admit,
    "revoke": revoke,
    "protect": protect,
    "reveal": reveal,
}

if __name__ == "__main__":
    for line in sys.stdin:
        call, *arguments = json.loads(line)
        try:
            reply = {"result": CALLS[call](*arguments)}
        except Exception as error:
            reply = {"error": f"{type(error).__name__}: {error}"}
        print(json.dumps(reply), flush=True)
