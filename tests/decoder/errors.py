"""The decoder has one error for all input that it refuses."""


class RefusedError(Exception):
    """The input is malformed or not authentic, or the secret does not open it."""
