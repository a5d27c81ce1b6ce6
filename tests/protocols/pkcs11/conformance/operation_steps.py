"""Steps that read objects, search for them, and sign (sections 5.7 and 5.13)."""

from protocols.pkcs11.conformance.library import WORD, pack
from protocols.pkcs11.conformance.model import Signing
from protocols.pkcs11.conformance.schemes import (
    SCHEMES,
    UNKNOWN_MECHANISMS,
    WRONG_PARAMETERS,
    mechanisms_of,
)
from protocols.pkcs11.conformance.standard import (
    CKA,
    CKF_ENCRYPT,
    CKF_FIND_OBJECTS,
    CKF_SIGN,
    CKO,
    CKR,
    NULL,
    UNAVAILABLE_INFORMATION,
)

VENDOR_ATTRIBUTE = 0x8000_1234


def get_attribute_value(model):
    library = model.library
    handle, _ = model.pick_session()
    target = model.pick_object()
    attributes = model.objects.get(target, {})
    errors = set() if attributes else {CKR.OBJECT_HANDLE_INVALID}
    fields = []
    # For each attribute: its buffer, and its value or None if the module cannot return it.
    expected = []
    for attribute in model.rng.choices([*CKA, VENDOR_ATTRIBUTE], k=model.rng.randrange(5)):
        value = attributes.get(attribute, CKR.ATTRIBUTE_TYPE_INVALID)
        capacity = model.pick_capacity(len(value) if isinstance(value, bytes) else 8)
        buffer = NULL if capacity is None else library.space(capacity)
        fields += [attribute, buffer, 12345 if capacity is None else capacity]
        if isinstance(value, bytes) and buffer and capacity < len(value):
            value = CKR.BUFFER_TOO_SMALL
        if attributes and not isinstance(value, bytes):
            errors.add(value)
        expected.append((buffer, value if isinstance(value, bytes) else None))
    template = library.put_numbers(*fields)
    if fields:
        template = model.sometimes_null(template, errors)
    model.call("C_GetAttributeValue", handle, target, template, len(expected), errors=errors)
    if handle not in model.sessions or not attributes or not template:
        return
    # Every attribute is processed, also after one that failed.
    lengths = library.read_numbers(template, len(fields))[2::3]
    for (buffer, value), length in zip(expected, lengths, strict=True):
        right_length = UNAVAILABLE_INFORMATION if value is None else len(value)
        model.require(length == right_length, f"the length {length} must be {right_length}")
        if buffer and value:
            model.require(library.read(buffer, length) == value, "an attribute's value is wrong")


def get_object_size(model):
    handle, _ = model.pick_session()
    target = model.pick_object()
    errors = set() if target in model.objects else {CKR.OBJECT_HANDLE_INVALID}
    size = model.sometimes_null(model.library.space(WORD), errors)
    if model.call("C_GetObjectSize", handle, target, size, errors=errors, is_stub=True) == CKR.OK:
        model.require(model.library.read_number(size) > 0, "an object has a size")


def pick_template(model):
    """Returns attributes of one object, some of them changed or from another object."""
    objects = list(model.objects.values())
    source = model.rng.choice(objects)
    template = []
    for _ in range(model.rng.randrange(4)):
        if model.chance(0.1):
            source = model.rng.choice(objects)
        readable = [item for item in source.items() if isinstance(item[1], bytes)]
        attribute, value = model.rng.choice(readable)
        if attribute in {CKA.LABEL, CKA.ID, CKA.SUBJECT} and model.chance(0.5):
            value = model.rng.choice([value[:-1], value + b"\0", b""])
        template.append((attribute, value))
    return template


def find_objects_init(model):
    handle, state = model.pick_session(lambda state: state.unfound is None)
    errors = set() if state.unfound is None else {CKR.OPERATION_ACTIVE}
    template = pick_template(model)
    pointer = NULL
    if template:
        pointer = model.sometimes_null(model.library.put_template(template), errors)
    if model.call("C_FindObjectsInit", handle, pointer, len(template), errors=errors) == CKR.OK:
        state.unfound = {
            target
            for target, attributes in model.objects.items()
            if all(attributes[attribute] == value for attribute, value in template)
        }


def find_objects(model):
    library = model.library
    handle, state = model.pick_session(lambda state: state.unfound is not None)
    errors = {CKR.OPERATION_NOT_INITIALIZED} if state.unfound is None else set()
    capacity = model.rng.choice([0, 1, 2, 5, 100])
    handles = library.space(capacity * WORD)
    if capacity:
        handles = model.sometimes_null(handles, errors)
    count = model.sometimes_null(library.space(WORD), errors)
    if model.call("C_FindObjects", handle, handles, capacity, count, errors=errors) != CKR.OK:
        return
    found_count = library.read_number(count)
    model.require(found_count == min(capacity, len(state.unfound)), "the count is wrong")
    found = set(library.read_numbers(handles, found_count))
    model.require(len(found & state.unfound) == found_count, f"{found} are the wrong objects")
    state.unfound -= found


def find_objects_final(model):
    handle, state = model.pick_session(lambda state: state.unfound is not None)
    errors = {CKR.OPERATION_NOT_INITIALIZED} if state.unfound is None else set()
    if model.call("C_FindObjectsFinal", handle, errors=errors) == CKR.OK:
        state.unfound = None


def key_of(model, target):
    """Returns the key of a private key's handle, and None for any other handle."""
    attributes = model.objects.get(target, {})
    if attributes.get(CKA.CLASS) != pack(CKO.PRIVATE_KEY):
        return None
    return model.keys[attributes[CKA.LABEL]]


def key_errors(model, target, mechanism):
    attributes = model.objects.get(target)
    if attributes is None or attributes[CKA.CLASS] == pack(CKO.CERTIFICATE):
        return {CKR.KEY_HANDLE_INVALID}
    if mechanism.type not in mechanisms_of(model.keys[attributes[CKA.LABEL]].type):
        # The mechanism is also missing from the key's CKA_ALLOWED_MECHANISMS.
        errors = {CKR.KEY_TYPE_INCONSISTENT, CKR.MECHANISM_INVALID}
    else:
        errors = set()
    return errors if key_of(model, target) else errors | {CKR.KEY_FUNCTION_NOT_PERMITTED}


def pick_data(model, scheme):
    data = model.rng.randbytes(model.rng.choice([0, 1, 20, 32, 51, 64, 65, 300, 4096, 4097]))
    return scheme.data_for(data) if model.chance(0.85) else data


def sign_init(model):
    handle, state = model.pick_session(lambda state: not state.signing)
    errors = {CKR.OPERATION_ACTIVE} if state.signing else set()
    private_keys = [target for target in model.objects if key_of(model, target)]
    target = model.rng.choice(private_keys) if model.chance(0.85) else model.pick_object()
    key = key_of(model, target)
    fitting = [scheme for scheme in SCHEMES if key and scheme.key_type == key.type]
    scheme = model.rng.choice(fitting if fitting and model.chance(0.9) else SCHEMES)
    mechanism = scheme.mechanism
    if model.chance(0.05):
        mechanism = model.rng.choice(UNKNOWN_MECHANISMS)
        errors.add(CKR.MECHANISM_INVALID)
    elif model.chance(0.1):
        mechanism = model.rng.choice(WRONG_PARAMETERS)
        errors.add(CKR.MECHANISM_PARAM_INVALID)
    errors |= key_errors(model, target, mechanism)
    pointer = mechanism.put(model.library)
    model.history.append(f"# {mechanism} with {key and key.spec}"[:200])
    if model.call("C_SignInit", handle, pointer, target, errors=errors) == CKR.OK:
        state.signing = Signing(scheme, key, pick_data(model, scheme))


def cancel(model):
    handle, state = model.pick_session()
    if model.chance(0.4):
        flags = CKF_SIGN
        optional = set() if state.signing else {CKR.OPERATION_NOT_INITIALIZED}
        result = model.call("C_SignInit", handle, NULL, 0, optional=optional)
    else:
        flags = sum(flag for flag in (CKF_SIGN, CKF_FIND_OBJECTS, CKF_ENCRYPT) if model.chance(0.5))
        result = model.call("C_SessionCancel", handle, flags)
    if result == CKR.OK and flags & CKF_SIGN:
        state.signing = None
    if result == CKR.OK and flags & CKF_FIND_OBJECTS:
        state.unfound = None


def put_data(model, data, errors):
    if not data and model.chance(0.5):
        return NULL
    pointer = model.library.put(data)
    return model.sometimes_null(pointer, errors) if data else pointer


def sign_update(model):
    handle, state = model.pick_session(lambda state: state.signing)
    signing = state.signing
    errors = set()
    optional = set()
    if signing:
        rest = signing.planned[len(signing.taken) :]
        part = rest if model.chance(0.7) else rest[: model.rng.randint(0, len(rest))]
        # The module may refuse too much data now, or at the end.
        if len(signing.taken + part) > signing.scheme.lengths(signing.key)[1]:
            optional.add(CKR.DATA_LEN_RANGE)
        if signing.asked_length:
            optional.add(CKR.OPERATION_ACTIVE)
    else:
        part = b"part"
        errors.add(CKR.OPERATION_NOT_INITIALIZED)
    arguments = [handle, put_data(model, part, errors), len(part)]
    result = model.call("C_SignUpdate", *arguments, errors=errors, optional=optional)
    if result == CKR.OK:
        signing.taken += part
        signing.has_parts = True
    else:
        state.signing = None


def sign(model):
    handle, state = model.pick_session(lambda state: state.signing and not state.signing.has_parts)
    signing = state.signing
    errors = set()
    if signing and signing.has_parts:
        # The standard forbids this call, but names no error for it.
        errors = {CKR.OPERATION_ACTIVE, CKR.OPERATION_NOT_INITIALIZED, CKR.FUNCTION_FAILED}
    data = signing.planned if signing else b"data"
    arguments = [handle, put_data(model, data, errors), len(data)]
    ask_for_signature(model, state, "C_Sign", arguments, data, errors)


def sign_final(model):
    handle, state = model.pick_session(lambda state: state.signing and state.signing.has_parts)
    data = state.signing.taken if state.signing else b""
    ask_for_signature(model, state, "C_SignFinal", [handle], data, set())


def ask_for_signature(model, state, function, arguments, data, errors):
    """Follows section 5.2, and the rule for which results end the operation."""
    library = model.library
    signing = state.signing
    size = signing.key.signature_size if signing else 64
    capacity = model.pick_capacity(size)
    buffer = NULL if capacity is None else library.space(capacity)
    length = library.space(WORD) if capacity is None else library.put_numbers(capacity)
    length = model.sometimes_null(length, errors)
    optional = set()
    if not signing:
        errors.add(CKR.OPERATION_NOT_INITIALIZED)
    else:
        # A call that asks only for the length need not look at the data.
        (errors if buffer else optional).update(signing.scheme.errors_for(signing.key, data))
        if buffer and length and capacity < size:
            errors.add(CKR.BUFFER_TOO_SMALL)
        if signing.asked_length not in {None, function}:
            optional.add(CKR.OPERATION_ACTIVE)
    result = model.call(function, *arguments, buffer, length, errors=errors, optional=optional)
    if result in {CKR.OK, CKR.BUFFER_TOO_SMALL}:
        model.require(library.read_number(length) == size, "the signature's length is wrong")
    if result == CKR.BUFFER_TOO_SMALL or (result == CKR.OK and not buffer):
        signing.asked_length = function
        return
    if result == CKR.OK:
        is_accepted = signing.scheme.accepts(signing.key, data, library.read(buffer, size))
        model.require(is_accepted, f"the signature of {signing.scheme} is wrong")
        model.answers["signatures", CKR.OK] += 1
    state.signing = None


WEIGHTS = {
    get_attribute_value: 10,
    get_object_size: 1,
    find_objects_init: 5,
    find_objects: 7,
    find_objects_final: 3,
    sign_init: 18,
    cancel: 3,
    sign_update: 9,
    sign: 12,
    sign_final: 9,
}
