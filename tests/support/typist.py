"""Somebody who types."""

import os
import pty
import re
import select
import time

ANSWER_SECONDS = 60
# What is asked at a terminal.
QUESTION = re.compile(r"Passphrase or share: |Share \d of \d: |Enter \"yes\" to continue: ")


class Typist:
    """Somebody at a terminal of their own."""

    def __init__(self, command, folder, environment):
        self.pid, self.terminal = pty.fork()
        if self.pid == 0:
            os.chdir(folder)
            os.execvpe("sh", ["sh", "-c", command], environment)
        self.said, self.answered = "", 0

    def answer(self, answers):
        """Answers each question with the next answer, or with what that one gives when it is called; gives
        the exit status."""
        deadline = time.monotonic() + ANSWER_SECONDS
        while self._listen(deadline):
            asked = QUESTION.findall(self.said)
            if len(asked) > self.answered:
                answer = answers[self.answered]
                text = answer() if callable(answer) else answer
                # A terminal takes it whether or not the program listens already, and then shows it.
                time.sleep(0.1)
                os.write(self.terminal, f"{text}\n".encode())
                self.answered += 1
        return os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])

    def _listen(self, deadline):
        ready, _, _ = select.select([self.terminal], [], [], max(0, deadline - time.monotonic()))
        assert ready, f"it says nothing more:\n{self.said}"
        try:
            piece = os.read(self.terminal, 4096)
        except OSError:
            # The other side is gone.
            return False
        self.said += piece.decode()
        return bool(piece)
