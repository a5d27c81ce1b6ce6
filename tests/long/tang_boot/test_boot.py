"""Debian boots under QEMU from an encrypted root, which `clevis-initramfs` unlocks."""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess

from protocols.tang.tang_site import QUICK_PASSPHRASE, Disk, enrol, gateway_of, key_id
from support.audit_trail import exported
from support.cluster import running
from support.node import eventually

# It has Debian's kernel, an initramfs that opens /dev/vda, and a static BusyBox.
GUEST = pathlib.Path(os.environ.get("TANG_GUEST", ""))
# In QEMU's user network, this address is the loopback address of the host.
HOST = "10.0.2.2"
BOOTED = "the encrypted root has started"
INIT = f"#!/bin/busybox sh\necho {BOOTED}\nexec /bin/busybox sleep 9999\n"
BOOT_SECONDS = 900


def encrypted_root(folder):
    root = folder / "root"
    for name in "bin", "sbin", "dev", "proc", "sys", "run", "etc":
        (root / name).mkdir(parents=True)
    shutil.copy(GUEST / "busybox", root / "bin")
    (root / "sbin/init").write_text(INIT)
    (root / "sbin/init").chmod(0o755)
    disk = Disk(folder / "root.img")
    disk.run(f"mkfs.ext4 -q -d {root} {disk.path} 16M && truncate --size 48M {disk.path}")
    options = f"--reduce-device-size 32M --key-file {disk.passphrase} {QUICK_PASSPHRASE}"
    disk.run(f"cryptsetup reencrypt -q --encrypt --force-offline-reencrypt {options} {disk.path}")
    return disk


@contextlib.contextmanager
def booting(disk, console):
    command = ["qemu-system-x86_64", "-m", "768", "-nodefaults", "-display", "none", "-no-reboot"]
    command += ["-kernel", GUEST / "vmlinuz", "-initrd", GUEST / "initrd.img"]
    command += ["-append", "console=ttyS0 root=/dev/mapper/root quiet"]
    command += ["-drive", f"file={disk.path},format=raw,if=virtio", "-serial", f"file:{console}"]
    command += ["-nic", "user,model=virtio-net-pci,ipv6=off", "-device", "virtio-rng-pci"]
    console.touch()
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as process:
        try:
            yield lambda: console.read_text(errors="replace")
        finally:
            process.kill()


def test_a_machine_boots_only_while_its_key_is_enabled(tmp_path):
    with running() as cluster, gateway_of(cluster.nodes, tmp_path) as gateway:
        node = cluster.nodes[0]
        machine, disk = enrol(node, gateway, "web1"), encrypted_root(tmp_path)
        # The host binds the disk, so it gives Clevis the advertisement and the guest's URL.
        config = json.loads(machine.command.split("'")[1])
        config["url"] = config["url"].replace("127.0.0.1", HOST)
        config["adv"] = machine.server.request("GET", "/adv").json()
        disk.bind(f"clevis luks bind -d DEVICE tang '{json.dumps(config)}'")

        with booting(disk, tmp_path / "first.log") as console:
            eventually(lambda: BOOTED in console(), BOOT_SECONDS, console)

        def refusals():
            records = exported(node, "--operation=DeriveSharedSecret")
            return sum(record.get("errorCode") == "DisabledException" for record in records)

        key = key_id(node, machine.alias)
        node.client().disable_key(KeyId=key)
        with booting(disk, tmp_path / "second.log") as console:
            eventually(lambda: refusals() >= 3, BOOT_SECONDS, console)
            assert BOOTED not in console()
            node.client().enable_key(KeyId=key)
            eventually(lambda: BOOTED in console(), BOOT_SECONDS, console)
