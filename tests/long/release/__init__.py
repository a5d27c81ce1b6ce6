"""Building, signing and pushing a release."""
