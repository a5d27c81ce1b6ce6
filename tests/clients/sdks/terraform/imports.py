"""Reads Terraform's state, and writes for each resource a block that makes Terraform import it."""

import json
import sys

# What is made from others and cannot be looked up.
NOT_IMPORTED = {"aws_kms_ciphertext", "aws_iam_access_key"}


def imported_as(kind: str, values: dict[str, object]) -> str:
    """The id by which a resource is imported, where it is not the one that the state has."""
    match kind:
        case "aws_iam_user_policy_attachment":
            return f"{values['user']}/{values['policy_arn']}"
        case "aws_iam_group_policy_attachment":
            return f"{values['group']}/{values['policy_arn']}"
        case "aws_iam_role_policy_attachment":
            return f"{values['role']}/{values['policy_arn']}"
        case "aws_iam_user_group_membership":
            return "/".join([values["user"], *values["groups"]])
        case _:
            return values["id"]


for resource in json.load(sys.stdin)["resources"]:
    kind, name = resource["type"], resource["name"]
    if resource["mode"] == "managed" and kind not in NOT_IMPORTED:
        known_as = json.dumps(imported_as(kind, resource["instances"][0]["attributes"]))
        print(f"import {{\n  to = {kind}.{name}\n  id = {known_as}\n}}")
