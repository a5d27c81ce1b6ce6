"""This module reads the fields of a binary format."""

from decoder.errors import RefusedError


class Reader:
    """A reader takes fields from the start of some bytes, and refuses to go past their end."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.position = 0

    @property
    def is_at_end(self) -> bool:
        return self.position == len(self._data)

    def take(self, length: int) -> bytes:
        start = self.position
        if start + length > len(self._data):
            raise RefusedError("the data ends inside a field")
        self.position += length
        return self._data[start : self.position]

    def take_integer(self, length: int) -> int:
        """Takes a big-endian integer of this many bytes."""
        return int.from_bytes(self.take(length))

    def take_prefixed(self, prefix_length: int) -> bytes:
        """Takes a length of this many bytes, and returns the field that has that length."""
        return self.take(self.take_integer(prefix_length))

    def take_rest(self) -> bytes:
        return self.take(len(self._data) - self.position)

    def expect(self, expected: bytes, name: str) -> None:
        """Takes a field that may have only one value."""
        if self.take(len(expected)) != expected:
            raise RefusedError(f"the {name} is unknown")
