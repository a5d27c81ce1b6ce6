"""KMIP and the KV mount."""
