"""A search in files finds the key of an alias in the records, or says that it cannot."""

import json

from audit.coverage_runs import trail_of
from support.audit_trail import in_file, keystead, parse_lines, request_id, request_ids

ALIAS = "alias/in-files"


def test_an_alias_in_files_stands_for_its_last_key(cluster, tmp_path):
    node = cluster.nodes[0]
    kms = node.client()
    for point_alias in kms.create_alias, kms.update_alias:
        key = kms.create_key()["KeyMetadata"]["Arn"]
        point_alias(AliasName=ALIAS, TargetKeyId=key)
        blob = kms.encrypt(KeyId=ALIAS, Plaintext=b"x")["CiphertextBlob"]
        last_decrypt = request_id(kms.decrypt(CiphertextBlob=blob))

    def export(alias, *source):
        done = keystead("audit", "export", "--key", alias, "--operation", "Decrypt", *source)
        assert done.returncode == 0, done.stderr
        return request_ids(parse_lines(done.stdout)), "are left out" in done.stderr

    def file_with(*operations):
        file = tmp_path / "part.json"
        records = [one for one in in_file(node) if one["eventName"] in operations]
        file.write_text("".join(json.dumps(one) + "\n" for one in records))
        return "--file", file

    found = [last_decrypt], False
    for alias in ALIAS, key.partition("key/")[0] + ALIAS:
        assert export(alias, "--directory", trail_of(node)) == found
        assert export(alias, *file_with("CreateAlias", "UpdateAlias", "Decrypt")) == found
        assert export(alias, *file_with("CreateAlias", "Encrypt", "Decrypt")) == found
        assert export(alias, *file_with("Decrypt")) == ([], True)

    # The record of this call has two keys, and the first is not that of the alias.
    other = kms.create_key()["KeyMetadata"]["Arn"]
    blob = kms.encrypt(KeyId=other, Plaintext=b"x")["CiphertextBlob"]
    kms.re_encrypt(CiphertextBlob=blob, DestinationKeyId=ALIAS)
    assert export(ALIAS, *file_with("UpdateAlias", "ReEncrypt", "Decrypt")) == found
