"""Tests that only `scripts/long` runs, because they need large programs or other builds."""
