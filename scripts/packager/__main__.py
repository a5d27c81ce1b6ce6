"""Makes a tar.gz, a Debian package, an RPM, a wheel and an OCI image for each architecture."""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import architectures, base, emulation, formats, image, materials, versions
from .release import Release, commit_time, commit_version, help_files, source
from .tools import ROOT, Failure, run
from .tree import Entry, Tree


def arguments() -> argparse.Namespace:
    def path(name: str) -> Path:
        return Path(name).expanduser().resolve()

    parser = argparse.ArgumentParser(prog="scripts/package", description=__doc__)
    add = parser.add_argument
    add("--output", type=path, default=ROOT / "dist", metavar="DIR", help="default: dist")
    which = parser.add_mutually_exclusive_group().add_argument
    names = [*(it.name for it in architectures.ALL), "all"]
    which("--architecture", choices=names, help="default: this machine's")
    packed = "pack this program, and build none; once for each architecture"
    which("--program", type=path, action="append", default=[], metavar="FILE", help=packed)
    add("--also", type=path, action="append", default=[], metavar="FILE", help="add it as it is")
    add("--fips", action="store_true", help="make keystead-fips, which needs CMake and Go")
    add("--version", help="default: that of Cargo.toml; with the commit's time if it has no tag")
    add("--sign", metavar="KEY", help="sign SHA256SUMS with this key of GnuPG")
    add("--debs", type=path, metavar="DIR", help="keep the image's Debian packages, and reuse them")
    add("--level", type=int, choices=range(1, 10), default=9, help="of compression; default: 9")
    return parser.parse_args()


def chosen(given: argparse.Namespace) -> dict[architectures.Architecture, Path | None]:
    """The architectures, each with its program unless that must be built."""
    if given.program:
        programs = {architectures.of_program(program): program for program in given.program}
        if len(programs) < len(given.program):
            raise Failure("two programs have the same architecture")
        return {it: programs[it] for it in architectures.ALL if it in programs}
    name = given.architecture or architectures.native().name
    return {it: None for it in architectures.ALL if name in (it.name, "all")}


def check_build(fips: bool, *command: str) -> None:
    """The command ends with the program."""
    if (b" FIPS " in run(*command, "--version")) != fips:
        problem = "is not the FIPS build" if fips else "is the FIPS build: add --fips"
        raise Failure(f"{command[-1]} {problem}")


def check(given: argparse.Namespace) -> None:
    """Finds mistakes before the build, which takes long."""
    if given.output.exists() and any(given.output.iterdir()):
        raise Failure(f"{given.output} is not empty: remove it, or use --output")
    if given.version:
        versions.checked(given.version)
    if given.fips and not all(it.is_native for it in chosen(given)):
        raise Failure("the FIPS build is made only for this machine's architecture")
    for architecture, program in chosen(given).items():
        if not architecture.is_native:
            emulation.emulator(architecture)
        elif program:
            check_build(given.fips, str(program))
    for file in given.also:
        file.stat()
    if given.sign == "":
        raise Failure("--sign is empty: name a key")
    if given.sign:
        run("gpg", "--list-secret-keys", "--", given.sign)


def build(architecture: architectures.Architecture, fips: bool) -> Path:
    script = ROOT / "scripts/packager/build"
    command = [str(script), *["--fips"] * fips]
    variables = os.environ | {"KEYSTEAD_MACHINE": architecture.machine}
    done = subprocess.run(command, env=variables, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise Failure("the build failed; see above")
    return Path(done.stdout.strip())


def shared_files(
    program: Path, architecture: architectures.Architecture, fips: bool, debs: Path
) -> Tree:
    """Runs the program, which also shows that it starts with the libraries of its image."""
    with tempfile.TemporaryDirectory() as work:
        command = [*emulation.prefix(architecture, debs, Path(work, "root")), str(program)]
        check_build(fips, *command)
        return help_files(*command) | {
            "doc/keystead/copyright": source("LICENSE"),
            "keystead/tpm.conf": source("deploy/systemd/tpm.conf"),
        }


def make(given: argparse.Namespace, debs: Path, output: Path) -> None:
    version, time = given.version or commit_version(), commit_time()
    programs, layouts = chosen(given), []
    for architecture, built in programs.items():
        packages = base.packages(debs, architecture=architecture)
        crates = materials.crates(architecture, given.fips)
        program = built or build(architecture, given.fips)
        shared = shared_files(program, architecture, given.fips, debs)
        shared["doc/keystead/third-party-notices"] = Entry(materials.notices(crates))
        release = Release(program, version, time, shared, given.level, given.fips)
        with ThreadPoolExecutor() as pool:
            makers = (formats.archive, formats.deb, formats.rpm, formats.wheel)
            jobs = [pool.submit(maker, release, output) for maker in makers]
            layouts.append(image.image(release, base.system(packages), output))
            for job in jobs:
                job.result()
        which = f"-{architecture.name}" if len(programs) > 1 else ""
        sbom = output / f"{release.name}-{version}{which}.cdx.json"
        materials.sbom(release, crates, packages, sbom)
    if len(layouts) > 1:
        image.index(release, layouts, output)
    for file in given.also:
        shutil.copyfile(file, output / file.name)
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
