"""Keeps a test that demands varied random cases from depending on a lucky seed."""

from collections.abc import Callable, Iterator

MAX_FURTHER_DRAWS = 1000


def draws(at_least: int, *, until: Callable[[], bool]) -> Iterator[int]:
    """Numbers the planned draws, and then further ones until the cases are varied enough.

    The test fails if the further draws do not help, as when one kind of result no longer occurs.
    """
    yield from range(at_least)
    for number in range(at_least, at_least + MAX_FURTHER_DRAWS):
        if until():
            return
        yield number
    assert until(), f"the cases are not varied enough after {MAX_FURTHER_DRAWS} further draws"
