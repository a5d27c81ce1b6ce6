"""The stored keys on the page of their KMS key."""

import contextlib
import json

import urllib3
from console.browsing import Console, Tab
from support.audit_trail import keystead, output
from support.cluster import running
from support.node import ACCOUNT
from support.people import new_user

ALIAS = "alias/kv-mount/shop"


def write_version(node, token, path):
    with urllib3.PoolManager(ca_certs=node.authority) as pool:
        answer = pool.request(
            "POST",
            f"{node.endpoint}/v1/shop/data/{path}",
            body=json.dumps({"data": {"data": "hidden-value"}}),
            headers={"X-Vault-Token": token},
        )
    assert answer.status == 200, answer.data


@contextlib.contextmanager
def tab_of(browser, node, *actions):
    user = new_user(node, {"Effect": "Allow", "Action": actions, "Resource": "*"})
    names = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
    with contextlib.ExitStack() as stack:
        console = Console(node.shell(**dict(zip(names, user.access_key, strict=True))))
        stack.callback(console.stop)
        tab = Tab(browser, console.link)
        stack.callback(tab.close)
        yield tab


def test_they_are_listed_and_counted_before_a_deletion(browser):
    with running({"transit": {"account": ACCOUNT}}, size=1) as cluster:
        [node] = cluster.nodes
        exports = output(keystead("kv", "enrol", "shop", env=node.shell()))
        for path in "first", "first", "second":
            write_version(node, exports.split("VAULT_TOKEN=")[1].strip(), path)
        with tab_of(browser, node, "*") as tab:
            tab.open("key", id=ALIAS)
            assert "first?version=2" in tab.section("Stored keys").inner_text()
            assert "hidden-value" not in tab.text
        with tab_of(browser, node, "kms:DescribeKey", "kms:ScheduleKeyDeletion") as tab:
            tab.open("key", id=ALIAS)
            assert "0 of 3" in tab.text and "first" not in tab.section("Stored keys").inner_text()
            tab.open("change", action="schedule-deletion", id=ALIAS, days=7)
            assert "keep 3 stored keys" in tab.text
