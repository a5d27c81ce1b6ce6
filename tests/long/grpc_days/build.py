"""Builds the examples into a folder, because the network of the check reaches no registry."""

import json
import pathlib
import subprocess
import sys

from support.grpc_examples import TOOLS, Example

# Go does not ask libc for the time, so libfaketime cannot move its clock. This function replaces
# `time.Now`, and reads libfaketime's file. Like libfaketime, it leaves the monotonic clock alone.
MOVED_NOW = """
func Now() Time {
	now := realNow()
	if path, isSet := syscall.Getenv("FAKETIME_TIMESTAMP_FILE"); isSet {
		text, _ := readFile(path)
		seconds, _ := atoi(text[:len(text)-1])
		now.addSec(int64(seconds))
	}
	return now
}
"""


def go_overlay(folder):
    """Writes a package `time` whose clock can move, and returns the file for `go -overlay`."""
    go_root = subprocess.check_output(["go", "env", "GOROOT"], text=True).strip()
    package = pathlib.Path(go_root, "src/time")
    sources = {"moved_now.go": f'package time\n\nimport "syscall"\n{MOVED_NOW}'}
    # The runtime fires timers on a stack on which no file can be read, so they keep the real time.
    for name, use in ("time.go", "\nfunc Now() "), ("sleep.go", "<- Now()"):
        source = (package / name).read_text()
        assert source.count(use) == 1, f"{name} has changed"
        sources[name] = source.replace(use, use.replace("Now", "realNow"))
    for name, source in sources.items():
        (folder / name).write_text(source)
    replaced = {str(package / name): str(folder / name) for name in sources}
    overlay = folder / "overlay.json"
    overlay.write_text(json.dumps({"Replace": replaced}))
    return overlay


def build_all(folder):
    for language in TOOLS:
        print(f"building the example in {language}", flush=True)
        copy = Example(language, folder / language).prepare()
        commands = copy.build_commands
        if language == "Go":
            commands = commands.replace("go build", f"go build -overlay {go_overlay(copy.folder)}")
        copy.run(commands)


if __name__ == "__main__":
    build_all(pathlib.Path(sys.argv[1]))
