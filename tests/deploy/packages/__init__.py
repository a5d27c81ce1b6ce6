"""The packages, the image and the systemd unit, in clean containers."""
