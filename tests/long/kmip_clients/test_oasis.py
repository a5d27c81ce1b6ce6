"""The test cases of OASIS, read from the path in KEYSTEAD_KMIP_CASES, and PyKMIP's own tests."""

import collections
import os
import pathlib
import re
import subprocess
import sys
import tarfile
import time
import xml.etree.ElementTree as ET

import pytest
from kmip.core import enums
from long.kmip_clients.oasis import Case
from protocols.kmip.ttlv import Connection, identifier, item
from support.audit_trail import development_node
from support.node import clean_environment

CASE_COUNT = 410
SERVED = [
    "DiscoverVersions",
    "Query",
    "Create",
    "CreateKeyPair",
    "Register",
    "ReKey",
    "Locate",
    "Get",
    "GetAttributes",
    "GetAttributeList",
    "AddAttribute",
    "ModifyAttribute",
    "DeleteAttribute",
    "Activate",
    "Revoke",
    "Destroy",
    "Encrypt",
    "Decrypt",
]
# A request with one of these needs something that the page of differences names.
NOT_SERVED = {
    "templates": './/ObjectType[@value="Template"]',
    "the template of an earlier case": './/AttributeValue[@value="Template"]',
    "PKCS #12": './/KeyFormatType[@value="PKCS_12"]',
    "PGP keys": './/ObjectType[@value="PGPKey"]',
    "rights by user name": ".//Authentication",
    "undo": './/BatchErrorContinuationOption[@value="Undo"]',
    "Fresh and Object Group Member": ".//ObjectGroupMember",
    "usage limits": './/AttributeName[@value="Usage Limits"]',
    "objects without a key value": ".//KeyValueLocationValue",
    "data in parts": ".//CorrelationValue",
}
# No server can pass these files of the module.
FAULTY = {
    "TC_92_10_": "the response has the year 2070 for a date that the request has set to 2010",
    "TC_94_10_": "the response has the year 2020 for dates that the request has set to 2070",
    "TC_142_": "the wrapped bytes are those of TC_141, without the encoding and the attribute",
    "TC_ECC_2_12_": "Get gives a key in the format of SEC 1, and calls it PKCS #8",
    "TC-SK-CREATE-ENCRYPT-": "it encrypts with a Pre-Active key, and without a mode",
}
# The tests of PyKMIP that fail, and what they need. Three names occur in both of its files.
FAILING = {
    "test_split_key_register_get_destroy": "split keys",
    "test_create_getattributes_locate_destroy": "IDEA",
    "test_modify_delete_attribute": "IDEA, or an Attribute Index of 0, which OASIS leaves out",
    "test_symmetric_key_create_getattributes_locate_destroy": "two keys with one name",
    "test_create_key_pair_sign_signature_verify": "Sign",
    "test_derive_key_using_encryption": "Derive Key",
    "test_derive_key_using_hmac": "Derive Key",
    "test_derive_key_using_nist_800_108c": "Derive Key",
    "test_derive_key_using_pbkdf2": "Derive Key",
}
COMPROMISE = item("REVOCATION_REASON_CODE", enums.RevocationReasonCode.KEY_COMPROMISE)
PYKMIP_SETTINGS = """[client]
host=localhost
port={port}
certfile={KMIP_CERT}
keyfile={KMIP_KEY}
ca_certs={KMIP_CA}
"""


@pytest.fixture
def node():
    with development_node("--ephemeral", "--kmip-listen=127.0.0.1:0") as node:
        node.kmip_port = int(node.exports["KMIP_ENDPOINT"].rpartition(":")[2])
        yield node


def values(element, path):
    return {one.get("value") for one in element.iterfind(path)}


def what_is_not_served(root):
    requests = ET.Element("all")
    requests.extend(root.findall("RequestMessage"))
    operations = values(requests, ".//BatchItem/Operation")
    if operations - set(SERVED):
        return "other operations"
    for what, path in NOT_SERVED.items():
        if requests.find(path) is not None:
            return what
    for request in requests.iterfind(".//BatchItem"):
        [operation], given = values(request, "Operation"), values(request, ".//AttributeValue")
        if operation == "Create" and "AES" not in given:
            return "other algorithms"
        if operation == "CreateKeyPair" and not {"RSA", "2048"} <= given:
            return "other algorithms"
    if any(name.endswith("Certificate Identifier") for name in values(root, ".//AttributeName")):
        return "attributes from within a certificate"
    is_rsa = "RSA" in values(requests, ".//CryptographicAlgorithm")
    if operations & {"Encrypt", "Decrypt"} and (
        is_rsa or values(requests, ".//BlockCipherMode") - {"CBC", "GCM"}
    ):
        return "other algorithms"
    return None


def run_case(wire, file, root):
    if "TC_92" not in file.name:
        return Case(root).run(wire, lambda _: None)
    # The case waits for a Deactivation Date that is two minutes away.
    for date in root.iterfind('.//*[@value="$NOW+120"]'):
        date.set("value", "$NOW+4")
    return Case(root).run(wire, lambda step: time.sleep(5 * (step == 3)))


@pytest.fixture
def cases():
    """The path and the XML of each case, from a folder or a tar archive."""
    if not (given := os.environ.get("KEYSTEAD_KMIP_CASES")):
        pytest.skip(f"the {CASE_COUNT} test cases of OASIS, because KEYSTEAD_KMIP_CASES is not set")
    path, found = pathlib.Path(given), {}
    assert path.exists(), f"KEYSTEAD_KMIP_CASES names {path}, which does not exist"
    archives = [path]
    if path.is_dir():
        found = {file: file.read_bytes() for file in path.rglob("*.xml")}
        archives = [] if found else path.glob("*.tar*")
    for packed in archives:
        with tarfile.open(packed) as archive:
            for member in archive:
                if member.name.endswith(".xml"):
                    found[pathlib.Path(member.name)] = archive.extractfile(member).read()
    assert len(found) == CASE_COUNT, f"KEYSTEAD_KMIP_CASES names {path}, with {len(found)} cases"
    return sorted(found.items())


def test_every_case_of_oasis_that_needs_only_what_is_served_passes(cases, node):
    counts, failures = collections.defaultdict(collections.Counter), {}
    tls = [node.exports[name] for name in ("KMIP_CERT", "KMIP_KEY", "KMIP_CA")]
    for file, xml in cases:
        root, profile = (
            ET.fromstring(xml),
            re.match("CS.[A-Z]+|[A-Z]+", file.name)[0].replace("_", "-"),
        )
        result = "faulty" if file.name.startswith(tuple(FAULTY)) else what_is_not_served(root)
        if file.name.startswith("TC_141_12_"):
            result = "a Key Value that PyKMIP cannot read"
        if not result:
            with Connection(node.kmip_port, *tls) as wire:
                try:
                    run_case(wire, file, root)
                    result = "passed"
                except AssertionError as error:
                    result, failures[file.name] = "FAILED", str(error)[:600]
                # The third case of these profiles reads what the second has stored.
                for uid in [] if re.match("(SASED|TL).M.2", file.name) else wire.locate():
                    wire.call("REVOKE", identifier(uid), item("REVOCATION_REASON", [COMPROMISE]))
                    wire.call("DESTROY", identifier(uid))
        counts[profile][result] += 1
    for profile, results in sorted(counts.items()):
        print(profile, dict(results))
    print("all", dict(sum(counts.values(), collections.Counter())))
    assert not failures, "\n".join(map(str, failures.items()))


def test_the_integration_tests_of_pykmip_fail_only_for_what_is_not_served(node, tmp_path):
    (tmp_path / ".pykmip").mkdir()
    (tmp_path / ".pykmip/pykmip.conf").write_text(
        PYKMIP_SETTINGS.format(port=node.kmip_port, **node.exports)
    )
    folder = pathlib.Path(os.environ["PYKMIP_SOURCE"]) / "kmip/tests/integration"
    files = [f"services/test_{name}.py" for name in ("integration", "proxykmipclient")]
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "-rf",
        "--tb=line",
        "-p",
        "no:cacheprovider",
        "--config",
        "client",
    ]
    environment = clean_environment(HOME=str(tmp_path), COLUMNS="300")
    report = subprocess.run(
        [*command, *files], cwd=folder, env=environment, capture_output=True, text=True
    ).stdout
    print(report.splitlines()[-1])
    failed = re.findall(r"^FAILED \S+::(\w+)", report, re.MULTILINE)
    assert set(failed) == set(FAILING), report
