"""The commands of `keystead`."""
