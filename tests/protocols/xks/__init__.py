"""The XKS proxy."""
