"""What release 0.6.0 stores about credentials: origins, revocations and sign-ins.
The functions take the World of freeze.py."""

import json
import subprocess

from data.additions_0_3 import ISSUER
from data.additions_0_4 import add_user, run_as
from data.answers import exports, policy
from sign_in.provider import Provider
from sign_in.team import as_options, registration_at
from sign_in.visitor import Visitor
from support.node import clean_environment, eventually
from support.vault_api import Vault

# The directory with the files of `keystead login`, and with those that they name.
SIGN_IN = "sign-in"
CREDENTIALS_FILE = f"{SIGN_IN}/credentials"
RECORD_FILE = f"{SIGN_IN}/credentials.sign-ins/keystead.json"
PROVIDER_FOLDER = f"{SIGN_IN}/provider"
GROUP = "developers"
# The role from `keep_claims`, which every person of ISSUER may assume.
PEOPLES_ROLE = "claimed"


def id_of(world, caller):
    return world.callers[caller]["AWS_ACCESS_KEY_ID"]


def revoke(world, *arguments):
    world.run("credentials", "revoke", *arguments, "--account", world.account, "--yes")


def add_session(world, name, maker):
    session = world.client("sts", maker).get_session_token()
    world.callers[name] = exports(session["Credentials"])


def add_family(world, name):
    """Adds the callers NAME, "NAME child", "NAME grandchild" and "NAME session". Each one's
    credential makes that of the next. Returns a token of the transit API from the grandchild."""
    add_user(world, name, "*")
    maker = name
    for generation in "child", "grandchild":
        iam = world.client("iam", maker)
        user = f"{name}-{generation}"
        iam.create_user(UserName=user)
        iam.put_user_policy(
            UserName=user, PolicyName="all", PolicyDocument=policy("Allow", "*", "*")
        )
        maker = f"{name} {generation}"
        world.callers[maker] = exports(iam.create_access_key(UserName=user)["AccessKey"])
    add_session(world, f"{name} session", maker)
    key, secret = world.callers[maker].values()
    vault = Vault(world.kms.meta.endpoint_url, "")
    return vault.auth("approle/login", role_id=key, secret_id=secret)["client_token"]


def add_person(world, subject):
    """Adds the caller "SUBJECT session"."""
    session = world.client("sts").assume_role_with_web_identity(
        RoleArn=f"arn:aws:iam::{world.account}:role/{PEOPLES_ROLE}",
        RoleSessionName=subject,
        WebIdentityToken=ISSUER.token(sub=subject),
    )
    world.callers[f"{subject} session"] = exports(session["Credentials"])


def revoke_credentials(world):
    """Revokes in each way, and leaves the family `trusted` alone. Returns the families' tokens."""
    earlier_callers = set(world.callers)
    tokens = {name: add_family(world, name) for name in ("trusted", "leaked")}
    revoke(world, id_of(world, "leaked"), "--with-descendants")

    add_user(world, "traveller", "kms:*")
    for name in "lost session", "kept session":
        add_session(world, name, "traveller")
    revoke(world, id_of(world, "lost session"))

    for subject in "departed", "returned":
        add_person(world, subject)
        revoke(world, "--issuer", ISSUER.url, "--subject", subject)
    world.run("credentials", "readmit", "--issuer", ISSUER.url, "--subject", "returned")
    for caller in world.callers.keys() - earlier_callers:
        world.ask("get_caller_identity", caller, "sts")
    return tokens


def list_credentials(world):
    """Returns the rows of `credentials list` for the family `trusted`, by their user."""
    listings = {}
    for user in "trusted", "trusted-child", "trusted-grandchild":
        printed = run_as(world, "root", "credentials", "list", "--user", user, "--json")
        listings[user] = json.loads(printed)["Credentials"]
    return listings


def start_provider(folder):
    """Returns an identity provider, and the table with which a node trusts it."""
    (folder / SIGN_IN).mkdir()
    provider = Provider(folder / PROVIDER_FOLDER)
    return provider, {"url": provider.url, "ca_file": f"{PROVIDER_FOLDER}/ca.pem"}


def sign_in(world, provider):
    """Connects the provider, and signs a person in with `keystead login --renew-for`.
    Returns what the provider must remember to renew that sign-in."""
    registration = registration_at(provider)
    connection = as_options(registration | {"client_secret_file": None, "key_users": GROUP})
    run_as(world, "root", "provider", "connect", *connection, "--yes")

    person = provider.person(GROUP)
    opened = world.folder / "browser.url"
    browser = world.folder / "browser"
    browser.write_text('#!/bin/sh\nprintf %s "$1" >"$0.new" && mv "$0.new" "$0.url"\n')
    browser.chmod(0o700)
    options = registration | {
        "role_arn": f"arn:aws:iam::{world.account}:role/key-users",
        "endpoint_url": world.kms.meta.endpoint_url,
        "redirect_uri": "http://127.0.0.1/callback",
        "renew_for": "8h",
    }
    shell = clean_environment(
        BROWSER=str(browser), AWS_SHARED_CREDENTIALS_FILE=str(world.folder / CREDENTIALS_FILE)
    )
    command = [world.program, "login", "--browser", *as_options(options)]
    with subprocess.Popen(command, env=shell) as login:
        eventually(opened.exists, 60, lambda: "the command has opened no browser")
        Visitor(provider, person).open(opened.read_text())
    assert login.returncode == 0

    # The archive must not name the place of the program.
    credentials = world.folder / CREDENTIALS_FILE
    credentials.write_text(credentials.read_text().replace(world.program, "keystead"))
    [refresh_token] = provider.refresh_tokens
    return {
        "issuer": provider.url,
        "subject": person.subject,
        "refresh_token": refresh_token,
    }
