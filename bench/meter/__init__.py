"""Measures what one request costs a node: `scripts/bench cost` and `scripts/bench time`."""
