"""projects.py FOLDER: installs the example projects there, by the commands of the manual.

This downloads all that the tests need, because they have no network.
"""

import os
import pathlib
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from support.node import ROOT, clean_environment
from support.pages import blocks

HERE = pathlib.Path(__file__).parent
# Each language has two blocks: the first installs the module, the second runs the example.
PAGE = blocks("docs/use/test-suites.md")
RUN_SECONDS = 900


def shell(project, commands, **more):
    """Runs commands in a project's folder, and gives what they print."""
    work = project.parent
    environment = clean_environment(
        KEYSTEAD=str(work / "clone"),
        PATH=f"{work}/venv/bin:{os.environ['PATH']}",
        # The tests run as root, with what the user has downloaded.
        MAVEN_OPTS=f"{os.environ.get('MAVEN_OPTS', '')} -Duser.home={pathlib.Path.home()}",
        # These short runs do not repay the optimising compiler.
        JDK_JAVA_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
        PYTHONPATH="",
        npm_config_ignore_scripts="true",
        **more,
    )
    done = subprocess.run(
        ["bash", "-euo", "pipefail", "-c", commands],
        cwd=project,
        env=environment,
        capture_output=True,
        text=True,
        timeout=RUN_SECONDS,
    )
    assert done.returncode == 0, f"{commands}\n{done.stdout[-9000:]}\n{done.stderr[-3000:]}"
    return done.stdout


def copy(source, target):
    built = shutil.ignore_patterns("target", "build", "node_modules", "__pycache__", "*.tgz")
    return shutil.copytree(source, target, ignore=built, dirs_exist_ok=True)


def install_python(work):
    project = copy(HERE / "python", work / "python")
    shell(project, "python3 -m venv ../venv && pip install --no-compile -r requirements.txt")
    shell(project, PAGE["Testcontainers for Python"][0])


def install_java(work):
    shell(work / "java", PAGE["Testcontainers for Java"][0])
    # This project has all dependencies of the example. Maven downloads JUnit's launcher only when
    # it looks for tests, so it looks for a tag that no test has.
    shell(copy(HERE / "java", work / "java-tests"), "mvn --batch-mode test -Dgroups=unused")


def install_node(work):
    project = copy(HERE / "node", work / "node")
    shell(project, PAGE["Testcontainers for Node.js"][0])
    shell(project, "npm install --save-dev @testcontainers/localstack@12.1.0")


def install(work):
    copy(ROOT / "testcontainers", work / "clone/testcontainers")
    copy(ROOT / "examples/testcontainers", work)
    with ThreadPoolExecutor() as pool:
        for job in [pool.submit(one, work) for one in (install_python, install_java, install_node)]:
            job.result()


if __name__ == "__main__":
    install(pathlib.Path(sys.argv[1]))
