"""Ceph's object gateway encrypts objects with SSE-KMS through three nodes behind HAProxy."""

import contextlib
import pathlib
import subprocess
import tempfile
import uuid

import botocore.config
import pytest
from botocore.exceptions import ClientError
from support.cluster import running
from support.node import ACCOUNT, new_client
from support.pages import blocks
from support.people import new_user
from support.policies import allow
from support.vault_api import Vault, free_port, lasting_token, migrate, openbao, serving

CONTENT = b"the content of an object" * 1000
ENCRYPTED = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "objects"}
CEPH = """[global]
fsid = {fsid}
mon host = v2:127.0.0.1:{monitor}
public addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
run dir = {folder}
log file = {folder}/$name.log
mon cluster log file = {folder}/cluster.log
crash dir = {folder}/crash
mon data = {folder}/mon
osd data = {folder}/osd
rgw data = {folder}/rgw
osd objectstore = memstore
osd pool default size = 1
osd pool default pg num = 4
osd crush chooseleaf type = 0
rgw frontends = beast endpoint=127.0.0.1:{gateway}
rgw crypt require ssl = false
"""
[RECIPE] = blocks("docs/use/transit.md", ["ini"])["Ceph"]
HAPROXY = """listen keystead
  bind 127.0.0.1:{balancer}
  option redispatch 1
  timeout connect 1s
  timeout client 60s
  timeout server 60s
"""


@contextlib.contextmanager
def ceph(cluster):
    """Runs a monitor and one OSD in memory. Gives a context manager that runs the gateway."""
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        ports = {name: free_port() for name in ("monitor", "gateway", "balancer")}
        about = ports | {"fsid": uuid.uuid4(), "folder": folder}
        members = "".join(f"  server n{it.port} {it.host}:{it.port}\n" for it in cluster.nodes)
        (folder / "haproxy.cfg").write_text(HAPROXY.format(**about) + members)
        (folder / "ceph.conf").write_text(CEPH.format(**about))
        (folder / "token").touch(0o600)
        (folder / "osd").mkdir()

        def run(command):
            subprocess.run(command.format(**about).split(), cwd=folder, check=True, timeout=120)

        def start(command, port=None):
            stack.enter_context(serving(command.split(), ports.get(port), folder))

        @contextlib.contextmanager
        def gateway(token="", address=f"https://127.0.0.1:{ports['balancer']}", settings=RECIPE):
            """Gives an S3 client."""
            recipe = settings.replace("https://keystead.example:9470", address)
            recipe = recipe.replace("/etc/ceph/keystead.token", str(folder / "token"))
            recipe = recipe.replace("/etc/keystead/ca.pem", str(cluster.bundle))
            (folder / "gateway.conf").write_text(CEPH.format(**about) + recipe)
            (folder / "token").write_text(token)
            with serving(["radosgw", "-c", "gateway.conf", "-d"], ports["gateway"], folder):
                yield s3_client(ports["gateway"])

        start("haproxy -db -f haproxy.cfg", "balancer")
        run("monmaptool --create --fsid {fsid} --addv a [v2:127.0.0.1:{monitor}] monmap")
        run("ceph-mon -c ceph.conf -i a --mkfs --monmap monmap")
        start("ceph-mon -c ceph.conf -i a -d", "monitor")
        run("ceph -c ceph.conf osd create")
        run("ceph-osd -c ceph.conf -i 0 --mkfs")
        start("ceph-osd -c ceph.conf -i 0 -d")
        user = "--uid u --display-name u --access-key a --secret s"
        run(f"radosgw-admin -c ceph.conf user create {user}")
        yield gateway


def s3_client(port):
    return new_client(
        "s3",
        endpoint_url=f"http://127.0.0.1:{port}",
        region_name="us-east-1",
        aws_access_key_id="a",
        aws_secret_access_key="s",
        config=botocore.config.Config(retries={"total_max_attempts": 1}),
    )


def test_objects_outlast_a_rotation_and_the_leader_but_not_their_key():
    with running({"transit": {"account": ACCOUNT}}) as cluster:
        node = cluster.followers[0]
        admin = Vault(
            node.endpoint, lasting_token(node, new_user(node, allow("kms:*"))), node.authority
        )
        admin.write("keys/objects")
        of_bucket = {"StringLike": {"kms:EncryptionContext:aws:s3:arn": "arn:aws:s3::*:bucket/*"}}
        user = new_user(node, allow(["kms:GenerateDataKey", "kms:Decrypt"], Condition=of_bucket))
        with ceph(cluster) as gateway, gateway(lasting_token(node, user)) as s3:
            names = []

            def write_and_read_all(name):
                s3.put_object(Bucket="bucket", Key=name, Body=CONTENT, **ENCRYPTED)
                names.append(name)
                for each in names:
                    assert s3.get_object(Bucket="bucket", Key=each)["Body"].read() == CONTENT

            s3.create_bucket(Bucket="bucket")
            write_and_read_all("first")
            assert admin.write("keys/objects/rotate")["latest_version"] == 2
            write_and_read_all("rotated")
            cluster.leader.kill()
            write_and_read_all("without the leader")
            kms = node.client()
            kms.disable_key(
                KeyId=kms.describe_key(KeyId="alias/transit/objects")["KeyMetadata"]["Arn"]
            )
            with pytest.raises(ClientError):
                s3.get_object(Bucket="bucket", Key="first")


def test_objects_that_were_written_through_openbao_are_readable_without_it(tmp_path):
    with running({"transit": {"account": ACCOUNT}}) as cluster, ceph(cluster) as gateway:
        node, names = cluster.followers[0], ["first", "rotated"]
        with openbao(tmp_path) as bao, gateway(bao.token, bao.address) as s3:
            bao.write("keys/objects")
            s3.create_bucket(Bucket="bucket")
            for name in names:
                s3.put_object(Bucket="bucket", Key=name, Body=CONTENT, **ENCRYPTED)
                bao.write("keys/objects/rotate")
            bao.write("keys/objects/config", exportable=True)
            done = migrate(bao, node.shell(), "--yes")
            assert done.returncode == 0, done.stdout + done.stderr
        user = new_user(node, allow(["kms:GenerateDataKey", "kms:Decrypt"]))
        with gateway(lasting_token(node, user)) as s3:
            s3.put_object(Bucket="bucket", Key="new", Body=CONTENT, **ENCRYPTED)
            for name in [*names, "new"]:
                assert s3.get_object(Bucket="bucket", Key=name)["Body"].read() == CONTENT
