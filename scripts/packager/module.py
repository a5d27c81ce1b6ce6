"""The PKCS#11 module as a product, and its archive, Debian package and RPM."""

from pathlib import Path

from . import elf, writers
from .product import Product
from .release import source
from .tools import Failure
from .tree import Entry, Tree, under

NAME = "keystead-pkcs11"
LIBRARY = "libkeystead-pkcs11.so"
ENTRY_POINTS = {"C_GetFunctionList", "C_GetInterface", "C_GetInterfaceList"}
DOCUMENTS = f"doc/{NAME}"
REGISTRATION = "p11-kit/modules/keystead.module"


class Module(Product):
    """It needs no other package of Keystead: its file can be written on another machine."""

    summary = "PKCS#11 module that signs with the keys of a Keystead cluster"
    description = "OpenSSL, OpenSSH, GnuTLS, nginx and tools for code signing can load it."
    sbom_type = "library"

    @property
    def name(self) -> str:
        return NAME

    @property
    def file_stem(self) -> str:
        """Has an underscore, because users pick the program's files with `keystead-*.tar.gz` and
        `keystead-*.rpm`. The Debian package keeps its hyphen, for they write `keystead_*.deb`."""
        return NAME.replace("-", "_")


def check(library: Path) -> None:
    """Refuses a library that could harm the process which loads it."""
    exported = elf.exported_symbols(library)
    if missing := sorted(ENTRY_POINTS - exported):
        raise Failure(f"{library} is not the PKCS#11 module: it lacks {', '.join(missing)}")
    if others := sorted(exported - ENTRY_POINTS):
        raise Failure(
            f"{library} exports more than the entry points of PKCS#11, such as {others[0]}, which "
            "could replace a symbol of its host: build it with `scripts/packager/build --module`"
        )
    if not elf.has_nodelete(library):
        raise Failure(
            f"{library} lacks the flag NODELETE, so unloading it could crash its host: "
            "build it with `scripts/packager/build --module`"
        )


def documents(notices: bytes) -> Tree:
    """The files for share/."""
    files = {
        "copyright": source("LICENSE"),
        "third-party-notices": Entry(notices),
        "pkcs11.md": source("docs/use/pkcs11.md"),
    }
    return under(DOCUMENTS, files)


def archive(module: Module, output: Path) -> None:
    """Laid out for /usr/local. p11-kit does not look there, so the user copies the registration."""
    writers.archive(module, layout(module, "/usr/local", "lib"), output)


def deb(module: Module, output: Path) -> None:
    files = layout(module, "/usr", f"lib/{module.architecture.machine}-linux-gnu")
    relations = {"Suggests": "keystead | keystead-fips, p11-kit, ca-certificates"}
    writers.deb(module, under("usr", files), output, relations=relations, scripts={})


def rpm(module: Module, output: Path) -> None:
    # rpmbuild looks for the needed libraries only in executable files.
    files = layout(module, "/usr", "lib64", mode=0o755)
    relations = {"Suggests": "keystead, p11-kit"}
    # The package also owns the folders of p11-kit, which need not be installed.
    folders = [
        "usr/lib64/pkcs11",
        f"usr/share/{DOCUMENTS}",
        "usr/share/p11-kit",
        "usr/share/p11-kit/modules",
    ]
    writers.rpm(
        module, under("usr", files), output, relations=relations, scripts={}, folders=folders
    )


def layout(module: Module, prefix: str, library_folder: str, mode: int = 0o644) -> Tree:
    """The files that belong into `prefix`. The library gets the `mode`."""
    library = f"{library_folder}/pkcs11/{LIBRARY}"
    registration = (
        "# Registers Keystead's PKCS#11 module with p11-kit. See pkcs11.conf(5).\n"
        f"module: {prefix}/{library}\n"
    )
    shared = module.shared | {REGISTRATION: Entry(registration.encode())}
    return {library: Entry(module.binary.read_bytes(), mode)} | under("share", shared)
