"""A small disk that loses what was not synced when its power is cut.

It is ext4 on a loop device. A cut shuts the file system down without flushing its journal, as
xfstests does, and the next mount replays the journal. A sync of any file commits the whole
journal, so an unsynced creation or rename is lost only if nothing on that disk was synced after it.
"""

import fcntl
import os
import pathlib
import struct
import uuid
from collections.abc import Callable

# From linux/ext4.h.
EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2
# By default, ext4 commits every five seconds, and writes out a file that replaces another.
MOUNT_OPTIONS = "loop,commit=3600,noauto_da_alloc,data=writeback"
MKFS = "PATH=$PATH:/usr/sbin mkfs.ext4 -q -m 0 -b 4096 -E lazy_itable_init=0,lazy_journal_init=0"


class NotOwnDiskError(Exception):
    pass


class Disk:
    def __init__(
        self, run: Callable[[str], object], root: str, images: str, folder: str, size: int
    ) -> None:
        """Mounts a new disk at `folder`, and keeps its image in the folder `images`.

        `run` runs a line in a shell of the disk's machine. This process sees that machine's files
        below `root`.
        """
        self.run, self.folder, self.size = run, folder, size
        self.path = pathlib.Path(root + folder)
        self.image = pathlib.PurePath(images, f"{uuid.uuid4()}.ext4")
        run(f"mkdir -p {images} {folder} && truncate --size {size} {self.image}")
        run(f"{MKFS} {self.image}")
        self.mount()

    def mount(self) -> None:
        self.run(f"mount -o {MOUNT_OPTIONS} {self.image} {self.folder}")

    def open_own(self) -> int:
        """Opens the disk's folder, and proves that its file system is the one in this image."""
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        device = os.fstat(descriptor).st_dev
        number = f"{os.major(device)}:{os.minor(device)}"
        backing = pathlib.Path(f"/sys/dev/block/{number}/loop/backing_file")
        if backing.exists() and backing.read_text().strip().endswith(self.image.name):
            return descriptor
        os.close(descriptor)
        raise NotOwnDiskError(f"{self.folder} is not on {self.image}")

    def cut_power(self) -> None:
        """From now on, nothing reaches the disk."""
        descriptor = self.open_own()
        try:
            flags = struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH)
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, flags)
        finally:
            os.close(descriptor)

    def restore_power(self) -> None:
        """No process may have a file of the disk open."""
        self.run(f"umount {self.folder}")
        self.mount()

    def fill(self, name: str) -> None:
        """Creates a file that leaves a hundredth of the disk free."""
        folder = self.open_own()
        try:
            space = os.fstatvfs(folder)
            with open(os.open(name, os.O_WRONLY | os.O_CREAT, dir_fd=folder), "wb") as file:
                length = space.f_bavail * space.f_frsize - self.size // 100
                os.posix_fallocate(file.fileno(), 0, length)
        finally:
            os.close(folder)
