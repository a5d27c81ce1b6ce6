"""The manual's recipes for clients."""
