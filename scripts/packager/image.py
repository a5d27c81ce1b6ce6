"""The container image: an archive in OCI's layout, with the manifest that older Dockers load."""

import hashlib
import json
import re
from pathlib import Path
from typing import Any

from .formats import prefix
from .product import LICENSE
from .release import Release, source
from .tools import ROOT
from .tree import Entry, Tree, compressed, tar, under

TYPE = "application/vnd.oci.image"
LABEL = "org.opencontainers.image"
Descriptor = dict[str, Any]


class Layout:
    """The files of an archive."""

    def __init__(self) -> None:
        self.files: Tree = {"oci-layout": Entry(encoded({"imageLayoutVersion": "1.0.0"}))}
        # By repository.
        self.manifests: dict[str, Descriptor] = {}

    def blob(self, kind: str, data: bytes) -> Descriptor:
        descriptor = {"mediaType": f"{TYPE}.{kind}", "digest": digest(data), "size": len(data)}
        self.files[path_of(descriptor)] = Entry(data)
        return descriptor

    def write(self, release: Release, file: Path) -> None:
        named = [
            manifest | {"annotations": names(repository, tag)}
            for repository, manifest in self.manifests.items()
            for tag in (release.version, "latest")
        ]
        index = Entry(encoded({"schemaVersion": 2, "manifests": named}))
        file.write_bytes(tar(self.files | {"index.json": index}, release.time))


def index(release: Release, layouts: list[Layout], output: Path) -> None:
    """The images of several architectures under one name, for a registry. A text file has the
    digests by which users can pull them."""
    merged = Layout()
    for layout in layouts:
        merged.files |= {path: it for path, it in layout.files.items() if path.startswith("blobs/")}
    for repository in layouts[0].manifests:
        parts = {"schemaVersion": 2, "mediaType": f"{TYPE}.index.v1+json"}
        manifests = [layout.manifests[repository] for layout in layouts]
        listed = encoded(parts | {"manifests": manifests})
        merged.manifests[repository] = merged.blob("index.v1+json", listed)
    name = f"{release.name}-{release.version}"
    merged.write(release, output / f"{name}.index.tar")
    digests = (f"{repository}@{it['digest']}\n" for repository, it in merged.manifests.items())
    (output / f"{name}.digests").write_text("".join(digests))


def image(release: Release, system: Tree, output: Path) -> Layout:
    """Two images that differ only in how they start. Of their two layers, that of the system has
    no time, so that versions share it."""
    layout, architecture = Layout(), release.architecture.name
    blob = layout.blob
    script = source("deploy/container/docker-entrypoint.sh", 0o755)
    local = prefix(release) | {"bin/docker-entrypoint.sh": script}
    archives = [tar(system, 0), tar(under("usr/local", local), release.time)]
    layers = [blob("layer.v1.tar+gzip", compressed(data, release.level)) for data in archives]
    about = {"version": release.version, "description": release.summary, "licenses": LICENSE}
    platform = {"architecture": architecture, "os": "linux"}
    labels = {"Labels": {f"{LABEL}.{name}": about[name] for name in about}}
    settings = platform | {
        "created": release.timestamp,
        "rootfs": {"type": "layers", "diff_ids": [digest(data) for data in archives]},
        "history": [{"created": release.timestamp, "created_by": "scripts/package"}] * len(layers),
    }
    parts = {"schemaVersion": 2, "mediaType": f"{TYPE}.manifest.v1+json"}
    node = instructions("Containerfile")
    starts = {release.name: node}
    if not release.fips:
        starts["keystead-localstack"] = node | instructions("localstack.Containerfile")
    for_docker = []
    for repository, said in starts.items():
        config = blob("config.v1+json", encoded(settings | {"config": defaults(said) | labels}))
        manifest = blob("manifest.v1+json", encoded(parts | {"config": config, "layers": layers}))
        layout.manifests[repository] = manifest | {"platform": platform}
        for_docker.append(
            {
                "Config": path_of(config),
                "RepoTags": [f"{repository}:{tag}" for tag in (release.version, "latest")],
                "Layers": [path_of(layer) for layer in layers],
            }
        )
    layout.files["manifest.json"] = Entry(encoded(for_docker))
    layout.write(release, output / f"{release.name}-{release.version}-{architecture}.oci.tar")
    return layout


def instructions(file: str) -> dict[str, str]:
    """Reads the last stage of a Containerfile."""
    stage = (ROOT / "deploy/container" / file).read_text().rpartition("\nFROM ")[2]
    return dict(re.findall(r"^([A-Z]+) (.*)$", stage, re.MULTILINE))


def defaults(said: dict[str, str]) -> dict[str, Any]:
    """How a container with these instructions starts."""
    return {
        "User": said["USER"],
        "WorkingDir": said["WORKDIR"],
        "Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin"],
        "ExposedPorts": {f"{port}/tcp": {} for port in said["EXPOSE"].split()},
        "Volumes": {said["VOLUME"]: {}},
        "Entrypoint": json.loads(said["ENTRYPOINT"]),
        "Cmd": json.loads(said["CMD"]),
    }


def names(repository: str, tag: str) -> dict[str, str]:
    """containerd takes the name in full, as Docker expands `keystead`."""
    return {
        f"{LABEL}.ref.name": f"{repository}:{tag}" if "localstack" in repository else tag,
        "io.containerd.image.name": f"docker.io/library/{repository}:{tag}",
    }


def digest(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def path_of(descriptor: Descriptor) -> str:
    return f"blobs/{descriptor['digest'].replace(':', '/')}"


def encoded(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()
