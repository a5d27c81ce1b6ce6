"""Only the browser that opened the link gets in, and it gets no credentials."""

import pathlib
import re
import subprocess

import pytest
import urllib3
from console.browsing import Console, Tab
from support.node import Node, binary, eventually


@pytest.fixture
def console(node, admin):
    key, secret = admin.access_key
    console = Console(node.shell(AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY=secret))
    yield console
    console.stop()


def ask(url, method="GET", body=None, **headers):
    return urllib3.request(method, url, body=body, headers=headers, redirect=False)


def test_the_link_works_once(console, admin):
    base = console.link.partition("login")[0]
    assert admin.arn in console.greeting
    assert {ask(url).status for url in (f"{base}keys", f"{base}login", f"{console.link}0")} == {403}
    cookie = ask(console.link).headers["set-cookie"]
    assert "HttpOnly" in cookie and f"Path={urllib3.util.parse_url(base).path}" in cookie
    assert ask(console.link).status == 403
    page = ask(f"{base}keys", Cookie=cookie.partition(";")[0])
    assert page.status == 200 and "default-src 'none'" in page.headers["content-security-policy"]
    assert admin.access_key[1] not in page.data.decode() + cookie


def test_other_hosts_and_origins_are_refused(console, kms, alias):
    base, url = console.link.partition("login")[0], urllib3.util.parse_url(console.link)
    own, cookie = f"http://{url.netloc}", ask(console.link).headers["set-cookie"].partition(";")[0]
    assert ask(f"{base}keys", Cookie=cookie, Host=f"example.invalid:{url.port}").status == 403
    assert ask(f"{own}/keys", Cookie=cookie).status == 403

    def disable(**headers):
        return ask(f"{base}change", "POST", f"id={alias}&action=disable", Cookie=cookie, **headers)

    assert disable().status == 403
    for origin in ("null", "http://example.invalid", "http://127.0.0.1:1"):
        assert disable(Origin=origin).status == 403
    assert ask(f"{base}change?id={alias}&action=disable&once=1", Cookie=cookie).status == 200
    assert kms.describe_key(KeyId=alias)["KeyMetadata"]["Enabled"]
    assert disable(Origin=own).status == 303
    assert not kms.describe_key(KeyId=alias)["KeyMetadata"]["Enabled"]


def test_it_listens_only_on_loopback(node):
    command = [binary(), "console", "--config", node.configuration, "--listen", "0.0.0.0:0"]
    done = subprocess.run(command, env=node.shell(), capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "only on a loopback address" in done.stderr


def test_the_keyboard_reaches_a_key(tab, alias):
    tab.open("keys", q=alias)
    names = []
    while alias not in names and len(names) < 20:
        tab.page.keyboard.press("Tab")
        names.append(tab.page.evaluate("document.activeElement.innerText"))
    assert names[0] == "Skip to the content"
    with tab.page.expect_navigation():
        tab.page.keyboard.press("Enter")
    assert "Who may use it" in tab.text


def test_the_demo_of_a_development_node(browser):
    node = Node(["--ephemeral", "--demo"]).start()
    try:
        printed = pathlib.Path(node.printed.name).read_text
        eventually(lambda: "# Ready." in printed(), 60, node.output)
        tab = Tab(browser, re.search(r"# Console: (\S+)", printed())[1])
        tab.follow("alias/payroll")
        assert tab.page.locator("#idle li").all_inner_texts() == ["bob"]
        tab.follow("Why was reports denied?")
        assert "reports may not call Decrypt" in tab.text
        tab.close()
    finally:
        assert node.stop() == 0


def test_a_confirmation_counts_once(tab, kms, alias, arn):
    tab.open("change", id=alias, action="rotate")
    confirmation = tab.page.content()
    tab.press("Confirm")
    tab.page.set_content(confirmation)
    tab.press("Confirm")
    assert "confirmed before" in tab.text
    assert len(kms.list_key_rotations(KeyId=arn)["Rotations"]) == 1


def test_back_and_confirm_changes_nothing(tab, kms, alias, arn):
    tab.open("change", id=alias, action="rotate")
    tab.press("Confirm")
    tab.page.go_back()
    tab.press("Confirm")
    assert "confirmed before" in tab.text
    assert len(kms.list_key_rotations(KeyId=arn)["Rotations"]) == 1
