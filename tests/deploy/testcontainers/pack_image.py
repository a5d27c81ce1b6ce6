"""pack_image.py PROGRAM DEBS FOLDER: the image of scripts/package, without the other packages."""

import pathlib
import sys

from packager import base, image
from packager.release import Release, commit_time, commit_version

program, debs, folder = map(pathlib.Path, sys.argv[1:])
release = Release(program, commit_version(), commit_time(), shared={}, level=1)
image.image(release, base.system(base.packages(debs)), folder)
