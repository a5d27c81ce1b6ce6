"""How the tests of a release are started, and which of them cannot judge another program."""

import fnmatch
import os
import sys
from pathlib import Path

from support.node import ROOT
from support.tools import tool

NO_PROGRAM = "they test the release's own scripts or manual, and start no program"
PACKAGED = "they build the release's own packages and images"
LONG = "only the release's long checks ran them, with other builds or large servers"
VERSION = "they assert the release's own version or cluster version"
REFERENCE = "they compare all commands or metrics with the release's manual, so any addition fails"
EXAMPLES = "they must know each example in today's help, so any new command fails"
RUST_EXAMPLE = "they run this checkout's example for gRPC, in place of the release's"
RUNS_OF_RUST_EXAMPLE = [
    "grpc/test_examples.py::test_the_example_in_rust",
    "grpc/test_examples.py::test_the_example_in_rust_with_the_token_of_a_pod",
]
UPGRADE_WITH_RUST_EXAMPLE = (
    "test_upgrade_tokens.py::test_tokens_get_their_proof_when_all_members_know_it"
)
ALL_METRICS = (
    "monitoring/test_prometheus.py::test_names_are_as_prometheus_recommends_and_the_old_ones_stay"
)
AUDITED_UPGRADES = [
    "test_audit.py::test_an_upgrade_keeps_every_record",
    "test_audit_coverage.py::test_an_upgrade_counts_the_earlier_uses_and_leaves_no_gap",
]
DUAL_CONTROL_UPGRADES = [
    "test_dual_control.py::test_a_certificate_from_a_former_member_admits_nobody",
    "test_dual_control.py::test_it_stays_off_while_a_member_is_away_or_of_an_earlier_release",
]
TRANSIT_UPGRADE = (
    "test_transit_of_0_4.py::"
    "test_the_report_names_what_an_upgrade_widens_until_the_settings_undo_it"
)


class Layout:
    """`left_out` has the folders, files and tests for each reason. All paths start in `tests`."""

    tests: Path
    left_out: dict[str, list[str]]

    def project_of(self, file: str) -> str:
        """Returns the folder in which pytest runs a file, as a prefix of the file's path."""
        raise NotImplementedError

    def command(self, file: str, variables: list[str]) -> list[str | Path]:
        """Returns the command that starts pytest for a file, with these NAME=VALUE."""
        raise NotImplementedError

    def runs_alone(self, file: str) -> bool:
        raise NotImplementedError


class OneProject(Layout):
    """After 0.5.0, `tests` is one pytest project, which installs its tools itself."""

    def __init__(self, tests: Path) -> None:
        self.tests = tests
        self.left_out = {
            NO_PROGRAM: ["scripts", "manual/test_coverage.py"],
            PACKAGED: ["deploy/helm", "deploy/packages", "deploy/testcontainers"],
            LONG: ["long"],
            VERSION: [
                "cli/test_version.py",
                *(f"upgrades/test_{name}.py" for name in ("mixed", "upgrade", "versions")),
                "upgrades/test_rolling_upgrade.py",
                f"upgrades/{TRANSIT_UPGRADE}",
                *(f"audit/{test}" for test in AUDITED_UPGRADES),
                *(f"seals/{test}" for test in DUAL_CONTROL_UPGRADES),
            ],
            REFERENCE: ["cli/test_reference.py", ALL_METRICS],
            EXAMPLES: [
                "cli/test_examples.py::test_on_a_development_node",
                "cli/test_examples.py::test_on_a_server",
            ],
            RUST_EXAMPLE: [
                *(f"protocols/{test}" for test in RUNS_OF_RUST_EXAMPLE),
                f"upgrades/{UPGRADE_WITH_RUST_EXAMPLE}",
            ],
            "they run the tests of an earlier release": ["upgrades/test_released_tests.py"],
        }

    def project_of(self, file: str) -> str:
        return ""

    def command(self, file: str, variables: list[str]) -> list[str | Path]:
        script = '. ../scripts/lib/common.sh; run_pytest "$@"'
        shell = ["bash", "-euo", "pipefail", "-c", script, "bash"]
        return ["env", *variables, *shell, "--full", "--no-cluster"]

    def runs_alone(self, file: str) -> bool:
        return "pytest.mark.alone" in (self.tests / file).read_text()


# Each row has the files that need a tool, their variable, the tool's name and a path in the tool.
TOOLS = [
    ("archive/*", "KEYSTEAD_MINIO", "minio", ""),
    ("archive/*", "KEYSTEAD_WEED", "seaweedfs", ""),
    ("audit-verifiers/*", "AUDIT_VERIFIER", "audit_verifier", "verifier"),
    ("audit-verifiers/*", "AUDIT_WEED", "seaweedfs", ""),
    ("conformance/test_ansible.py", "KEYSTEAD_ANSIBLE", "ansible", ""),
    ("conformance/test_javascript.py", "KEYSTEAD_JS", "javascript_sdk", ""),
    ("conformance/test_object_store.py", "KEYSTEAD_OBJECT_STORE", "rust_sdk", "bin/object-store"),
    ("conformance/test_oidc.py", "KEYSTEAD_JS", "javascript_sdk", ""),
    ("conformance/test_oidc.py", "KEYSTEAD_RUST_STORY", "rust_sdk", "bin/conformance-rust-sdk"),
    ("conformance/test_rust_sdk.py", "KEYSTEAD_RUST_STORY", "rust_sdk", "bin/conformance-rust-sdk"),
    ("console/*", "KEYSTEAD_AXE", "axe", "node_modules/axe-core/axe.min.js"),
    ("deploy/*", "PATH", "helm", ".."),
    ("transit/test_recipes.py", "SPRING_VAULT", "spring_vault", ""),
    ("transit/test_transit_clients.py", "PATH", "small_clients", ""),
]
# These scripts make a network, and put a Python with the folder's clients on the path.
NETWORKS = {"clients/": "tests/clients/recipes/within", "manual/": "tests/manual/within"}


class ProjectPerFolder(Layout):
    """Up to 0.5.0, each folder is a pytest project. The release's scripts would compile its
    sources, so these tests get the Python packages and the tools of this checkout."""

    def __init__(self, tests: Path) -> None:
        self.tests = tests
        self.left_out = {
            NO_PROGRAM: ["scripts", "manual/test_coverage.py"],
            PACKAGED: ["helm", "packages", "testcontainers"],
            LONG: [
                *("arm64", "ceph", "fips", "keycloak", "kmip-clients", "libreoffice", "release"),
                *("tang-boot", "vault-clients", "kubernetes/test_api_server.py"),
            ],
            VERSION: [
                "conformance/test_version.py",
                *(f"cluster/test_{name}.py" for name in ("mixed", "upgrade", "versions")),
                *(f"cluster/{test}" for test in AUDITED_UPGRADES + DUAL_CONTROL_UPGRADES),
            ],
            REFERENCE: ["conformance/test_reference.py", ALL_METRICS],
            RUST_EXAMPLE: [*RUNS_OF_RUST_EXAMPLE, f"cluster/{UPGRADE_WITH_RUST_EXAMPLE}"],
            "after the other tests of its file, it also fails with the program 0.5.0": [
                "conformance/test_audit_commands.py::TestFiles::test_several_files_are_merged"
            ],
        }

    def project_of(self, file: str) -> str:
        return file.partition("/")[0] + "/"

    def command(self, file: str, variables: list[str]) -> list[str | Path]:
        if within := NETWORKS.get(self.project_of(file)):
            return [ROOT / within, "env", *variables, "python", "-m", "pytest"]
        found = {
            variable: os.path.normpath(tool(name) / path)
            for pattern, variable, name, path in TOOLS
            if fnmatch.fnmatch(file, pattern)
        }
        if "PATH" in found:
            found["PATH"] += f":{os.environ['PATH']}"
        return ["env", *variables, *map("=".join, found.items()), sys.executable, "-m", "pytest"]

    def runs_alone(self, file: str) -> bool:
        return file == "cluster/test_canaries.py"


def layout_of(tests: Path) -> Layout:
    return OneProject(tests) if (tests / "pyproject.toml").exists() else ProjectPerFolder(tests)
