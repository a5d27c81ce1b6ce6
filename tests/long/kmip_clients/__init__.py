"""Databases as clients of KMIP and KV, and the test cases of OASIS."""
