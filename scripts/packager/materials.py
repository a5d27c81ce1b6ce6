"""What a product and the image are made of: the SBOM in CycloneDX, and the licences."""

import hashlib
import json
import platform
import re
import tomllib
from collections import defaultdict
from pathlib import Path
from typing import Any
from urllib.parse import quote

from .architectures import Architecture
from .base import Package
from .product import LICENSE, Product
from .tools import ROOT, text

Crate = dict[str, Any]
NOTICE = re.compile(r"(licen[cs]e|notice)", re.IGNORECASE)
# C and C++ libraries in the program: the crate that brings each, and its directory there.
BUNDLED = {
    "aws-lc-fips-sys": "aws-lc",
    "aws-lc-sys": "aws-lc",
    "libmimalloc-sys": "c_src/mimalloc/*",
    "librocksdb-sys": "rocksdb",
}


def crates(cargo_package: str, architecture: Architecture, fips: bool = False) -> list[Crate]:
    """The crates of others that are linked: none that only tests or the build use."""
    options = ["--locked", "--edges=normal,no-proc-macro", "--prefix=none"]
    options.append(f"--package={cargo_package}")
    options.append(f"--target={architecture.machine}-unknown-linux-gnu")
    features = ["--features=keystead/fips"] * fips
    # rustls has the ordinary library compiled for the FIPS build, too, but nothing links it.
    options += [*features, *["--prune=aws-lc-sys"] * fips]
    linked = {tuple(line.split()[:2]) for line in text("cargo", "tree", *options).splitlines()}
    metadata = text("cargo", "metadata", "--locked", "--format-version=1", *features)
    known = json.loads(metadata)["packages"]
    found = [it for it in known if it["source"] and (it["name"], f"v{it['version']}") in linked]
    return sorted(found, key=lambda crate: (crate["name"], crate["version"]))


def notices(linked: list[Crate]) -> bytes:
    """Each text once, after the names of the crates that have it."""
    users = defaultdict(set)
    for crate in linked:
        own = Path(crate["manifest_path"]).parent
        folders = [own, *own.glob(BUNDLED.get(crate["name"], "licenses"))]
        files = [it for folder in folders for it in folder.glob("*") if NOTICE.match(it.name)]
        texts = [it.read_text("utf-8", "replace").strip() for it in files if it.is_file()]
        for notice in texts or [f"Licence: {crate['license']}"]:
            users[notice].add(f"{crate['name']} {crate['version']}")
    parts = (f"==== {', '.join(sorted(names))}\n\n{notice}\n" for notice, names in users.items())
    return "\n".join(sorted(parts)).encode()


def sbom(product: Product, linked: list[Crate], base: list[Package], file: Path) -> None:
    """The crates are in every package. `base` is only in the image, and empty without one."""
    locked = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    sums = {(it["name"], it["version"]): it.get("checksum") for it in locked}
    libraries = [
        component("cargo", it["name"], it["version"], sums[it["name"], it["version"]])
        # Old crates write MIT/Apache-2.0.
        | {"licenses": [{"expression": re.sub(" ?/ ?", " OR ", it["license"])}]}
        for it in linked
    ]
    kind = f"deb/{platform.freedesktop_os_release()['ID']}"
    system = [component(kind, it["Package"], it["Version"], sha256(it.file)) for it in base]
    container = {"type": "container", "name": product.name, "version": product.version}
    images = [container | {"components": system}] if system else []
    subject = component("generic", product.name, product.version, sha256(product.binary))
    subject |= {"type": product.sbom_type, "licenses": [{"expression": LICENSE}]}
    compiler = {"type": "application", "name": "rustc", "version": text("rustc", "-V").split()[1]}
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {
            "timestamp": product.timestamp,
            "component": subject,
            "tools": {"components": [compiler]},
        },
        "components": [*libraries, *images],
    }
    file.write_text(json.dumps(document, indent=1))


def component(kind: str, name: str, version: str, checksum: str) -> dict[str, Any]:
    return {
        "type": "library",
        "name": name,
        "version": version,
        "purl": f"pkg:{kind}/{quote(name)}@{quote(version, safe=':')}",
        "hashes": [{"alg": "SHA-256", "content": checksum}],
    }


def sha256(file: Path) -> str:
    with file.open("rb") as data:
        return hashlib.file_digest(data, "sha256").hexdigest()
