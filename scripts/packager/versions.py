"""Versions, and how each package format spells them. A pre-release sorts before its release."""

import datetime
import re

from .tools import Failure

FORM = re.compile(r"\d+\.\d+\.\d+(\.post\d+|-dev(\.\d+)?)?")


def checked(version: str) -> str:
    """Refuses a version that one of the formats cannot spell."""
    if not FORM.fullmatch(version):
        raise Failure(f"version {version}: write it like 1.2.3, 1.2.3.post4 or 1.2.3-dev.4")
    return version


def of_commit(version: str, time: int) -> str:
    """For a commit without a tag: later than earlier commits with this version."""
    joint = "." if version.endswith("-dev") else ".post"
    moment = datetime.datetime.fromtimestamp(time, datetime.UTC)
    return checked(f"{version}{joint}{moment:%Y%m%d%H%M%S}")


def for_system(version: str) -> str:
    """For dpkg and rpm, which sort a tilde before everything."""
    return version.replace("-", "~")


def for_python(version: str) -> str:
    """The normal form of PEP 440."""
    release, is_development, number = version.partition("-dev")
    return f"{release}.dev{int(number[1:] or 0)}" if is_development else version
