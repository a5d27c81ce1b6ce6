"""Barbican's real API, with SQLite and without Keystone, and its client."""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys

from barbicanclient.client import Client
from keystoneauth1 import noauth, session
from support.node import clean_environment, eventually
from support.vault_api import free_port, is_listening

PIPELINES = pathlib.Path(sys.prefix, "etc/barbican/barbican-api-paste.ini")
# The headers that Keystone's filter `authtoken` would set. The test's pipeline lacks that filter.
CALLER = {
    "X-Identity-Status": "Confirmed",
    "X-Project-Id": "shop",
    "X-User-Id": "ann",
    "X-Roles": "admin,member,reader",
}
DATABASE = """
[DEFAULT]
db_auto_create = true

[database]
connection = sqlite:///{folder}/barbican.sqlite
"""


class Barbican:
    """One installation. Its address and its database outlast a restart."""

    def __init__(self, folder, settings, threads):
        self.folder = folder
        self.settings = settings
        self.threads = threads
        self.port = free_port()

    @contextlib.contextmanager
    def running(self):
        """Runs the API in two processes, and gives a client."""
        settings = self.settings + DATABASE.format(folder=self.folder)
        (self.folder / "barbican.conf").write_text(settings)
        (self.folder / "paste.ini").write_text(PIPELINES.read_text().replace(" authtoken ", " "))
        options = [f"--bind=127.0.0.1:{self.port}", "--workers=2", f"--threads={self.threads}"]
        # With `--preload`, only one process creates the tables.
        command = ["gunicorn", "--paste=paste.ini", "--preload", "--timeout=600", *options]
        # Barbican also looks for its configuration in the home folder.
        environment = clean_environment(HOME=str(self.folder))
        log = self.folder / "barbican.log"
        with (
            log.open("a") as file,
            subprocess.Popen(
                command, cwd=self.folder, env=environment, stdout=file, stderr=file, process_group=0
            ) as server,
        ):
            try:
                eventually(lambda: is_listening(self.port), 120, log.read_text)
                yield self.new_client()
            finally:
                os.killpg(server.pid, signal.SIGKILL)
        eventually(lambda: not is_listening(self.port), 60, log.read_text)

    def new_client(self):
        endpoint = f"http://127.0.0.1:{self.port}"
        http = session.Session(noauth.NoAuth(endpoint), additional_headers=CALLER, timeout=600)
        return Client(session=http, endpoint=endpoint, project_id=CALLER["X-Project-Id"])
