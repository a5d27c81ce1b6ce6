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
    """Two layers. That of the system has no time, so that versions share it."""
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
    settings = platform | {
        "created": release.timestamp,
        "config": defaults() | {"Labels": {f"{LABEL}.{name}": about[name] for name in about}},
        "rootfs": {"type": "layers", "diff_ids": [digest(data) for data in archives]},
        "history": [{"created": release.timestamp, "created_by": "scripts/package"}] * len(layers),
    }
    config = blob("config.v1+json", encoded(settings))
    parts = {"schemaVersion": 2, "mediaType": f"{TYPE}.manifest.v1+json"}
    manifest = blob("manifest.v1+json", encoded(parts | {"config": config, "layers": layers}))
    tags = [release.version, "latest"]
    named = [manifest | {"platform": platform, "annotations": names(tag)} for tag in tags]
    for_docker = {
        "Config": path_of(config),
        "RepoTags": [f"keystead:{tag}" for tag in tags],
        "Layers": [path_of(layer) for layer in layers],
    }
    files["oci-layout"] = Entry(encoded({"imageLayoutVersion": "1.0.0"}))
    files["index.json"] = Entry(encoded({"schemaVersion": 2, "manifests": named}))
    files["manifest.json"] = Entry(encoded([for_docker]))
    name = f"keystead-{release.version}-{ARCHITECTURE}.oci.tar"
    (output / name).write_bytes(tar(files, release.time))


def defaults() -> dict[str, Any]:
    """How a container starts: as the last stage of the Containerfile says."""
    stage = (ROOT / "deploy/container/Containerfile").read_text().rpartition("\nFROM ")[2]
    said = dict(re.findall(r"^([A-Z]+) (.*)$", stage, re.MULTILINE))
    return {
        "User": said["USER"],
        "WorkingDir": said["WORKDIR"],
        "Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin"],
        "ExposedPorts": {f"{port}/tcp": {} for port in said["EXPOSE"].split()},
        "Volumes": {said["VOLUME"]: {}},
        "Entrypoint": json.loads(said["ENTRYPOINT"]),
        "Cmd": json.loads(said["CMD"]),
    }


def names(tag: str) -> dict[str, str]:
    """containerd takes the name in full, as Docker expands `keystead`."""
    return {
        f"{LABEL}.ref.name": tag,
        "io.containerd.image.name": f"docker.io/library/keystead:{tag}",
    }


def digest(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def path_of(descriptor: dict[str, Any]) -> str:
    return f"blobs/{descriptor['digest'].replace(':', '/')}"


def encoded(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()
