"""A denied Decrypt without KeyId names the caller's policy, and reveals nothing about the key."""

import uuid

from support.expect import ABSENT_ID, OR_ELSEWHERE, denied, key_arn, refused
from support.people import new_user


def test_own_foreign_and_absent_keys_have_one_text(node, kms, other_account):
    user, blobs = new_user(node), {}
    for client in kms, other_account:
        key = client.create_key()["KeyMetadata"]["KeyId"]
        blobs[key] = client.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
    blobs[ABSENT_ID] = blobs[key].replace(uuid.UUID(key).bytes, uuid.UUID(ABSENT_ID).bytes)
    for key, blob in blobs.items():
        said = denied(user.arn, "kms:Decrypt", key_arn(key)) + OR_ELSEWHERE
        with refused("AccessDeniedException", said):
            user.client().decrypt(CiphertextBlob=blob)
