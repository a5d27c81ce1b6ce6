"""The container image: an archive in OCI's layout, with the manifest that older Dockers load."""

import hashlib
import json
import re
from pathlib import Path
from typing import Any

from .formats import prefix
from .release import ARCHITECTURE, LICENSE, SUMMARY, Release, source
from .tools import ROOT
from .tree import Entry, Tree, compressed, tar, under

TYPE = "application/vnd.oci.image"
LABEL = "org.opencontainers.image"


def image(release: Release, system: Tree, output: Path) -> None:
    """Two images that differ only in how they start. Of their two layers, that of the system has
    no time, so that versions share it."""
    files: Tree = {}

    def blob(kind: str, data: bytes) -> dict[str, Any]:
        descriptor = {"mediaType": f"{TYPE}.{kind}", "digest": digest(data), "size": len(data)}
        files[path_of(descriptor)] = Entry(data)
        return descriptor

    script = source("deploy/container/docker-entrypoint.sh", 0o755)
    local = prefix(release) | {"bin/docker-entrypoint.sh": script}
    archives = [tar(system, 0), tar(under("usr/local", local), release.time)]
    layers = [blob("layer.v1.tar+gzip", compressed(data, release.level)) for data in archives]
    about = {"version": release.version, "description": SUMMARY, "licenses": LICENSE}
    platform = {"architecture": ARCHITECTURE, "os": "linux"}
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
    named, for_docker = [], []
    for repository, said in starts.items():
        config = blob("config.v1+json", encoded(settings | {"config": defaults(said) | labels}))
        manifest = blob("manifest.v1+json", encoded(parts | {"config": config, "layers": layers}))
        tags = [release.version, "latest"]
        for tag in tags:
            named.append(manifest | {"platform": platform, "annotations": names(repository, tag)})
        for_docker.append(
            {
                "Config": path_of(config),
                "RepoTags": [f"{repository}:{tag}" for tag in tags],
                "Layers": [path_of(layer) for layer in layers],
            }
        )
    files["oci-layout"] = Entry(encoded({"imageLayoutVersion": "1.0.0"}))
    files["index.json"] = Entry(encoded({"schemaVersion": 2, "manifests": named}))
    files["manifest.json"] = Entry(encoded(for_docker))
    name = f"{release.name}-{release.version}-{ARCHITECTURE}.oci.tar"
    (output / name).write_bytes(tar(files, release.time))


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


def path_of(descriptor: dict[str, Any]) -> str:
    return f"blobs/{descriptor['digest'].replace(':', '/')}"


def encoded(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()
