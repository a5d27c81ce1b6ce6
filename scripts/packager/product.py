"""What the packages of the program and those of the PKCS#11 module have in common."""

import datetime
from abc import ABC, abstractmethod
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import ClassVar

from . import architectures, elf
from .tree import Tree

LICENSE = "Apache-2.0"


@dataclass
class Product(ABC):
    """`shared` are the files for share/; `time` is the time of every file; `level` is gzip's."""

    binary: Path
    version: str
    time: int
    shared: Tree
    level: int

    summary: ClassVar[str]
    description: ClassVar[str]
    # The type of its component in CycloneDX.
    sbom_type: ClassVar[str]

    @property
    @abstractmethod
    def name(self) -> str:
        """The name of the packages."""

    @property
    def file_stem(self) -> str:
        """How the file names of the archive, the RPM and the SBOM begin."""
        return self.name

    @cached_property
    def architecture(self) -> architectures.Architecture:
        return architectures.of_binary(self.binary)

    @cached_property
    def glibc(self) -> str:
        """The oldest version of glibc with which the binary runs."""
        return elf.newest_glibc(self.binary)

    @cached_property
    def needs_libstdcxx(self) -> bool:
        """True for a program that Cargo built alone."""
        return elf.needs_libstdcxx(self.binary)

    @property
    def timestamp(self) -> str:
        return f"{datetime.datetime.fromtimestamp(self.time, datetime.UTC):%Y-%m-%dT%H:%M:%SZ}"
