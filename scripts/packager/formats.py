"""The program's archive, Debian package, RPM and wheel. Each function writes one to a folder."""

import sys
import tempfile
from pathlib import Path

from . import versions, writers
from .product import LICENSE
from .release import COMPLETIONS, Release, source
from .tools import ROOT, run
from .tree import Entry, Tree, under, write
from .writers import fields

CONFIGURATION = "etc/keystead/keystead.toml"
UNITS = sorted((ROOT / "deploy/systemd").glob("*.service"))
# The scripts in deploy/packages, and their names for dpkg and for rpm.
SCRIPTS = [
    ("before-install", "preinst", "pre"),
    ("after-install", "postinst", "post"),
    ("before-removal", "prerm", "preun"),
    ("after-removal", "postrm", "postun"),
]


def archive(release: Release, output: Path) -> None:
    """Laid out for /usr/local. The units and the configuration are examples there."""
    examples = {
        unit.name: Entry(unit.read_bytes().replace(b"/usr/bin/", b"/usr/local/bin/"))
        for unit in UNITS
    } | {
        "keystead.toml": source("deploy/packages/keystead.toml"),
        "create-user": source("deploy/packages/before-install", 0o755),
    }
    writers.archive(release, prefix(release) | under("share/keystead", examples), output)


def deb(release: Release, output: Path) -> None:
    """For Debian and Ubuntu."""
    files = installed(release)
    files["usr/share/zsh/vendor-completions/_keystead"] = files.pop(
        f"usr/share/{COMPLETIONS['zsh']}"
    )
    relations = {"Pre-Depends": "passwd", "Suggests": "ca-certificates"}
    # The two builds have the same files.
    relations |= dict.fromkeys(("Conflicts", "Replaces"), other_build(release))
    scripts = {name: source(f"deploy/packages/{file}", 0o755) for file, name, _ in SCRIPTS}
    writers.deb(release, files, output, relations=relations, scripts=scripts)


def rpm(release: Release, output: Path) -> None:
    """For Red Hat, Fedora and SUSE."""
    files = installed(release)
    relations = {
        "Conflicts": other_build(release),
        "Requires(pre)": "/usr/sbin/useradd, /usr/bin/install",
    }
    scripts = {name: ROOT / "deploy/packages" / file for file, _, name in SCRIPTS}
    folders = [
        "usr/share/doc/keystead",
        *sorted({str(Path(path).parent) for path in files if "/doc/keystead/docs/" in path}),
        *["usr/share/keystead"] * ("usr/share/keystead/tpm.conf" in files),
    ]
    writers.rpm(release, files, output, relations=relations, scripts=scripts, folders=folders)


def wheel(release: Release, output: Path) -> None:
    """Has no Python code: pip puts the program beside `python`."""
    version = versions.for_python(release.version)
    name = f"{release.name.replace('-', '_')}-{version}"
    system = "linux" if release.needs_libstdcxx else f"manylinux_{release.glibc.replace('.', '_')}"
    about = {
        "Name": release.name,
        "Version": version,
        "Summary": release.summary,
        "License": LICENSE,
    }
    form = {"Generator": "keystead", "Root-Is-Purelib": "false"}
    form["Tag"] = f"py3-none-{system}_{release.architecture.machine}"
    files = under(f"{name}.data/data/share", release.shared) | {
        f"{name}.data/scripts/keystead": release.executable,
        f"{name}.dist-info/METADATA": fields({"Metadata-Version": "2.1"} | about),
        f"{name}.dist-info/WHEEL": fields({"Wheel-Version": "1.0"} | form),
    }
    with tempfile.TemporaryDirectory() as work:
        root = Path(work, "root")
        write(files, root, release.time)
        pack: list[str | Path] = [sys.executable, "-m", "wheel", "pack", root, "--dest-dir", output]
        run(*pack, SOURCE_DATE_EPOCH=str(release.time))


def other_build(release: Release) -> str:
    return "keystead" if release.fips else "keystead-fips"


def prefix(release: Release) -> Tree:
    """What belongs into /usr or /usr/local."""
    return {"bin/keystead": release.executable} | under("share", release.shared)


def installed(release: Release) -> Tree:
    """The files of a system's package."""
    units = {f"lib/systemd/system/{unit.name}": Entry(unit.read_bytes()) for unit in UNITS}
    files = under("usr", prefix(release) | units)
    return files | {CONFIGURATION: source("deploy/packages/keystead.toml")}
