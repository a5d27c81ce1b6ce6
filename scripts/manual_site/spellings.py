"""The ways in which a page may write a number, a size, a duration or a string."""

import re
from dataclasses import dataclass
from datetime import timedelta

from .rust_constants import Value

SMALL_NUMBERS = (
    "zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen "
    "fifteen sixteen seventeen eighteen nineteen twenty"
)
WORDS = {number: [word] for number, word in enumerate(SMALL_NUMBERS.split())} | {
    1: ["one", "a", "an", "once"],
    2: ["two", "twice"],
    30: ["thirty"],
    40: ["forty"],
    50: ["fifty"],
    60: ["sixty"],
    90: ["ninety"],
    100: ["a hundred", "one hundred"],
    1000: ["a thousand", "one thousand"],
}
SECOND = 1_000_000
DAY = 86_400 * SECOND
# Each unit is a pattern. Durations are counted in microseconds, and sizes in bytes.
TIME_UNITS = {
    "microseconds?|µs": 1,
    "milliseconds?|millis|ms": 1000,
    "seconds?|secs|s": SECOND,
    "minutes?|mins?|m": 60 * SECOND,
    "hours?|h": 3600 * SECOND,
    "days?|d": DAY,
    "weeks?": 7 * DAY,
    "years?": 365 * DAY,
}
SIZE_UNITS = {
    "bytes?": 1,
    "KiB": 1 << 10,
    "MiB": 1 << 20,
    "GiB": 1 << 30,
    "KB|kB": 10**3,
    "MB|million": 10**6,
    "GB|billion": 10**9,
}
# A value neither continues a word or a number, nor does one continue it.
START = r"(?<!\w)(?<!\d[.,])(?<!ty-)"
END = r"(?!\w|[.,]\d|(?<=ty)-)"
NO_FACTOR = r"(?! (?:[KMG]i?B|hundred|thousand|million|billion)\b)"


@dataclass(frozen=True)
class Quantity:
    """An amount of the smallest unit, and all units in which a page may give it."""

    amount: float
    units: dict[str, int]


def quantity(value: float | timedelta, name: str) -> Quantity:
    """A number counts bytes or things, unless the last word of its name is another unit."""
    if isinstance(value, timedelta):
        return Quantity(value // timedelta(microseconds=1), TIME_UNITS)
    last_word = name.rpartition("_")[2]
    for units in TIME_UNITS, SIZE_UNITS:
        for unit, factor in units.items():
            if re.fullmatch(unit, last_word, re.I) and "_PER_" not in name:
                return Quantity(value * factor, units)
    return Quantity(value, SIZE_UNITS)


def parse_default(text: str) -> Value:
    """The value of a default as the reference prints it, such as `10s` or `64MiB`."""
    found = re.fullmatch(r"(\d+) ?([A-Za-z]*)", text)
    if not found or re.match(r"0\d", text):
        return text
    number = int(found[1])
    for unit, factor in TIME_UNITS.items():
        if re.fullmatch(unit, found[2]):
            return timedelta(microseconds=number * factor)
    if found[2] in SIZE_UNITS:
        return number * SIZE_UNITS[found[2]]
    return text if found[2] else number


def numerals(number: float) -> list[str]:
    """Patterns for a number without a unit. It may have up to three decimals."""
    if number != int(number):
        return [re.escape(str(number))] if round(number, 3) == number else []
    whole = int(number)
    words = [f"(?i:{word})" for word in WORDS.get(whole, [])]
    return [str(whole), f"{whole:,}", f"(?i:0x0*{whole:x})", f"0o?{whole:o}(?<=[0-7]{{3}})", *words]


def first_unit(text: str, units: dict[str, int]) -> int | None:
    """The factor of the first of these units that a text has."""
    for word in re.findall(r"(?<![\w'])\w+", text):
        for unit, factor in units.items():
            if re.fullmatch(unit, word):
                return factor
    return None


def number_spellings(value: float | timedelta, name: str, rest: str) -> list[str]:
    measured = quantity(value, name)
    spellings = [
        f"{numeral}[ -]?(?:{unit})"
        for unit, factor in measured.units.items()
        for numeral in numerals(measured.amount / factor)
    ]
    factor_after = first_unit(rest, measured.units)
    if factor_after:
        spellings += numerals(measured.amount / factor_after)
    next_word = re.match(r"[ -]?\w*", rest)
    unit_follows = next_word and first_unit(next_word[0], measured.units)
    if not isinstance(value, timedelta) and not unit_follows:
        # Where the passage ends, the page must not go on with a unit that changes the value.
        guard = "" if rest else NO_FACTOR
        spellings += [numeral + guard for numeral in numerals(value)]
    return spellings


def pattern(value: Value, name: str, rest: str) -> str:
    """A pattern for each spelling of a value, where `rest` follows it in the passage."""
    if isinstance(value, str):
        printed = value.replace("\n", r"\n").replace("\0", r"\0")
        start = START if re.match(r"\w", printed) else ""
        end = END if re.search(r"\w$", printed) and not rest else ""
        return start + re.escape(re.sub(" +", " ", printed)) + end
    spellings = "|".join(number_spellings(value, name, rest))
    end = "" if re.match(r"[A-Za-z]", rest) else END
    return f"{START}(?:{spellings}){end}"


def describe(value: Value) -> str:
    """A value as a message shows it."""
    if isinstance(value, timedelta):
        return f"{value.total_seconds():,.10g} seconds"
    return repr(value)
