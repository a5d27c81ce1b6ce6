"""What is asked of a node, and what it answers, as archives keep both."""

import base64
import datetime
import json

import boto3
import botocore.config
import botocore.exceptions
import urllib3

# Of the request itself, or of when things were used, which goes on.
VOLATILE = ("ResponseMetadata", "RoleLastUsed")


def client(service, endpoint, region, access_key):
    """A boto3 client; the access key is by the names of a shell's variables."""
    return boto3.client(
        service,
        region_name=region,
        endpoint_url=endpoint,
        aws_access_key_id=access_key["AWS_ACCESS_KEY_ID"],
        aws_secret_access_key=access_key["AWS_SECRET_ACCESS_KEY"],
        aws_session_token=access_key.get("AWS_SESSION_TOKEN"),
        # The usual one describes the machine, and would stay in the archive's audit trail.
        config=botocore.config.Config(user_agent="archive"),
    )


def ask(asked, operation, members):
    """The answer of a client's node; of an error, its code."""
    try:
        answer = getattr(asked, operation)(**members)
    except botocore.exceptions.ClientError as error:
        return {"Error": error.response["Error"]["Code"]}
    return lasting(answer)


def lasting(answer):
    if isinstance(answer, dict):
        return {name: lasting(value) for name, value in answer.items() if name not in VOLATILE}
    return [lasting(value) for value in answer] if isinstance(answer, list) else answer


def published(endpoint, account):
    """The key set of an account."""
    return urllib3.request("GET", f"{endpoint}/{account}/.well-known/jwks.json").json()


def exports(made):
    """Credentials of IAM or STS, by the names of a shell's variables."""
    names = {
        "AccessKeyId": "AWS_ACCESS_KEY_ID",
        "SecretAccessKey": "AWS_SECRET_ACCESS_KEY",
        "SessionToken": "AWS_SESSION_TOKEN",
    }
    return {variable: made[name] for name, variable in names.items() if name in made}


def policy(effect, actions, resource=None, **more):
    statement = {"Effect": effect, "Action": actions} | more
    if resource:
        statement["Resource"] = resource
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def write(value):
    """JSON, in which bytes and times are objects with one member."""
    return json.dumps(value, indent=1, sort_keys=True, default=_encode)


def _encode(value):
    if isinstance(value, bytes):
        return {"$bytes": base64.b64encode(value).decode()}
    return {"$time": value.timestamp()}


def read(text):
    """What was written so."""
    return json.loads(text, object_hook=_decode)


def _decode(found):
    match found:
        case {"$bytes": text}:
            return base64.b64decode(text)
        case {"$time": seconds}:
            return datetime.datetime.fromtimestamp(seconds, datetime.UTC)
    return found
