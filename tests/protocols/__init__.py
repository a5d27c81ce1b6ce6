"""The protocols beside AWS's."""
