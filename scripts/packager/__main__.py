"""Makes a tar.gz, a Debian package, an RPM, a wheel and an OCI image of one program."""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import base, formats, image, materials, versions
from .release import Release, commit_time, commit_version, help_files, source
from .tools import ROOT, Failure, run
from .tree import Entry


def arguments() -> argparse.Namespace:
    def path(name: str) -> Path:
        return Path(name).expanduser().resolve()

    parser = argparse.ArgumentParser(prog="scripts/package", description=__doc__)
    add = parser.add_argument
    add("--output", type=path, default=ROOT / "dist", metavar="DIR", help="default: dist")
    add("--program", type=path, metavar="FILE", help="pack this program, and build none")
    add("--fips", action="store_true", help="make keystead-fips, which needs CMake and Go")
    add("--version", help="default: that of Cargo.toml; with the commit's time if it has no tag")
    add("--sign", metavar="KEY", help="sign SHA256SUMS with this key of GnuPG")
    add("--debs", type=path, metavar="DIR", help="keep the image's Debian packages, and reuse them")
    add("--level", type=int, choices=range(1, 10), default=9, help="of compression; default: 9")
    return parser.parse_args()


def check(given: argparse.Namespace) -> None:
    """Finds mistakes before the build, which takes long."""
    if given.output.exists() and any(given.output.iterdir()):
        raise Failure(f"{given.output} is not empty: remove it, or use --output")
    if given.version:
        versions.checked(given.version)
    if given.program and (b" FIPS " in run(given.program, "--version")) != given.fips:
        problem = "is not the FIPS build" if given.fips else "is the FIPS build: add --fips"
        raise Failure(f"{given.program} {problem}")
    if given.sign == "":
        raise Failure("--sign is empty: name a key")
    if given.sign:
        run("gpg", "--list-secret-keys", "--", given.sign)


def build(fips: bool) -> Path:
    script = ROOT / "scripts/packager/build"
    command = [str(script), *["--fips"] * fips]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise Failure("the build failed; see above")
    return Path(done.stdout.strip())


def make(given: argparse.Namespace, debs: Path, output: Path) -> None:
    version, time = given.version or commit_version(), commit_time()
    packages, crates = base.packages(debs), materials.crates(given.fips)
    program = given.program or build(given.fips)
    shared = help_files(program) | {
        "doc/keystead/copyright": source("LICENSE"),
        "doc/keystead/third-party-notices": Entry(materials.notices(crates)),
    }
    release = Release(program, version, time, shared, given.level, given.fips)
    with ThreadPoolExecutor() as pool:
        makers = (formats.archive, formats.deb, formats.rpm, formats.wheel)
        jobs = [pool.submit(maker, release, output) for maker in makers]
        image.image(release, base.system(packages), output)
        for job in jobs:
            job.result()
    materials.sbom(release, crates, packages, output)
    sums = "".join(f"{materials.sha256(file)}  {file.name}\n" for file in sorted(output.iterdir()))
    (output / "SHA256SUMS").write_text(sums)
    if given.sign:
        run("gpg", "--local-user", given.sign, "--armor", "--detach-sign", output / "SHA256SUMS")


def main() -> int:
    given = arguments()
    os.umask(0o022)
    try:
        check(given)
        with tempfile.TemporaryDirectory() as debs, tempfile.TemporaryDirectory() as made:
            make(given, given.debs or Path(debs), Path(made))
            given.output.mkdir(parents=True, exist_ok=True)
            for file in sorted(Path(made).iterdir()):
                print(shutil.move(file, given.output))
    except (Failure, OSError) as failure:
        print(f"error: {failure}", file=sys.stderr)
        return 1
    return 0


sys.exit(main())
