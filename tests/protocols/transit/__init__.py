"""Vault's transit API."""
