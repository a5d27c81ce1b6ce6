"""The system in the image: a few packages of this machine's distribution, unpacked.

None of their scripts runs, so this needs neither root nor an engine and gives the same bytes again.
"""

import email
import io
import posixpath
import re
import tarfile
import tempfile
from dataclasses import dataclass
from pathlib import Path

from .architectures import Architecture, native
from .tools import Failure, run, text
from .tree import DIRECTORY, Entry, Tree

# Shells and tools for hooks, health checks and `kubectl cp`; PKCS#11 modules need libstdc++.
WANTED = "base-files bash ca-certificates coreutils dash grep libstdc++6 sed tar"
MERGED = ("bin", "lib", "lib64", "sbin")
UNUSED = re.compile(r"usr/share/(man|info|locale|lintian|doc/[^/]+(?!/copyright))/|.*/gconv/")
USER = 10001


@dataclass
class Package:
    """A Debian package and the text of its control file."""

    file: Path
    control: str

    def __getitem__(self, field: str) -> str:
        return email.message_from_string(self.control).get(field, "")


def packages(
    folder: Path, names: str = WANTED, architecture: Architecture | None = None
) -> list[Package]:
    """The wanted packages and their libraries. Downloads those that the folder lacks."""
    architecture = architecture or native()
    folder.mkdir(parents=True, exist_ok=True)

    def files(name: str) -> list[Path]:
        return [
            *folder.glob(f"{name}_*_{architecture.name}.deb"),
            *folder.glob(f"{name}_*_all.deb"),
        ]

    found: dict[str, Package] = {}
    wanted = set(names.split())
    with tempfile.TemporaryDirectory() as lists:
        while new := sorted(wanted - found.keys()):
            if missing := [name for name in new if not files(name)]:
                download(missing, architecture, folder, Path(lists))
            for name in new:
                file, *others = files(name)
                if others:
                    raise Failure(f"{folder} has several versions of {name}; keep one")
                package = found[name] = Package(file, text("dpkg-deb", "--field", file))
                needs = f",{package['Pre-Depends']},{package['Depends']}"
                wanted |= set(re.findall(r", ?(lib[\w.+-]+|zlib1g|gcc-\d+-base)", needs))
    return [found[name] for name in sorted(found)]


def download(names: list[str], architecture: Architecture, folder: Path, lists: Path) -> None:
    """For another architecture, apt keeps its lists in `lists`: the system's stay as they are."""
    if architecture.is_native:
        try:
            run("apt-get", "download", *names, cwd=folder)
        except Failure as failure:
            raise Failure(f"{failure}\nRun `apt-get update`, then start again.") from None
        return
    settings = {
        "APT::Architecture": architecture.name,
        "APT::Architectures": architecture.name,
        "APT::Update::Error-Mode": "any",
        "Dir::State::Lists": lists,
        "Dir::State::status": "/dev/null",
        "Dir::Cache": lists,
    }
    apt = ["apt-get", *(f"--option={name}={value}" for name, value in settings.items())]
    if not any(lists.iterdir()):
        run(*apt, "update")
    run(*apt, "download", *names, cwd=folder)


def system(base: list[Package]) -> Tree:
    """Their files, and what their scripts and the Containerfile would add."""
    files: Tree = {}
    for package in base:
        files |= unpacked(package)
        # Where scanners for vulnerabilities look in an image without dpkg.
        files[f"var/lib/dpkg/status.d/{package['Package']}"] = lines(package.control)
    authorities = [path for path in sorted(files) if path.startswith("usr/share/ca-certificates/")]
    bundle = b"\n".join(files.pop(path).data or b"" for path in authorities)
    for name in MERGED:
        files |= {name: Entry(mode=0o777, target=f"usr/{name}"), f"usr/{name}": DIRECTORY}
    return files | {
        "etc/ssl/certs/ca-certificates.crt": Entry(bundle),
        "etc/passwd": lines(
            "root:x:0:0::/root:/bin/bash", f"keystead:x:{USER}:{USER}::/var/lib/keystead:/bin/false"
        ),
        "etc/group": lines("root:x:0:", f"keystead:x:{USER}:"),
        "etc/nsswitch.conf": lines("hosts: files dns"),
        "etc/keystead": DIRECTORY,
        # A new volume gets the owner and mode of the directory that it is mounted on.
        "var/lib/keystead": Entry(mode=0o700, owner=USER),
        "var/log/keystead": Entry(mode=0o700, owner=USER),
    }


def unpacked(package: Package) -> Tree:
    """The files of a package, with those of /bin and /lib in /usr."""
    files = {}
    data = io.BytesIO(run("dpkg-deb", "--fsys-tarfile", package.file))
    with tarfile.open(fileobj=data) as archive:
        for member in archive:
            path = posixpath.normpath(member.name)
            if path in (".", *MERGED) or UNUSED.match(path):
                continue
            if path.partition("/")[0] in MERGED:
                path = f"usr/{path}"
            if member.issym():
                files[path] = Entry(mode=0o777, target=member.linkname)
            else:
                content = archive.extractfile(member)
                files[path] = Entry(content.read() if content else None, member.mode & 0o1777)
    return files


def lines(*texts: str) -> Entry:
    """A text file."""
    return Entry("".join(f"{line}\n" for line in texts).encode())
