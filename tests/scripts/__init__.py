"""The scripts, the plugins of these tests, and the lists in the manual."""
