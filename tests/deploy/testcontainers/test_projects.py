"""Runs the projects of projects.py, which are in one folder with the image."""

import shutil

import pytest
from deploy.testcontainers.projects import HERE, PAGE, shell
from support.containers import PACKAGES, file_of, run


@pytest.fixture(scope="session")
def run_in(tmp_path_factory):
    run("docker", "load", "--input", file_of("oci.tar"))
    seed = tmp_path_factory.mktemp("seed") / "private seed.yaml"
    shutil.copy(HERE / "seed.yaml", seed)
    seed.chmod(0o600)
    settings = {
        "PRIVATE_SEED": str(seed),
        "PIP_NO_INDEX": "true",
        # Testcontainers would pull images to clean up, to check mounts and to find the host.
        "TESTCONTAINERS_RYUK_DISABLED": "true",
        "TESTCONTAINERS_CHECKS_DISABLE": "true",
        "TESTCONTAINERS_HOST_OVERRIDE": "127.0.0.1",
        "TESTCONTAINERS_CONNECTION_MODE": "docker_host",
    }

    def run_in(project, commands):
        offline = commands.replace("mvn ", "mvn --batch-mode --offline ")
        return shell(PACKAGES / project, offline, **settings)

    return run_in


def test_localstack_and_the_module_for_java(run_in):
    assert "Tests run: 6, Failures: 0, Errors: 0, Skipped: 0" in run_in("java-tests", "mvn test")


def test_the_example_for_java(run_in):
    assert "Tests run: 3, Failures: 0, Errors: 0, Skipped: 0" in run_in(
        "java", PAGE["Testcontainers for Java"][1]
    )


def test_python(run_in):
    assert " 11 passed" in run_in("python", PAGE["Testcontainers for Python"][1])


def test_node(run_in):
    assert " pass 10\n" in run_in("node", PAGE["Testcontainers for Node.js"][1])
