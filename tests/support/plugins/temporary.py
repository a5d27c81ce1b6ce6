"""Removes the folders that a shared fixture has made, if no test has failed while it lived.

pytest's `tmp_path_retention_policy` removes them only at the end of the session."""

import shutil

import pytest

# The folders that belong to a fixture. One fixture can set up another, which may live longer.
OWNED = set()


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef, request):
    if fixturedef.scope == "function" or "tmp_path_factory" not in fixturedef.argnames:
        return (yield)
    base = request.getfixturevalue("tmp_path_factory").getbasetemp()
    before, failures, made = set(base.iterdir()), request.session.testsfailed, set()

    def remove():
        if request.session.testsfailed == failures:
            for folder in made:
                shutil.rmtree(folder, ignore_errors=True)
            OWNED.difference_update(made)

    # Finalizers run in reverse order, so the fixture's servers have stopped by then.
    request.addfinalizer(remove)
    value = yield
    made |= set(base.iterdir()) - before - OWNED
    OWNED.update(made)
    return value
