"""This package decodes backups, ciphertexts and audit proofs without Keystead's code.

It was written from the manual and the protos alone, to show that they are enough. Keep it so: if
a test here fails, correct the manual first, and then follow the manual.
"""
