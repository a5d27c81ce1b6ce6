"""Unpacks the archives of tests/data."""

import tarfile


def unpack(path, folder):
    with tarfile.open(path) as archive:
        # The Python of Debian 12 has no filters.
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(folder)
