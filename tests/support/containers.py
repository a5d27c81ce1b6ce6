"""The packages, the manual's commands for them, and containers to run them in."""

import contextlib
import json
import os
import pathlib
import re
import secrets
import subprocess

from support.node import ROOT, clean_environment, eventually
from support.pages import blocks, shown

PACKAGES = pathlib.Path(os.environ.get("KEYSTEAD_PACKAGES", ROOT / "dist"))
PATIENCE_SECONDS = 120
# By the end of its file's name.
FORMS = ("deb", "rpm", "tar.gz", "whl")
VENV = "/opt/venv"
# systemd mounts the control groups of its namespace itself. Without Docker's filters, what the unit
# forbids is forbidden by the unit.
BOOT = "umount --recursive /sys/fs/cgroup && exec /lib/systemd/systemd"
SYSTEMD = (
    "--cap-add SYS_ADMIN --cgroupns private --tmpfs /run --env container=docker "
    "--security-opt seccomp=unconfined --security-opt apparmor=unconfined"
)


def run(*command, check=True, **how):
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, **how)
    assert not check or done.returncode == 0, f"{command}:\n{done.stdout}{done.stderr}"
    return done.stdout


def bash(script, **how):
    return run("bash", "-eo", "pipefail", "-c", script, **({"env": clean_environment()} | how))


def file_of(form, folder=PACKAGES, module=False):
    """A package of the program, or of the PKCS#11 module."""
    files = [file for file in folder.glob(f"*.{form}") if ("pkcs11" in file.name) == module]
    assert len(files) == 1, f"{folder} must have one such file, and has {files}"
    return files[0]


def install_command(form, module=False):
    """From a table of the manual. The clean root is Debian, whose packages rpm does not know."""
    page = (ROOT / "docs/start/packages.md").read_text()
    rows = re.findall(r"^\|.*?\| `([^`]*)` \|$", page, re.MULTILINE)
    [command] = [row for row in rows if f".{form}" in row and ("pkcs11" in row) == module]
    return command.replace("sudo rpm ", "sudo rpm --nodeps ")


def await_voters(run_in_node):
    def count():
        status = run_in_node("keystead cluster status --output json || echo {}")
        return sum(member["Voter"] for member in json.loads(status).get("Members", []))

    eventually(lambda: count() == 3, PATIENCE_SECONDS, lambda: f"{count()} voters")


class Machine(contextlib.AbstractContextManager):
    """A clean Debian with systemd as its first process, the packages in /new, others in /old."""

    def __init__(self, old=PACKAGES, **variables):
        self.name = f"machine-{secrets.token_hex(4)}"
        options = f"--detach --name {self.name} --hostname {self.name} --workdir /root {SYSTEMD}"
        options += f" --env PATH={VENV}/bin:/usr/local/bin:/usr/sbin:/usr/bin"
        options += "".join(f" --env {name}={value}" for name, value in variables.items())
        volumes = [f"--volume={PACKAGES}:/new:ro", f"--volume={old}:/old:ro"]
        run("docker", "run", *options.split(), *volumes, "clean", "sh", "-c", BOOT)
        self.until("systemctl is-active multi-user.target")
        self.address = self.run("hostname -I").split()[0]

    def __exit__(self, failure, *_):
        if failure:
            print(self.journal())
        run("docker", "rm", "--force", self.name)

    def run(self, script, **how):
        shell = ["bash", "-eo", "pipefail", "-c", script]
        return run("docker", "exec", "--interactive", self.name, *shell, **({"input": ""} | how))

    def holds(self, command):
        return self.run(f"{{ {command}; }} >/dev/null && echo yes", check=False) == "yes\n"

    def until(self, command):
        eventually(lambda: self.holds(command), PATIENCE_SECONDS, self.journal)

    def journal(self):
        return self.run("journalctl --lines=30 --output=cat", check=False)

    def write(self, path, text):
        self.run(f"mkdir -p $(dirname {path}) && cat >{path}", input=text)

    def prepare_for(self, form):
        """What the users of this form have already."""
        if form == "whl":
            self.run(f"python3 -m venv {VENV}")
            self.write("/etc/pip.conf", "[global]\nno-index = true\n")

    def install(self, form, folder="/new"):
        return self.run(f"cd {folder} && {install_command(form)}")

    def await_ready(self):
        get = r"exec 3<>/dev/tcp/127.0.0.1/9472 && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3"
        self.until(f"{get} && grep -x ready <&3")


def quick_start(start, use):
    """A script for the README's two terminals: it pastes what the first prints into the second."""
    commands = "\n".join(command for command, _ in shown(use))
    return f"""
        printed=$(mktemp)
        ({start}) >$printed 2>$printed.log &
        until grep -q '^# Health' $printed; do
            kill -0 $! || {{ cat $printed.log; exit 1; }}
            sleep 0.02
        done
        eval "$(grep ^export $printed)"
        {commands}"""


def first_encryption(machine, form):
    """From the package to a decrypted text, by the README."""
    start, use, *_ = blocks("README.md")["Quick start"]
    machine.install(form)
    assert machine.run(quick_start(start, use)).endswith("hello\n")


def first_encryption_by_image():
    """The same with the image and the `aws` command. `stop_image` ends the container."""
    *_, use = blocks("README.md")["Quick start"]
    printed = bash(quick_start(install_command("oci.tar"), use), cwd=PACKAGES)
    assert '"CiphertextBlob"' in printed


def stop_image():
    bash("docker ps --quiet --filter publish=9470 | xargs --no-run-if-empty docker stop")


def as_released(configuration):
    """A configuration that we ship, without the settings that the releases do not know."""
    newer = r"\[security\]\n(.+\n)+|^(directory|max_size|rotate_at|rotate_keep) = .*\n"
    return re.sub(newer, "", configuration, flags=re.MULTILINE)
