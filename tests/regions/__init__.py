"""Regions that share multi-Region keys."""
