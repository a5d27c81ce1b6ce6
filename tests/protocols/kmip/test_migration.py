"""`keystead migrate` takes the objects of PyKMIP's server."""

import pytest
from kmip.core import enums
from kmip.pie import objects
from protocols.kmip.kmip_site import pykmip_server, run
from protocols.kmip.ttlv import Refusal, identifier, name

AES = enums.CryptographicAlgorithm.AES


def test_a_client_finds_its_objects_under_their_old_identifiers(
    cluster, node, client, wire, tmp_path
):
    with pykmip_server(cluster, client, tmp_path) as port, client.pykmip(port) as old:
        active, destroyed = old.create(AES, 256, name="disk"), old.create(AES, 128)
        old.activate(active)
        old.destroy(destroyed)
        password = old.register(objects.SecretData(b"password", enums.SecretDataType.PASSWORD))
        opaque = old.register(objects.OpaqueObject(b"opaque", enums.OpaqueDataType.NONE))
        signing = [enums.CryptographicUsageMask.SIGN]
        pair = old.create_key_pair(
            enums.CryptographicAlgorithm.RSA,
            2048,
            public_usage_mask=signing,
            private_usage_mask=signing,
        )
        values = {uid: old.get(uid).value for uid in (active, password, opaque, *pair)}
        certificate, key, authority = client.files
        command = ["migrate", f"--from-kmip=localhost:{port}", f"--to-key={client.alias}"]
        command += [
            f"--kmip-certificate={certificate}",
            f"--kmip-key={key}",
            f"--kmip-ca={authority}",
        ]

        plan = run(node, *command, "--plan")
        assert plan.returncode == 0 and "disk" in plan.stdout and wire.locate() == [], plan.stderr
        for word in "copied", "exists":
            moved = run(node, *command, "--yes")
            assert moved.returncode == 0 and moved.stdout.count(f"{word}  ") == 5, moved
        # A repeated move must not bring back what a client has destroyed since.
        wire.call("DESTROY", identifier(password))
        assert "destroyed here" in run(node, *command, "--yes").stdout
        del values[password]

    with client.pykmip(node.kmip_port) as new:
        assert {uid: new.get(uid).value for uid in new.locate()} == values
    assert wire.locate(name("disk")) == [active]
    with pytest.raises(Refusal, match="must be revoked first"):
        wire.call("DESTROY", identifier(active))
