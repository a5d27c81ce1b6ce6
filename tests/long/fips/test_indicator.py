"""The indicator decides also where no table can: on the size of an OIDC issuer's key."""

import json

import pytest
from botocore.exceptions import ClientError
from cryptography.hazmat.primitives.asymmetric import rsa
from support.approval import fips_fields, records
from support.node import fips_module, serving
from support.oidc import AUDIENCE, Issuer, Key, signed

ASSUME = "AssumeRoleWithWebIdentity"


def odd_key():
    """OpenSSL generates only even sizes, so this takes its primes from two keys."""
    p, q = (rsa.generate_private_key(65537, bits).private_numbers().p for bits in (2050, 2048))
    d = pow(65537, -1, (p - 1) * (q - 1))
    public = rsa.RSAPublicNumbers(65537, p * q)
    numbers = rsa.RSAPrivateNumbers(p, q, d, d % (p - 1), d % (q - 1), pow(q, -1, p), public)
    key = Key("odd")
    key.private = numbers.private_key()
    assert key.private.key_size == 2049
    return key


def test_an_issuers_key_of_2049_bits(tmp_path):
    even, odd = Key("even"), odd_key()
    issuer, file = Issuer("https://issuer.example.com", even, odd), tmp_path / "jwks.json"
    file.write_text(issuer.jwks())
    settings = {"oidc.issuer": [{"url": issuer.url, "jwks_file": str(file)}]}
    with serving(tmp_path, settings) as server:
        iam = server.client("iam")
        made = iam.create_open_id_connect_provider(Url=issuer.url, ClientIDList=[AUDIENCE])
        principal = {"Federated": made["OpenIDConnectProviderArn"]}
        statement = {"Effect": "Allow", "Principal": principal, "Action": f"sts:{ASSUME}"}
        trust = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
        role = iam.create_role(RoleName="role", AssumeRolePolicyDocument=trust)["Role"]["Arn"]

        def assume(key):
            token = signed(key, {"alg": "RS256", "kid": key.kid}, issuer.claims())
            server.client("sts").assume_role_with_web_identity(
                RoleArn=role, RoleSessionName="session", WebIdentityToken=token
            )

        assume(even)
        assume(odd)
        assert server.stop() == 0
        server.environment["KEYSTEAD_FIPS_REFUSE_UNAPPROVED"] = "true"
        server.start()
        assume(even)
        with pytest.raises(ClientError, match=r"RSA .* is not approved") as refused:
            assume(odd)
        assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 400
    found = [fips_fields(one) for one in records(server).values() if one["eventName"] == ASSUME]
    assert found == [(fips_module(), True, []), (fips_module(), False, ["RSA"])] * 2
