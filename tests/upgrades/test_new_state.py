"""Whatever the replicated state has gained since the last release names a later cluster version.

A member of that release would drop a new field in silence. These tests compare the sources with
those of the release; test_mixed.py compares the results of `apply`.
"""

import re
import subprocess

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from grpc_tools import protoc
from support.node import ROOT
from support.releases import CLUSTER_VERSION, FOURTH, LAST

pytestmark = pytest.mark.core

PROTOS, SOURCES = "proto/keystead/state", "crates/core/state-machine/src"
# Where the state machine was up to 0.6.0.
FORMER_SOURCES = "crates/state/src"
NOTE = re.compile(rf"cluster\s+version\s+{CLUSTER_VERSION}\b", re.IGNORECASE)
ADVICE = f'make these depend on "cluster version {CLUSTER_VERSION}", and say so in their comments'
# The lists of a descriptor that lead to fields and to the values of enums.
CHILDREN = "message_type", "nested_type", "enum_type", "field", "value"


def check_out(release, folder):
    command = ["git", "archive", release.commit, PROTOS, "crates/*state*/src/*"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True)
    if done.returncode != 0:
        pytest.skip("this clone lacks the history that has the released protos")
    subprocess.run(["tar", "-x"], input=done.stdout, cwd=folder, check=True)
    if (folder / FORMER_SOURCES).exists():
        (folder / SOURCES).parent.mkdir(parents=True)
        (folder / FORMER_SOURCES).rename(folder / SOURCES)
    return folder


@pytest.fixture
def released(tmp_path):
    return check_out(LAST, tmp_path)


def members(descriptor, scope, path=()):
    """Yields each field and each value of an enum, with its scope and its path in the file."""
    for kind, children in descriptor.ListFields():
        for index, child in enumerate(children if kind.name in CHILDREN else []):
            place = *path, kind.number, index
            if hasattr(child, "number"):
                yield scope, child, place
            else:
                yield from members(child, f"{scope}.{child.name}", place)


def schema(root, out):
    """Returns the comment of each member, by its scope, its number and its type."""
    files = map(str, (root / PROTOS).rglob("*.proto"))
    options = f"-I{root}/proto", f"-o{out}", "--include_source_info"
    assert protoc.main(["protoc", *options, *files]) == 0
    comments = {}
    for file in FileDescriptorSet.FromString(out.read_bytes()).file:
        places = {
            tuple(place.path): place.leading_comments + place.trailing_comments
            for place in file.source_code_info.location
        }
        for scope, member, path in members(file, file.package):
            form = [getattr(member, name, None) for name in ("label", "type", "type_name")]
            comments[scope, member.number, *form] = places.get(path, "")
    return comments


def unmarked_fields(released):
    """A new message needs no mark: the field or the row that holds it is new, too."""
    old, new = (schema(root, released / "descriptors") for root in (released, ROOT))
    scopes = {scope for scope, *_ in old}
    added = (member for member in new.keys() - old.keys() if member[0] in scopes)
    return {member[:2] for member in added if not NOTE.search(new[member])}


def unmarked_rows(released):
    tag = re.compile(r"((?:^//.*\n)*)^.*const (\w+): u8 = (\w+);", re.MULTILINE)
    old, new = (tag.findall((root / SOURCES / "rows.rs").read_text()) for root in (released, ROOT))
    known = {value for _, _, value in old}
    return {name for note, name, value in new if value not in known and not NOTE.search(note)}


def versions(root):
    text = "".join(file.read_text() for file in (root / SOURCES).rglob("*.rs"))
    constants = re.findall(r"const (\w+_VERSION): u32 = (\d+);", text)
    return {name: int(number) for name, number in constants}


def test_each_new_field_and_row_names_the_new_cluster_version(released):
    assert unmarked_fields(released) | unmarked_rows(released) == set(), ADVICE


def test_no_feature_joins_or_leaves_a_released_cluster_version(released):
    old, new = versions(released), versions(ROOT)
    assert old.pop("CLUSTER_VERSION") == LAST.cluster_version
    assert new.pop("CLUSTER_VERSION") == CLUSTER_VERSION > LAST.cluster_version
    assert {name: number for name, number in new.items() if number != CLUSTER_VERSION} == old


def test_the_comparison_finds_what_an_earlier_release_lacks(tmp_path):
    earlier = check_out(FOURTH, tmp_path)
    assert ("keystead.state.v1.Command", 158) in unmarked_fields(earlier)
    assert "TOKEN" in unmarked_rows(earlier)
