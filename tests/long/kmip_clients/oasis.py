"""Runs a test case of OASIS, with the variations that section 4.1 of the KMIP profiles permits."""

import datetime
import re
import time

from kmip.core import enums
from kmip.core.enums import Tags
from protocols.kmip import ttlv
from protocols.kmip.ttlv import Item

KINDS = (
    "Structure Integer LongInteger BigInteger Enumeration Boolean TextString ByteString DateTime "
    "Interval"
)
SPELLINGS = {"opaqueobject": "opaquedata", "des3": "tripledes", "des33key": "tripledes"}
# A server need not have these attributes.
OPTIONAL = {"Lease Time", "Fresh", "Random Number Generator", "Operation Policy Name"}
# A server may report or leave out any of these in Query.
OF_SERVER = {"Query"}
GENERATED = {
    Tags.KEY_MATERIAL.value,
    Tags.DIGEST_VALUE.value,
    Tags.DATA.value,
    Tags.IV_COUNTER_NONCE.value,
}
GENERATING = {"Create", "CreateKeyPair", "ReKey"}
SERVER_DATES = {
    "Initial Date",
    "Last Change Date",
    "Destroy Date",
    "Compromise Date",
    "Original Creation Date",
}


def plain(name):
    name = re.sub(r"[^a-z0-9]", "", name.lower())
    return SPELLINGS.get(name, name)


TAGS = {plain(tag.name): tag.value for tag in Tags}
ENUMERATIONS = {
    plain(name): value for name, value in vars(enums).items() if hasattr(value, "__members__")
}


def number(field, word):
    if re.fullmatch(r"-?\d+|0x\w+", word):
        return int(word, 0)
    members = ENUMERATIONS[plain(field)].__members__
    return {plain(name): one.value for name, one in members.items()}[plain(word)]


class Case:
    def __init__(self, root):
        self.messages, self.variables, self.now = list(root), {}, int(time.time())
        operations = {one.get("value") for one in root.iter("Operation")}
        self.is_random = (
            bool(operations & GENERATING)
            or root.find(".//RandomIV") is not None
            # It reads a key that an earlier case has created.
            or "Register" not in operations
        )
        self.activates = "Activate" in operations

    def to_item(self, element, field=None):
        """A variable that has no value yet stays as its name."""
        tag = int(element.get("tag"), 16) if element.tag == "TTLV" else TAGS[plain(element.tag)]
        kind = 1 + KINDS.split().index(element.get("type", "Structure"))
        if kind == ttlv.STRUCTURE:
            named = element.find("AttributeName") if element.tag == "Attribute" else None
            name = None if named is None else named.get("value")
            return Item(tag, kind, [self.to_item(child, name) for child in element])
        field = field if element.tag == "AttributeValue" else element.tag
        return Item(tag, kind, self.to_value(kind, element.get("value"), field))

    def to_value(self, kind, text, field):
        if text.startswith("$NOW"):
            return self.now + int(text[4:] or 0)
        if text.startswith("$"):
            return self.variables.get(text, text)
        if kind in (ttlv.BYTES, ttlv.BIG):
            return bytes.fromhex(text)
        if kind == ttlv.DATE:
            return int(datetime.datetime.fromisoformat(text.replace(" ", "")).timestamp())
        if kind == ttlv.TEXT:
            # The files have the line breaks of the documents from which they were taken.
            return " ".join(text.split())
        return (
            text == "true"
            if kind == ttlv.BOOLEAN
            else sum(number(field, word) for word in text.split())
        )

    def run(self, wire, before_step):
        for step, (request, response) in enumerate(
            zip(self.messages[::2], self.messages[1::2], strict=True)
        ):
            before_step(step)
            asked = self.to_item(request)
            [actual] = ttlv.decode(wire.exchange(asked.encode()))
            if step == 0:
                assert (
                    actual["RESPONSE_HEADER"]["PROTOCOL_VERSION"]
                    == asked["REQUEST_HEADER"]["PROTOCOL_VERSION"]
                )
            expected, answers = response.findall("BatchItem"), actual.all("BATCH_ITEM")
            assert len(expected) == len(answers), (step, answers)
            for want, got in zip(expected, answers, strict=True):
                self.compare_item(step, want, got)

    def compare_item(self, step, element, got):
        operation, payload = element.find("Operation"), element.find("ResponsePayload")
        for field in "Operation", "UniqueBatchItemID", "ResultStatus", "ResultReason":
            if (want := element.find(field)) is not None:
                assert self.to_item(want) in got.value, (step, field, want.get("value"), got)
        if payload is None or operation.get("value") in OF_SERVER:
            return
        left, fields = list(got["RESPONSE_PAYLOAD"].value), self.to_item(payload).value
        for want in fields:
            found = next((one for one in left if self.matches(want, one)), None)
            if found is not None:
                left.remove(found)
            else:
                assert name_of(want) in OPTIONAL or name_of(want).startswith("y-"), (
                    step,
                    want,
                    left,
                )
        if operation.get("value") == "DiscoverVersions":
            # Keystead also has versions that are later than the case.
            own = self.to_item(self.messages[0])["REQUEST_HEADER"]["PROTOCOL_VERSION"]
            left = [
                one
                for one in left
                if one["PROTOCOL_VERSION_MINOR"] <= own["PROTOCOL_VERSION_MINOR"]
            ]
        # A server may have further attributes, but no further instance of an expected one.
        assert all(name_of(one) and name_of(one) not in map(name_of, fields) for one in left), (
            step,
            left,
        )

    def matches(self, want, got, attribute=""):
        if (want.tag, want.kind) != (got.tag, got.kind):
            return False
        if want.kind == ttlv.STRUCTURE:
            wanted, fields = (
                [one for one in it.value if one != ttlv.item("ATTRIBUTE_INDEX", 0)]
                for it in (want, got)
            )
            pairs = zip(wanted, fields, strict=False)
            return len(wanted) == len(fields) and all(
                self.matches(*pair, name_of(want)) for pair in pairs
            )
        if isinstance(want.value, str) and want.value.startswith("$"):
            return self.variables.setdefault(want.value, got.value) == got.value
        if want.kind == ttlv.DATE:
            # Some files have the time at which their authors ran Activate.
            is_now = self.activates and attribute == "Activation Date" and got.value >= self.now
            return attribute in SERVER_DATES or is_now or abs(want.value - got.value) < 30
        if want.tag in GENERATED and self.is_random:
            self.variables.setdefault("$DATA_0" if want.tag == Tags.DATA.value else None, got.value)
            if want.tag == Tags.IV_COUNTER_NONCE.value:
                self.variables["$IV_COUNTER_NONCE"] = got.value
            return abs(len(want.value) - len(got.value)) <= len(want.value) // 100
        return want.value == got.value


def name_of(field):
    """The name of an attribute, or else an empty text."""
    if field.tag == Tags.ATTRIBUTE.value:
        return field["ATTRIBUTE_NAME"]
    return field.value if field.tag == Tags.ATTRIBUTE_NAME.value else ""
