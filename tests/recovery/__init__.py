"""Backups, the archive, damaged disks, and `keystead recover`."""
