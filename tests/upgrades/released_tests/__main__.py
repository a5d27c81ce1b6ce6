"""Runs the tests of a release, unchanged, against the program in KEYSTEAD_BIN.
tests/upgrades/released_tests/expected-failures.toml lists the tests that must fail."""

import argparse
import os
import signal
import sys

from support.releases import FOURTH, RELEASES
from upgrades.released_tests.check import check
from upgrades.released_tests.verdict import InputError


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/long released-tests", description=__doc__)
    parser.add_argument(
        "release", nargs="?", help="a version or a commit; by default, each release since 0.4.0"
    )
    parser.add_argument(
        "paths", nargs="*", help="folders, files or FILE::TEST in the release's folder tests"
    )
    parser.add_argument(
        "--jobs",
        type=int,
        default=min(8, 2 * len(os.sched_getaffinity(0))),
        help="how many files run at a time (default: %(default)s)",
    )
    options = parser.parse_intermixed_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    since_fourth = [release.version for release in RELEASES[RELEASES.index(FOURTH) :]]
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        verdicts = [
            check(name, options.paths, options.jobs)
            for name in (since_fourth if options.release is None else [options.release])
        ]
    except InputError as error:
        parser.error(str(error))
    except KeyboardInterrupt:
        return 130
    return int(any(verdict.problems for verdict in verdicts))


sys.exit(main())
