"""One node: its settings, TLS, limits and development mode."""
