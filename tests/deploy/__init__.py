"""The ways to install Keystead."""
