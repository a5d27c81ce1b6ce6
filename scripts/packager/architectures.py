"""The processors that Keystead has packages for."""

import platform
from dataclasses import dataclass
from pathlib import Path

from .tools import Failure


@dataclass(frozen=True)
class Architecture:
    """`name` is that of Debian and OCI, `machine` that of Linux, and `elf` the number in ELF."""

    name: str
    machine: str
    elf: int

    @property
    def is_native(self) -> bool:
        return self.machine == platform.machine()


ALL = [Architecture("amd64", "x86_64", 62), Architecture("arm64", "aarch64", 183)]


def native() -> Architecture:
    for architecture in ALL:
        if architecture.is_native:
            return architecture
    raise Failure(f"there are no packages for {platform.machine()}")


def of_binary(binary: Path) -> Architecture:
    with binary.open("rb") as file:
        head = file.read(20)
    for architecture in ALL:
        if head.startswith(b"\x7fELF") and head[18:] == architecture.elf.to_bytes(2, "little"):
            return architecture
    raise Failure(f"{binary} is no Linux program or library for amd64 or arm64")
