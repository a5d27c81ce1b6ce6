"""IAM and STS asked by GET, signed in the URL, and answered in JSON: what `aws eks get-token` and
those who verify its tokens rest on."""

import base64
import datetime
import json
import urllib.parse

import botocore.awsrequest
import botocore.session
import pytest
from botocore.auth import SigV4Auth, SigV4QueryAuth
from botocore.signers import RequestSigner
from support.node import ACCOUNT, REGION
from support.people import new_user, unique_name
from support.policies import allow

WHO = {"Action": "GetCallerIdentity", "Version": "2011-06-15"}
JSON = {"Accept": "application/json"}


@pytest.fixture(scope="module")
def user(node):
    return new_user(node, allow("iam:ListUsers"))


def credentials(user):
    return botocore.credentials.Credentials(*user.access_key)


def get(node, url, **headers):
    """The status and the text of a reply."""
    request = botocore.awsrequest.AWSRequest("GET", url, headers=headers)
    reply = node.send(request.prepare())
    return reply.status, reply.text


def presigned(node, user, parameters, seconds=60, service="sts", **headers):
    """A URL that is signed, as botocore signs it."""
    url = f"{node.endpoint}/?{urllib.parse.urlencode(parameters)}"
    request = botocore.awsrequest.AWSRequest("GET", url, headers=headers)
    SigV4QueryAuth(credentials(user), service, REGION, expires=seconds).add_auth(request)
    return request.prepare().url


def test_a_token_for_kubernetes(node, user):
    """As the `aws` command makes it, and as a cluster's authenticator has it verified."""
    session = botocore.session.get_session()
    signer = RequestSigner(
        session.get_service_model("sts").service_id,
        REGION,
        "sts",
        "v4",
        credentials(user),
        session.get_component("event_emitter"),
    )
    request = {
        "method": "GET",
        "url": f"{node.endpoint}/?Action=GetCallerIdentity&Version=2011-06-15",
        "body": {},
        "headers": {"x-k8s-aws-id": "cluster"},
        "context": {},
    }
    url = signer.generate_presigned_url(
        request, region_name=REGION, expires_in=60, operation_name=""
    )
    token = base64.urlsafe_b64encode(url.encode()).decode()

    url = base64.urlsafe_b64decode(token).decode()
    status, text = get(node, url, **JSON, **request["headers"])
    assert status == 200, text
    result = json.loads(text)["GetCallerIdentityResponse"]["GetCallerIdentityResult"]
    assert result == {"UserId": user.unique_id, "Account": ACCOUNT, "Arn": user.arn}
    # The header belongs to the signature: the token is for this cluster alone.
    _, text = get(node, url, **JSON, **{"x-k8s-aws-id": "other"})
    assert json.loads(text)["Error"]["Code"] == "SignatureDoesNotMatch"


def test_a_signature_lasts_as_long_as_it_says(node, user, monkeypatch):
    """That of GetCallerIdentity lasts a quarter of an hour, whatever it says."""
    past = datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=5, seconds=30)
    monkeypatch.setattr("botocore.auth.get_current_datetime", lambda **_: past)
    assert get(node, presigned(node, user, WHO))[0] == 200
    users = {"Action": "ListUsers", "Version": "2010-05-08"}
    status, text = get(node, presigned(node, user, users, service="iam"))
    assert (status, "Signature expired" in text) == (403, True)
    assert get(node, presigned(node, user, users, 600, "iam"))[0] == 200


def test_a_retry_that_is_signed_again_takes_effect_once(node):
    admin = new_user(node, allow("iam:CreateAccessKey"))
    iam, names = node.client("iam"), [unique_name(), unique_name()]
    headers = {"amz-sdk-invocation-id": unique_name()}

    def create(name, seconds):
        parameters = {"Action": "CreateAccessKey", "Version": "2010-05-08", "UserName": name}
        url = presigned(node, admin, parameters, seconds, "iam", **headers)
        status, text = get(node, url, **JSON, **headers)
        assert status == 200, text
        return json.loads(text)["CreateAccessKeyResponse"]["CreateAccessKeyResult"]["AccessKey"]

    # With other parameters, the same invocation id is another request.
    for name in names:
        iam.create_user(UserName=name)
        assert create(name, 60) == create(name, 61)
        assert len(iam.list_access_keys(UserName=name)["AccessKeyMetadata"]) == 1


def test_get_with_a_signature_in_its_header(node, user):
    new_user(node)  # For a second page.
    url = f"{node.endpoint}/?Action=ListUsers&Version=2010-05-08&PathPrefix=%2F&MaxItems=1"
    request = botocore.awsrequest.AWSRequest("GET", url, headers=JSON)
    SigV4Auth(credentials(user), "iam", REGION).add_auth(request)
    reply = node.send(request.prepare()).body
    listed = reply["ListUsersResponse"]["ListUsersResult"]
    assert (len(listed["Users"]), listed["IsTruncated"]) == (1, True)


def test_what_is_changed_in_the_url_is_refused(node, user):
    url = presigned(node, user, WHO)
    for changed in (url.replace("Version=", "X=1&Version="), url.replace("us-east-1", "us-east-2")):
        status, text = get(node, changed)
        assert (status, "SignatureDoesNotMatch" in text) == (403, True)
    _, text = get(node, url.replace("X-Amz-Date", "X-Date"))
    assert "must include &apos;X-Amz-Date&apos;" in text
    assert get(node, node.endpoint + "/")[0] == 404


def test_errors_in_json(node):
    status, text = get(node, f"{node.endpoint}/?Action=ListUsers", **JSON)
    assert status == 403
    error = json.loads(text)["Error"]
    assert (error["Type"], error["Code"]) == ("Sender", "MissingAuthenticationToken")


def test_the_global_region_of_the_java_sdk(node, user):
    """`Region.AWS_GLOBAL` is in the credential scope as `aws-global`."""
    for service in ("iam", "sts"):
        client = user.client(service, region="aws-global")
        asked = client.list_users if service == "iam" else client.get_caller_identity
        assert asked()["ResponseMetadata"]["HTTPStatusCode"] == 200


@pytest.mark.dev("a server has no well-known credentials")
def test_a_web_page_cannot_send_a_presigned_url_to_dev(node):
    admin = new_user(node, allow("iam:CreateUser"))
    browser = {"User-Agent": "Mozilla/5.0 (X11; Linux x86_64)", "Accept-Language": "en"}
    for headers, status in [
        (browser | {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "image"}, 403),
        # A page on another port of localhost.
        ({"Sec-Fetch-Site": "same-site"}, 403),
        ({"Sec-Fetch-Site": "same-origin"}, 403),
        # By another name than localhost.
        (browser, 403),
        # The address bar, PowerShell, and fetch of Node.js.
        (browser | {"Sec-Fetch-Site": "none"}, 200),
        ({"User-Agent": "Mozilla/5.0 (Linux) PowerShell/7.4"}, 200),
        ({"User-Agent": "node", "Accept-Language": "*", "Sec-Fetch-Mode": "cors"}, 200),
    ]:
        name = unique_name()
        create = {"Action": "CreateUser", "Version": "2010-05-08", "UserName": name}
        assert get(node, presigned(node, admin, create, service="iam"), **headers)[0] == status
        iam = node.client("iam")
        if status == 200:
            iam.delete_user(UserName=name)
        else:
            with pytest.raises(iam.exceptions.NoSuchEntityException):
                iam.get_user(UserName=name)
