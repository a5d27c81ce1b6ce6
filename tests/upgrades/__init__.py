"""The data and programs of the releases, beside this program."""
