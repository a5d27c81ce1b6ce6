"""The program for arm64, under QEMU."""
