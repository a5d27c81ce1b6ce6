"""Seals, the root key and dual control."""
