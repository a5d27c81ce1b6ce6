"""Compares counts with the budgets in budgets.toml."""

import os
import tomllib
from collections.abc import Mapping
from pathlib import Path

# `scripts/bench --packaged` sets the variable.
FILE = Path(__file__).with_name(os.environ.get("KEYSTEAD_BUDGETS", "budgets.toml"))


def read() -> dict[str, dict[str, int]]:
    """Returns the budgets of each case."""
    return tomllib.loads(FILE.read_text())


def violations(counts: Mapping[str, float], budget: Mapping[str, int]) -> list[str]:
    """Returns a message for each count that is over its budget, or missing."""
    messages = []
    for what, most in budget.items():
        if what not in counts:
            messages.append(f"{what} were not counted; measure a program that has its symbols")
        elif counts[what] > most:
            messages.append(
                f"{counts[what]:,.1f} {what} exceed the budget of {most:,} "
                f"in bench/meter/{FILE.name}; --keep FOLDER saves the profile"
            )
    return messages
