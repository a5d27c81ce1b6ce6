"""What operators see, also when nodes are down."""

from support.cluster import running
from support.importing import import_material, until
from support.node import eventually

PATIENCE_SECONDS = 90


def await_text(tab, page, words):
    eventually(lambda: tab.open(page) and words in tab.text, PATIENCE_SECONDS, lambda: tab.text)


def test_an_operator_reads_and_changes_nothing(open_console, cluster, node, kms, alias, tmp_path):
    issued = cluster.operators.issue(dns=["operator.example"])
    certificate, key = issued.write(tmp_path / "own.pem", tmp_path / "own.key")
    address = f"localhost:{node.ports['operators']}"
    how = "--address", address, "--ca", node.authority, "--cert", certificate, "--key", key
    tab = open_console(None, *how)
    kms.encrypt(KeyId=alias, Plaintext=b"x")
    tab.open("key", id=alias)
    assert "statement 1 (Enable IAM User Permissions)" in tab.text
    assert "Encrypt" in tab.section("Who used it").inner_text()
    assert tab.page.locator("main form").count() == 0
    tab.open("change", id=alias, action="disable")
    tab.press("Confirm")
    assert "an operator only reads" in tab.text
    assert kms.describe_key(KeyId=alias)["KeyMetadata"]["Enabled"]


def test_the_cluster_and_the_verification(open_console, cluster, admin, node):
    node.lead()
    tab = open_console(admin, "--config", node.configuration)
    await_text(tab, "cluster", "Requests per second")
    assert "Leader" in tab.row(node.name).inner_text()
    assert all("Answers" in tab.row(one.name).inner_text() for one in cluster.nodes)
    for words in (
        "GB free",
        "expires in",
        "opens by itself",
        "Last test restore",
        "Errors per second",
    ):
        assert words in tab.text
    await_text(tab, "cluster", "Lost with the site now: no change")
    tab.check()
    tab.follow("Audit")
    assert "has not verified them yet" in tab.text
    tab.press("Verify now")
    assert tab.text.count("as they were written") == 3
    tab.check()


def test_warnings_of_what_expires_soon(open_console, admin, node, kms):
    key = kms.create_key(Origin="EXTERNAL")["KeyMetadata"]
    import_material(kms, key, bytes(32), **until(2 * 86400))
    tab = open_console(admin, "--config", node.configuration)
    tab.open("cluster")
    assert f"{key['Arn']} expires in 2 days" in tab.text
    assert "tls.crt expires in" in tab.text
    tab.check()
    tab.open("keys", q=key["KeyId"])
    assert "Expires in 2 days" in tab.text
    tab.open("key", id=key["KeyId"])
    assert "Imported key material of this key expires in 2 days" in tab.text


def test_the_banner_of_a_damaged_trail_is_red(open_console):
    with running(size=1) as cluster:
        [node] = cluster.nodes
        node.client().list_keys()
        tab = open_console(None, "--config", node.configuration)
        tab.open("audit")
        tab.press("Verify now")
        assert tab.page.get_by_role("status").get_attribute("class") == "note good"
        with max(node.folder.glob("**/requests/*.jsonl")).open("r+b") as file:
            file.seek(file.read().index(b"ListKeys"))
            file.write(b"Lost")
        tab.press("Verify now")
        assert tab.page.get_by_role("status").get_attribute("class") == "note bad"
        assert "The audit trail is damaged" in tab.text and "`" not in tab.text
        tab.check()


def test_nodes_that_are_down(open_console, cluster, admin, node, kms, alias):
    node.lead()
    tab, gone = open_console(admin, "--config", node.configuration), cluster.others(node)
    try:
        gone[0].kill()
        await_text(tab, "cluster", "Does not answer")
        for page in ("keys", "principals", "policy", "explain"):
            assert tab.open(page, id=alias).status == 200
        tab.open("audit", key=alias)
        for button in ("Export CSV", "Export JSON"):
            name, text = tab.download(button)
            assert "-incomplete." in name and f"member {gone[0].name}" in text.splitlines()[-1]
        for page in ("audit", "key"):
            tab.open(page, id=alias)
            assert f"Records may be missing: member {gone[0].name}" in tab.text
        # Without that member's records, nobody is said not to have used the key.
        assert "has not used it" not in tab.text
        tab.check()
        tab.follow("Disable")
        tab.press("Confirm")
        assert not kms.describe_key(KeyId=alias)["KeyMetadata"]["Enabled"]

        tab.open("policy", id=alias)
        editor = tab.page.content()
        gone[1].kill()
        await_text(tab, "cluster", "This node serves no requests")
        tab.check()
        tab.page.set_content(editor)
        node.kill()
        tab.press("Preview the change")
        assert "The cluster gave no answer" in tab.text
        assert "key-default-1" in tab.page.locator("textarea").input_value()
        tab.check()
    finally:
        cluster.start()
    await_text(tab, "cluster", "Serving")
