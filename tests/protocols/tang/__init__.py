"""The Tang gateway."""
