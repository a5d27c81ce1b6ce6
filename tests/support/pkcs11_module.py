"""Finds the PKCS#11 module that is tested, and the compiler for the programs that load it."""

import os
import pathlib
import shutil

from support.node import binary

# The programs are in C23, which Debian 12's own compiler does not know.
COMPILE_C = [shutil.which("gcc-16") or "gcc", "-std=gnu23", "-O1", "-Wall", "-Wextra", "-Werror"]


def module_path():
    """Returns KEYSTEAD_PKCS11_MODULE, or else the module that Cargo built beside the program."""
    beside_program = binary().with_name("libkeystead_pkcs11.so")
    path = pathlib.Path(os.environ.get("KEYSTEAD_PKCS11_MODULE", beside_program)).absolute()
    assert path.exists(), f"{path} is not there: build it, or set KEYSTEAD_PKCS11_MODULE"
    return path
