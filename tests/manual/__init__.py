"""The commands of the README and the manual, on machines of their own."""
