"""Servers with and without the settings of `[security]`, and what they report."""

import json
import re

import urllib3
from support.node import whole_lines

# Variables, because released programs ignore them but refuse an unknown setting in a file.
STRICT = {
    "KEYSTEAD_SECURITY_REQUIRE_TOKEN_PROOF": "true",
    "KEYSTEAD_SECURITY_REQUIRE_PUBLISH_PERMISSION": "true",
}


def unsafe_uses(server, kind):
    """The value of the metric."""
    text = urllib3.request("GET", f"{server.operations}/metrics").data.decode()
    [value] = re.findall(rf'^keystead_unsafe_uses_total{{kind="{kind}"}} (\d+)$', text, re.M)
    return int(value)


def last_record(server):
    """Of a login, this is the record of its call of STS, and not that of the token it stores."""
    records = map(json.loads, reversed(whole_lines(server.folder / "audit.json").splitlines()))
    return next(record for record in records if record["eventName"] != "CreateToken")


def last_warning(server):
    """The warning in the last audit record; empty if it has none."""
    return last_record(server)["additionalEventData"].get("keysteadWarning", "")


def report(server):
    return json.loads(server.run("report", "--json").stdout)
