"""What scanners ask about a trail: its status, its event selectors and its tags."""

import pytest
from support.audit_trail import add_account
from support.bucket import NAME, bucket
from support.expect import refused, refused_saying
from support.node import eventually, serving
from support.people import new_user
from support.policies import allow


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    with bucket(tmp_path_factory.mktemp("bucket")) as store:
        yield store


@pytest.fixture(scope="module")
def delivering(tmp_path_factory, store):
    audit = {
        "deliver_to": f"s3://{NAME}/trail",
        "deliver_every": "1s",
        "s3_endpoint": store.endpoint,
        "s3_region": "us-east-1",
    }
    credentials = {"AWS_ACCESS_KEY_ID": "writer", "AWS_SECRET_ACCESS_KEY": "secret"}
    with serving(tmp_path_factory.mktemp("server"), {"audit": audit}, credentials) as server:
        yield server


@pytest.fixture(scope="module")
def trail(delivering):
    [trail] = delivering.client("cloudtrail").describe_trails()["trailList"]
    return trail


def calls(client, arn):
    return {
        "GetTrailStatus": lambda: client.get_trail_status(Name=arn),
        "GetEventSelectors": lambda: client.get_event_selectors(TrailName=arn),
        "ListTags": lambda: client.list_tags(ResourceIdList=[arn]),
    }


def assert_is_not_found(client, arn):
    for name, call in calls(client, arn).items():
        with refused(
            "ResourceNotFoundException" if name == "ListTags" else "TrailNotFoundException"
        ):
            call()


def test_a_trail_logs_all_events_and_has_no_tags(delivering, trail):
    client = delivering.client("cloudtrail")
    arn = trail["TrailARN"]
    for name in (trail["Name"], arn):
        assert client.get_trail_status(Name=name)["IsLogging"] is True
        selectors = client.get_event_selectors(TrailName=name)
        assert selectors["TrailARN"] == arn
        [selector] = selectors["EventSelectors"]
        assert (selector["ReadWriteType"], selector["IncludeManagementEvents"]) == ("All", True)
    tags = client.list_tags(ResourceIdList=[arn])["ResourceTagList"]
    assert tags == [{"ResourceId": arn, "TagsList": []}]


def test_the_status_shows_a_failing_delivery_without_its_cause(delivering, store, trail):
    client = delivering.client("cloudtrail")

    def error():
        return client.get_trail_status(Name=trail["Name"]).get("LatestDeliveryError")

    store.writable = False
    eventually(error, 30, delivering.output)
    assert "keystead health" in error() and "127.0.0.1" not in error()
    store.writable = True
    eventually(lambda: error() is None, 30, delivering.output)


def test_each_call_needs_its_action_and_the_right_to_list_trails(delivering, trail):
    def calls_with(*actions):
        user = new_user(delivering, allow([f"cloudtrail:{action}" for action in actions]))
        return calls(user.client("cloudtrail"), trail["TrailARN"])

    for name, call in calls_with("DescribeTrails").items():
        with refused_saying("AccessDeniedException", f"cloudtrail:{name}"):
            call()
        calls_with("DescribeTrails", name)[name]()
    for call in calls_with("Get*", "List*").values():
        with refused_saying("AccessDeniedException", "cloudtrail:DescribeTrails"):
            call()


def test_only_listed_trails_are_found(delivering, trail, server):
    arn = trail["TrailARN"]
    assert_is_not_found(delivering.client("cloudtrail"), f"{arn}-other")
    assert_is_not_found(delivering.client("cloudtrail", credentials=add_account(delivering)), arn)
    # This server has the same name, and delivers nothing.
    assert_is_not_found(server.client("cloudtrail"), arn)


def test_bad_input_is_refused(delivering, trail):
    client = delivering.client("cloudtrail")
    with refused("InvalidTrailNameException"):
        client.get_trail_status()
    for count in (0, 21):
        with refused_saying("ValidationException", "1 to 20 ARNs"):
            client.list_tags(ResourceIdList=[trail["TrailARN"]] * count)
    with refused("InvalidTokenException"):
        client.list_tags(ResourceIdList=[trail["TrailARN"]], NextToken="made up")
