"""Runs in a pod, with unmodified boto3 that only the environment configures."""

import base64
import json
import select
import sys
import threading
import time

import boto3
from botocore.exceptions import ClientError


def encrypt():
    kms = boto3.client("kms")
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    return base64.b64encode(kms.encrypt(KeyId=key, Plaintext=b"old")["CiphertextBlob"]).decode()


def decrypt(blob):
    try:
        reply = boto3.client("kms").decrypt(CiphertextBlob=base64.b64decode(blob))
    except ClientError as error:
        print(error, file=sys.stderr)
        return error.response["Error"]["Code"]
    return reply["Plaintext"].decode()


def disable_key_of(blob):
    kms = boto3.client("kms")
    kms.disable_key(KeyId=kms.decrypt(CiphertextBlob=base64.b64decode(blob))["KeyId"])


def enable_keys():
    kms = boto3.client("kms")
    for key in kms.list_keys()["Keys"]:
        kms.enable_key(KeyId=key["KeyId"])


def create_bucket(name):
    """With Object Lock and a default retention."""
    s3, retention = boto3.client("s3"), {"Mode": "COMPLIANCE", "Days": 1}
    if name not in [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]:
        s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": retention}}
    s3.put_object_lock_configuration(Bucket=name, ObjectLockConfiguration=lock)
    s3.put_object(Bucket=name, Key="warm", Body=b"x")


def load(kind):
    """Four clients call until standard input ends. With `changes`, they also change their keys."""
    seconds, retries, failures, over = [], [], [], threading.Event()

    def call(operation, **parameters):
        began = time.monotonic()
        try:
            reply = operation(**parameters)
        finally:
            seconds.append(time.monotonic() - began)
        retries.append(reply["ResponseMetadata"]["RetryAttempts"])
        return reply

    def work(kms, key):
        while not over.wait(0.2):
            text = str(time.monotonic())
            try:
                blob = call(kms.encrypt, KeyId=key, Plaintext=text)["CiphertextBlob"]
                assert call(kms.decrypt, CiphertextBlob=blob)["Plaintext"] == text.encode()
                if kind == "changes":
                    tags = [{"TagKey": "time", "TagValue": text}]
                    call(kms.tag_resource, KeyId=key, Tags=tags)
                    assert call(kms.list_resource_tags, KeyId=key)["Tags"] == tags
            except Exception as error:  # whatever it is, the caller was not served
                failures.append(repr(error))

    clients = [boto3.client("kms") for _ in range(4)]
    keys = [kms.create_key()["KeyMetadata"]["KeyId"] for kms in clients]
    threads = [threading.Thread(target=work, args=pair) for pair in zip(clients, keys, strict=True)]
    for thread in threads:
        thread.start()
    print("started", flush=True)
    select.select([sys.stdin], [], [])
    over.set()
    for thread in threads:
        thread.join()
    slowest = round(max(seconds), 2)
    return {
        "calls": len(seconds),
        "retries": sum(retries),
        "slowest": slowest,
        "failures": failures,
    }


print(json.dumps(globals()[sys.argv[1]](*sys.argv[2:])))
