"""A Debian that boots from a disk which Tang unlocks."""
