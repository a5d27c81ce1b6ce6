"""Runs the black-box tests of a release against this program: `scripts/long released-tests`."""
