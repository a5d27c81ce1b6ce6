"""bench_access.py PROGRAM: a key's page with 10,000 principals, beside that with 1,000.

An account has at most 5,000 users and 1,000 roles, so the rest are grantees of another account.
All of them may use the key under a condition, and the roles form chains of five.
"""

import argparse
import html
import json
import re
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import boto3  # type: ignore[import-not-found, import-untyped, unused-ignore]
from bench_console import node_with

FEW, MANY, ROUNDS, MAX_RATIO = 1_000, 10_000, 5, 12
OWN, OTHER, CHAIN = "000000000000", "111122223333", 5


def document(**statement: object) -> str:
    policy = {"Version": "2012-10-17", "Statement": {"Effect": "Allow"} | statement}
    return f"'{json.dumps(policy)}'"


def declared(count: int) -> Iterator[str]:
    by_tag = {"StringEquals": {"kms:EncryptionContext:tenant": "${aws:PrincipalTag/tenant}"}}
    use = document(Action=["kms:Encrypt", "kms:Decrypt"], Resource="*", Condition=by_tag)
    yield f'[[account]]\nid = "{OWN}"\n[[account.policy]]\nname = "use"\ndocument = {use}'
    entity = '[[account.{0}]]\nname = "n{1}"\nattached_policies = ["use"]\ntags.tenant = "t{1}"'
    yield from (entity.format("user", number) for number in range(count // 2))
    for number in range(count // 10):
        trusted = f"role/n{number - 1}" if number % CHAIN else f"user/n{number}"
        trust = document(
            Action="sts:AssumeRole", Principal={"AWS": f"arn:aws:iam::{OWN}:{trusted}"}
        )
        yield f"{entity.format('role', number)}\ntrust_policy = {trust}"
    yield f'[[account]]\nid = "{OTHER}"'
    yield from (f'[[account.user]]\nname = "{name}"' for name in grantees(count))


def grantees(count: int) -> list[str]:
    return [f"n{number}" for number in range(count * 4 // 10)]


@contextmanager
def console(program: str, count: int) -> Iterator[Callable[[str], str]]:
    with node_with(program, "--apply", "\n".join(declared(count))) as (endpoint, get):
        session = boto3.Session("test", "test", region_name="us-east-1")
        kms = session.client("kms", endpoint_url=endpoint)
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        kms.create_alias(AliasName="alias/it", TargetKeyId=key)
        for name in grantees(count):
            kms.create_grant(
                KeyId=key,
                GranteePrincipal=f"arn:aws:iam::{OTHER}:user/{name}",
                Operations=["Decrypt"],
                Constraints={"EncryptionContextSubset": {"tenant": name}},
            )
        yield get


def seconds(get: Callable[[str], str], count: int) -> tuple[float, float]:
    """Returns the time of the first page, and that of all. Each links to where it stopped."""
    pages, ends, rows, began = ["key?id=alias/it"], [], 0, time.perf_counter()
    while pages:
        text = get(html.unescape(pages[0]))
        ends.append(time.perf_counter() - began)
        rows += text.count('class="principal"')
        pages = re.findall(r'href="([^"]+)">Show them', text)
    if rows != count + 1:
        sys.exit(f"the pages show {rows} principals, and not {count} and the root")
    return ends[0], ends[-1]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    program = parser.parse_args().program
    with console(program, FEW) as few, console(program, MANY) as many:
        rounds = [seconds(few, FEW) + seconds(many, MANY) for _ in range(ROUNDS)]
    medians = [statistics.median(times) for times in zip(*rounds, strict=True)]
    for name, small, large in zip(
        ("first page", "all pages"), medians[:2], medians[2:], strict=True
    ):
        ratio = f"{large / small:.1f} times that with {FEW:,}"
        print(f"{name}: {large:.2f} s with {MANY:,} principals, {ratio}")
    if medians[2] / medians[0] > MAX_RATIO:
        sys.exit(f"the first page takes more than {MAX_RATIO} times as long")


if __name__ == "__main__":
    main()
