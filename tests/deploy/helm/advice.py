"""An operator who runs the commands that the program prints."""

import re

from deploy.helm.namespace import CHART

COMMAND = re.compile(r"^ {5}((?:helm|kubectl) .*)", re.MULTILINE)


def run_steps(here, printed, prelude=""):
    """Returns what the commands print. Several Jobs may print the same one."""
    script = "\n".join(dict.fromkeys(COMMAND.findall(printed)))
    assert script, printed
    output = here.sh(prelude + script.replace("CHART", CHART).replace("VALUES", "values.yaml"))
    print(output)
    return output


def follow_advice(here, printed, prelude=""):
    """Goes on until nothing is left to do, and returns all that was printed."""
    print(printed)
    outputs = [printed]
    while COMMAND.search(outputs[-1]):
        outputs.append(run_steps(here, outputs[-1], prelude))
        assert "nothing was changed" not in outputs[-1]
    here.await_ready()
    return "".join(outputs)


def job_log(here, job="keystead-recover"):
    has_ended = "jsonpath='{.status.conditions[0].status}'=True"
    here.sh(f"kubectl wait job/{job} --for={has_ended} --timeout 4m")
    return here.sh(f"kubectl logs job/{job} --container recover")


def upload(here, file):
    here.sh("kubectl wait job/keystead-recover --for=jsonpath='{.status.ready}'=1 --timeout 4m")
    store = "cat >/upload/part && mv /upload/part /upload/backup"
    here.sh(f"kubectl exec -i job/keystead-recover --container recover -- sh -c '{store}' <{file}")
