"""Finds the PKCS#11 module that is tested."""

import os
import pathlib

from support.node import binary


def module_path():
    """Returns KEYSTEAD_PKCS11_MODULE, or else the module that Cargo built beside the program."""
    beside_program = pathlib.Path(binary()).with_name("libkeystead_pkcs11.so")
    path = pathlib.Path(os.environ.get("KEYSTEAD_PKCS11_MODULE", beside_program)).absolute()
    assert path.exists(), f"{path} is not there: build it, or set KEYSTEAD_PKCS11_MODULE"
    return path
