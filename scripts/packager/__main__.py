"""Makes a tar.gz, a Debian package and an RPM of the program and of the PKCS#11 module, and a wheel
and an OCI image of the program, for each architecture. With --program or --module, it builds
nothing, and packs only the files that they name."""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import architectures, base, emulation, formats, image, materials, module, versions
from .product import Product
from .release import Release, commit_time, commit_version, help_files, source
from .tools import ROOT, Failure, run
from .tree import Entry, Tree

# The architectures of a product, each with its binary unless that must be built.
Binaries = dict[architectures.Architecture, Path | None]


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
    packed = "pack this PKCS#11 module, and build none; once for each architecture"
    add("--module", type=path, action="append", default=[], metavar="FILE", help=packed)
    add("--also", type=path, action="append", default=[], metavar="FILE", help="add it as it is")
    add("--fips", action="store_true", help="make only keystead-fips, which needs CMake and Go")
    add("--version", help="default: that of Cargo.toml; with the commit's time if it has no tag")
    add("--sign", metavar="KEY", help="sign SHA256SUMS with this key of GnuPG")
    add("--debs", type=path, metavar="DIR", help="keep the image's Debian packages, and reuse them")
    add("--level", type=int, choices=range(1, 10), default=9, help="of compression; default: 9")
    given = parser.parse_args()
    if given.module and given.architecture:
        parser.error("argument --module: not allowed with argument --architecture")
    return given


def chosen(given: argparse.Namespace, files: list[Path], plural: str) -> Binaries:
    """The named files of a product. If no product has any, the architectures to build."""
    if given.program or given.module:
        binaries = {architectures.of_binary(file): file for file in files}
        if len(binaries) < len(files):
            raise Failure(f"two {plural} have the same architecture")
        return {known: binaries[known] for known in architectures.ALL if known in binaries}
    name = given.architecture or architectures.native().name
    return {it: None for it in architectures.ALL if name in (it.name, "all")}


def chosen_programs(given: argparse.Namespace) -> Binaries:
    return chosen(given, given.program, "programs")


def chosen_modules(given: argparse.Namespace) -> Binaries:
    return {} if given.fips else chosen(given, given.module, "modules")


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
    if given.fips and given.module:
        raise Failure("the PKCS#11 module has no FIPS build: leave out --module or --fips")
    if given.fips and not all(architecture.is_native for architecture in chosen_programs(given)):
        raise Failure("the FIPS build is made only for this machine's architecture")
    for architecture, program in chosen_programs(given).items():
        if not architecture.is_native:
            emulation.emulator(architecture)
        elif program:
            check_build(given.fips, str(program))
    for library in filter(None, chosen_modules(given).values()):
        module.check(library)
    for file in given.also:
        file.stat()
    if given.sign == "":
        raise Failure("--sign is empty: name a key")
    if given.sign:
        run("gpg", "--list-secret-keys", "--", given.sign)


def build(architecture: architectures.Architecture, *options: str) -> Path:
    command = [str(ROOT / "scripts/packager/build"), *options]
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


def sbom_name(product: Product, binaries: Binaries) -> str:
    """Names the architecture only if there are several."""
    which = f"-{product.architecture.name}" if len(binaries) > 1 else ""
    return f"{product.file_stem}-{product.version}{which}.cdx.json"


def pack_programs(
    given: argparse.Namespace, version: str, time: int, debs: Path, output: Path
) -> None:
    programs = chosen_programs(given)
    layouts = []
    for architecture, built in programs.items():
        packages = base.packages(debs, architecture=architecture)
        crates = materials.crates("keystead", architecture, given.fips)
        program = built or build(architecture, *["--fips"] * given.fips)
        shared = shared_files(program, architecture, given.fips, debs)
        shared["doc/keystead/third-party-notices"] = Entry(materials.notices(crates))
        release = Release(program, version, time, shared, given.level, given.fips)
        with ThreadPoolExecutor() as pool:
            makers = (formats.archive, formats.deb, formats.rpm, formats.wheel)
            jobs = [pool.submit(maker, release, output) for maker in makers]
            layouts.append(image.image(release, base.system(packages), output))
            for job in jobs:
                job.result()
        materials.sbom(release, crates, packages, output / sbom_name(release, programs))
    if len(layouts) > 1:
        image.index(release, layouts, output)


def pack_modules(given: argparse.Namespace, version: str, time: int, output: Path) -> None:
    libraries = chosen_modules(given)
    for architecture, library in libraries.items():
        crates = materials.crates(module.NAME, architecture)
        if library is None:
            library = build(architecture, "--module")
            module.check(library)
        documents = module.documents(materials.notices(crates))
        product = module.Module(library, version, time, documents, given.level)
        for maker in (module.archive, module.deb, module.rpm):
            maker(product, output)
        materials.sbom(product, crates, [], output / sbom_name(product, libraries))


def make(given: argparse.Namespace, debs: Path, output: Path) -> None:
    version = given.version or commit_version()
    time = commit_time()
    # The module is first, so that its check does not fail after the longer build of the program.
    pack_modules(given, version, time, output)
    pack_programs(given, version, time, debs, output)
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
