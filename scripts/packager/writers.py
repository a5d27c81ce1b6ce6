"""Writes a product's files to a folder as an archive, a Debian package or an RPM."""

import hashlib
import shutil
import tempfile
from pathlib import Path

from . import versions
from .product import LICENSE, Product
from .tools import run
from .tree import Entry, Tree, compressed, tar, under, write


def archive(product: Product, files: Tree, output: Path) -> None:
    """The files are in one folder, which has the name of the archive."""
    name = f"{product.file_stem}-{product.version}-{product.architecture.machine}-linux"
    packed = tar(under(name, files), product.time)
    (output / f"{name}.tar.gz").write_bytes(compressed(packed, product.level))


def deb(
    product: Product, files: Tree, output: Path, *, relations: dict[str, str], scripts: Tree
) -> None:
    """`relations` are fields such as Suggests, and `scripts` are the maintainer scripts."""
    contents = {path: entry.data or b"" for path, entry in sorted(files.items())}
    control = {
        "Package": product.name,
        "Version": versions.for_system(product.version),
        "Architecture": product.architecture.name,
        "Maintainer": "The Keystead developers",
        "Installed-Size": str(sum(map(len, contents.values())) // 1024),
        "Depends": f"libc6 (>= {product.glibc})" + ", libstdc++6" * product.needs_libstdcxx,
        **relations,
        "Section": "admin",
        "Priority": "optional",
        "Description": f"{product.summary}\n {product.description}",
    }
    sums = "".join(f"{hashlib.md5(data).hexdigest()}  {path}\n" for path, data in contents.items())
    metadata = scripts | {"control": fields(control), "md5sums": Entry(sums.encode())}
    if conffiles := "".join(f"/{path}\n" for path in contents if is_configuration(path)):
        metadata["conffiles"] = Entry(conffiles.encode())
    with tempfile.TemporaryDirectory() as work:
        root = Path(work, "root")
        write(files | under("DEBIAN", metadata), root, product.time)
        options = ["--root-owner-group", "-Zgzip", f"-z{product.level}"]
        run("dpkg-deb", *options, "--build", root, output, SOURCE_DATE_EPOCH=str(product.time))


def rpm(
    product: Product,
    files: Tree,
    output: Path,
    *,
    relations: dict[str, str],
    scripts: dict[str, Path],
    folders: list[str],
) -> None:
    """`relations` are tags such as Conflicts; rpmbuild adds the libraries that executable files
    need. `scripts` has the file of each scriptlet. The package owns the `folders`."""
    lines = [
        f"Name: {product.name}",
        f"Version: {versions.for_system(product.version)}",
        "Release: 1",
        f"Summary: {product.summary}",
        f"License: {LICENSE}",
        *(f"{tag}: {value}" for tag, value in relations.items()),
        f"%description\n{product.description}",
        *(f"%{name} -f {file}" for name, file in scripts.items()),
        "%install\ncp -a %{_topdir}/files/. %{buildroot}",
        "%files",
        "%defattr(-,root,root)",
        *(f"%dir /{folder}" for folder in folders),
        *("%config(noreplace) " * is_configuration(path) + f"/{path}" for path in sorted(files)),
    ]
    with tempfile.TemporaryDirectory() as work:
        spec = Path(work, "keystead.spec")
        spec.write_text("\n".join(lines) + "\n")
        write(files, Path(work, "files"), product.time)
        macros = {
            "_topdir": work,
            "_dbpath": f"{work}/db",
            # It would strip and compress the files again.
            "__os_install_post": "%{nil}",
            "_buildhost": "keystead",
            "_build_id_links": "none",
            "_binary_payload": f"w{product.level}.gzdio",
            "use_source_date_epoch_as_buildtime": "1",
        }
        options = [f"--define={name} {value}" for name, value in macros.items()]
        options.append(f"--target={product.architecture.machine}-linux")
        run("rpmbuild", "-bb", *options, spec, SOURCE_DATE_EPOCH=str(product.time))
        [made] = Path(work).glob("RPMS/*/*.rpm")
        shutil.move(made, output / (product.file_stem + made.name.removeprefix(product.name)))


def is_configuration(path: str) -> bool:
    """An upgrade keeps a user's changes to such a file."""
    return path.startswith("etc/")


def fields(values: dict[str, str]) -> Entry:
    """A file of `Name: value` lines."""
    return Entry("".join(f"{name}: {value}\n" for name, value in values.items()).encode())
