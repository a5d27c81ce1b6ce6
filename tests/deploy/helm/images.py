"""The images of the tests. Kubernetes pulls none: they are made here, and loaded into it."""

import hashlib
import json
import re
import subprocess
import sysconfig
from pathlib import Path

from packager import architectures, base, image
from packager.release import Release
from packager.tree import Entry, tar, under
from support.releases import CACHE
from support.tools import tool

ARCHITECTURE = architectures.native().name
DEBS = CACHE / "helm-debs"
BOTO3 = "boto3 botocore dateutil jmespath s3transfer urllib3 six.py"
UNUSED = re.compile(r"__pycache__|botocore/data/(?!kms/|sts/|s3/)[^/]+/")


def keystead(program, version, folder):
    """The image that scripts/package makes of a program, with SoftHSM."""
    stripped = folder / "keystead"
    subprocess.run(["strip", "-o", stripped, program], check=True)
    system = base.system(base.packages(DEBS, f"{base.WANTED} softhsm2"))
    image.image(Release(stripped, version, 0, {}, 1), system, folder)
    return folder / f"keystead-{version}-{ARCHITECTURE}.oci.tar"


def client(folder):
    """Debian's Python, with boto3 as it is published."""
    [needs] = [it["Depends"] for it in base.packages(DEBS, "python3") if it["Package"] == "python3"]
    python = re.search(r"python3\.\d+", needs)[0]
    system = base.system(base.packages(DEBS, f"{base.WANTED} {python} {python}-minimal"))
    site, libraries = Path(sysconfig.get_path("purelib")), {}
    for top in (site / name for name in BOTO3.split()):
        for file in [top, *top.rglob("*")]:
            if file.is_file() and not UNUSED.search(str(file)):
                libraries[str(file.relative_to(site))] = Entry(file.read_bytes())
    own = {
        "usr/bin/python3": Entry(mode=0o777, target=python),
        "client.py": Entry(Path(__file__).with_name("client.py").read_bytes()),
    }
    return archive(
        "client", system | own | under("usr/lib/python3/dist-packages", libraries), folder
    )


def seaweedfs(folder):
    weed = Entry(tool("seaweedfs").read_bytes(), 0o755)
    return archive("seaweedfs", base.system(base.packages(DEBS)) | {"usr/bin/weed": weed}, folder)


def archive(name, files, folder):
    layer = tar(files | {"tmp": Entry(mode=0o1777)}, 0)
    config = {
        "os": "linux",
        "architecture": ARCHITECTURE,
        "config": {"User": "1000", "Env": ["PATH=/usr/bin"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [f"{name}:test"], "Layers": ["layer.tar"]}]
    parts = {"config.json": json.dumps(config), "manifest.json": json.dumps(manifest)}
    parts = {path: Entry(text.encode()) for path, text in parts.items()}
    file = folder / f"{name}.tar"
    file.write_bytes(tar(parts | {"layer.tar": Entry(layer)}, 0))
    return file
