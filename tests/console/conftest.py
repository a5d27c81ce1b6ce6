"""Three nodes, and a browser in which a user of their first account has opened the console."""

import contextlib
import uuid

import pytest
from console.browsing import Console, Tab
from support.browser import headless_shell  # noqa: F401
from support.cluster import running
from support.people import new_user

EVERYTHING = {"Effect": "Allow", "Action": "*", "Resource": "*"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    backup = {"folder": str(tmp_path_factory.mktemp("backups")), "every": "1h"}
    backup |= {"copy_to": [str(tmp_path_factory.mktemp("place"))], "archive": True}
    with running({"backup": backup}) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture(scope="module")
def kms(node):
    return node.client(retries={"total_max_attempts": 5})


@pytest.fixture
def open_console(browser, node):
    """Gives a tab with a new console: of a user, of an operator by its arguments, or of both."""
    with contextlib.ExitStack() as stack:

        def open_console(user=None, *arguments):
            access_key = user.access_key if user else ("", "")
            names = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
            console = Console(node.shell(**dict(zip(names, access_key, strict=True))), *arguments)
            stack.callback(console.stop)
            tab = Tab(browser, console.link)
            stack.callback(tab.close)
            return tab

        yield open_console


@pytest.fixture(scope="module")
def admin(node):
    return new_user(node, EVERYTHING)


@pytest.fixture
def tab(open_console, admin):
    return open_console(admin)


@pytest.fixture
def alias(kms):
    """Of a new key with the default policy."""
    name = f"alias/{uuid.uuid4().hex[:12]}"
    kms.create_alias(AliasName=name, TargetKeyId=kms.create_key()["KeyMetadata"]["KeyId"])
    return name


@pytest.fixture
def arn(kms, alias):
    return kms.describe_key(KeyId=alias)["KeyMetadata"]["Arn"]
