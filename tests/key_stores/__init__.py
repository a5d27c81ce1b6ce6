"""Custom key stores, in an HSM or behind an XKS proxy."""
