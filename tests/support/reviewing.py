"""Calls the review API, which the console uses."""

import json

from support.node import ACCOUNT, signed


def review(node, operation, credentials=None, **body):
    key, secret = credentials or node.credentials(ACCOUNT)
    how = {"access_key": key, "secret": secret, "service": "keystead"}
    target = f"Keystead.{operation}"
    return node.send(signed(node.endpoint, target, json.dumps(body).encode(), **how))


def reviewed(node, operation, credentials=None, **body):
    reply = review(node, operation, credentials, **body)
    assert reply.status == 200, reply.text
    return reply.body


def conditions_of(access):
    """Of the output of ListKeyAccess: the conditions by principal and action."""
    return {
        (one["Principal"], action): right["Conditions"]
        for one in access["Principals"]
        for right in one["Rights"]
        for action in right["Actions"]
    }
