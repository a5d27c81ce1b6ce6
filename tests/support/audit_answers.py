"""Every way to ask the audit trail. Each gives what it shows, and the gaps that it names."""

import contextlib
import html
import http.cookiejar
import json
import math
import os
import pathlib
import re
import subprocess
import tempfile
import urllib.request
from datetime import datetime

from support.audit_trail import keystead, lookup, records_in
from support.node import binary, clean_environment, eventually

GAP = re.compile(
    r"lacks records of its log [`\"]\w+[`\"](?: (?:from|since) (\S+Z))?(?: (?:to|until) (\S+Z))?: "
)
REQUEST_ID = re.compile(r'"requestID": ?"([^"]+)"')
FAKETIME = next(pathlib.Path("/usr").glob("lib*/*/faketime/libfaketime.so.1"), None)


def shifted(seconds):
    """The variables that move the wall clock of a process."""
    variables = {
        "LD_PRELOAD": os.fspath(FAKETIME or ""),
        "FAKETIME": f"{seconds:+}",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "FAKETIME_FORCE_MONOTONIC_FIX": "0",
        "NO_FAKE_STAT": "1",
    }
    return variables if seconds else {}


def period(since, until):
    return (
        datetime.fromisoformat(since).timestamp() if since else 0,
        datetime.fromisoformat(until).timestamp() if until else math.inf,
    )


def in_text(text):
    return set(REQUEST_ID.findall(text)), [period(*times) for times in GAP.findall(text)]


def gaps_in(answer):
    return [period(gap["Since"], gap["Until"]) for gap in answer.get("Gaps", [])]


def export(node):
    done = node.run("audit", "export", "--operation", "Decrypt,Encrypt,TagResource")
    return in_text(done.stdout + done.stderr)


def search(shell):
    arguments = [
        "--operation",
        "Decrypt,Encrypt,TagResource",
        "--limit",
        "9999",
        "--output",
        "json",
    ]
    endpoint = ["--endpoint-url", shell["AWS_ENDPOINT_URL_KMS"]]
    done = keystead("audit", "search", *arguments, *endpoint, env=shell)
    return set(REQUEST_ID.findall(done.stdout)), gaps_in(json.loads(done.stdout))


def lookup_events(node, operation):
    pages = {"PageSize": 7}
    events = lookup(node.client("cloudtrail"), "EventName", operation, PaginationConfig=pages)
    records = records_in(events)
    notices = [one["serviceEventDetails"] for one in records if one["eventName"] != operation]
    assert len(notices) == len(set(map(str, notices))), notices
    gaps = [period(one["since"], one["until"]) for one in notices]
    return {one["requestID"] for one in records}, gaps


@contextlib.contextmanager
def tailing(node, *arguments, profile=None):
    """Gives a function that returns all that `tail` has printed."""
    source = ("--profile", profile) if profile else ("--config", node.configuration)
    command = [binary(), "audit", "tail", "--output", "json", *source]
    environment = clean_environment(**node.environment)
    with (
        tempfile.NamedTemporaryFile() as out,
        subprocess.Popen([*command, *arguments], env=environment, stdout=out, stderr=out) as tail,
    ):
        try:
            printed = pathlib.Path(out.name).read_text
            eventually(lambda: "Waiting" in printed(), 60, printed)
            yield printed
        finally:
            tail.kill()


def tail(node):
    with tailing(node, "--since", "300d", "--operation", "Encrypt,TagResource") as printed:
        return in_text(printed())


def key_usage(shell, key):
    done = keystead("key", "usage", key, "--output", "json", env=shell)
    assert done.stdout, done.stderr
    answer = json.loads(done.stdout)
    return sum(row["Uses"] for row in answer["Usage"]), gaps_in(answer)


@contextlib.contextmanager
def console(shell, *options):
    """Gives a function that gets a page."""
    options = options or ("--endpoint-url", shell["AWS_ENDPOINT_URL_KMS"])
    command = [binary(), "console", *options]
    with subprocess.Popen(command, env=shell, stdout=subprocess.PIPE, text=True) as process:
        try:
            link = next(line for line in process.stdout if line.startswith("http://")).strip()
            cookies = urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar())
            opener = urllib.request.build_opener(cookies, urllib.request.ProxyHandler({}))
            opener.open(link).close()
            base = link.partition("login")[0]
            yield lambda page: html.unescape(opener.open(base + page).read().decode())
        finally:
            process.terminate()


def uses_on_page(text):
    return sum(map(int, re.findall(r'data-label="Uses"[^>]*>(\d+)', text))), in_text(text)[1]
