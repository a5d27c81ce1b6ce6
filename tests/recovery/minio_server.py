"""A MinIO on the loopback address, with a private CA and a bucket under Object Lock."""

import contextlib
import subprocess

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from support import ports
from support.certificates import Authority
from support.node import clean_environment, eventually
from support.object_store import BUCKET, LOCK
from support.tools import tool

HOST = "127.0.0.1"


class Minio:
    def __init__(self, folder):
        self.folder = folder
        self.ca_file = folder / "ca.pem"
        self.credentials_file = folder / "credentials"
        self.process = None
        authority = Authority("store")
        self.ca_file.write_bytes(authority.pem)
        certs = folder / "certs"
        certs.mkdir()
        authority.issue(addresses=[HOST]).write(certs / "public.crt", certs / "private.key")
        self.address = f"{HOST}:{ports.take(1)[0]}"
        self.endpoint = f"https://{self.address}"

    def start(self, key):
        """Starts it with only this access key, which it also puts into the credentials file."""
        secret = f"{key}-secret"
        self.credentials_file.write_text(
            f"[default]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\n"
        )
        environment = clean_environment(
            MINIO_ROOT_USER=key, MINIO_ROOT_PASSWORD=secret, MINIO_UPDATE="off", MINIO_BROWSER="off"
        )
        command = [tool("minio"), "server", "--quiet", "--address", self.address]
        command += ["--certs-dir", self.folder / "certs", self.folder / "data"]
        log = self.folder / "minio.log"
        with log.open("a") as output:
            self.process = subprocess.Popen(command, env=environment, stdout=output, stderr=output)
        self.s3 = boto3.Session(key, secret, region_name="us-east-1").client(
            "s3",
            endpoint_url=self.endpoint,
            verify=str(self.ca_file),
            config=Config(retries={"total_max_attempts": 1}),
        )
        eventually(self.answers, 60, log.read_text)

    def answers(self):
        try:
            return self.s3.list_buckets()
        except (BotoCoreError, ClientError):
            return False

    def close(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def keys(self, prefix):
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=prefix)
        return {one["Key"] for page in pages for one in page.get("Contents", [])}


@contextlib.contextmanager
def minio(folder):
    with contextlib.closing(Minio(folder)) as store:
        store.start("first")
        store.s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
        store.s3.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration=LOCK)
        yield store
