"""The AWS Encryption SDK's own integration tests, unchanged, from its source distribution."""

import pathlib
import re
import subprocess
import sys

import pytest
from support.node import OTHER_REGION
from support.tools import tool

pytestmark = [pytest.mark.sdk, pytest.mark.dev("the tests reach both Regions at one endpoint")]

# Where the Encryption SDK's integration tests look for their keys.
NAMES = "AWS_ENCRYPTION_SDK_PYTHON_INTEGRATION_TEST_AWS_KMS_{}"
SUITES = ["test/integration", "examples/test/legacy/test_i_mrk_aware_kms_provider.py"]
LEFT_OUT = pathlib.Path(__file__).with_name("encryption_sdk_left_out.md")


def test_the_integration_tests_pass(node, kms):
    primary = kms.create_key(MultiRegion=True)["KeyMetadata"]["Arn"]
    replica = kms.replicate_key(KeyId=primary, ReplicaRegion=OTHER_REGION)
    arns = {
        "KEY_ID": kms.create_key()["KeyMetadata"]["Arn"],
        "MRK_KEY_ID_1": primary,
        "MRK_KEY_ID_2": replica["ReplicaKeyMetadata"]["Arn"],
    }
    exports = {NAMES.format(name): arn for name, arn in arns.items()}
    left_out = re.findall(r"^- `(test/[^`]*::[^`]*)`", LEFT_OUT.read_text(), re.MULTILINE)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *SUITES]
    command += [f"--deselect={test}" for test in left_out]
    subprocess.run(command, cwd=tool("encryption_sdk_source"), env=node.shell(**exports), check=True)
