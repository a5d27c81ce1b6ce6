"""Steps that call the functions for the library, the slot and the sessions (sections 5.4 to 5.6).

Each step makes a call with random arguments, lets the model judge it, and updates the model.
"""

from protocols.pkcs11.conformance.library import SLOT, WORD, pack, unpack
from protocols.pkcs11.conformance.model import SessionState
from protocols.pkcs11.conformance.schemes import SCHEMES
from protocols.pkcs11.conformance.standard import (
    CKA,
    CKF_ASYNC_SESSION,
    CKF_DONT_BLOCK,
    CKF_FIND_OBJECTS,
    CKF_LIBRARY_CANT_CREATE_OS_THREADS,
    CKF_LOGIN_REQUIRED,
    CKF_OS_LOCKING_OK,
    CKF_RNG,
    CKF_RW_SESSION,
    CKF_SERIAL_SESSION,
    CKF_SIGN,
    CKF_TOKEN_INITIALIZED,
    CKF_TOKEN_PRESENT,
    CKF_WRITE_PROTECTED,
    CKM,
    CKR,
    CKS,
    CKU,
    FUNCTIONS,
    NULL,
    UNAVAILABLE_INFORMATION,
)

OFFERED_MECHANISMS = sorted({scheme.mechanism.type for scheme in SCHEMES})
UNSUPPORTED_WORDS = (
    "Encrypt Decrypt Digest Verify Recover Message Key OperationState Async Validation"
)
UNSUPPORTED_FUNCTIONS = [
    function
    for function in FUNCTIONS
    if any(word in function for word in UNSUPPORTED_WORDS.split())
]


def initialize(model):
    library = model.library
    errors = {CKR.CRYPTOKI_ALREADY_INITIALIZED} if model.is_initialized else set()
    arguments = NULL
    if model.chance(0.6):
        # The module never calls these, because it has locks of its own.
        callback = library.symbol("C_GetFunctionList")
        callbacks = model.rng.choice([[NULL] * 4, [callback] * 4, [callback] * 3 + [NULL]])
        flags = CKF_OS_LOCKING_OK if model.chance(0.6) else 0
        reserved = library.put(b"\0") if model.chance(0.1) else NULL
        if model.chance(0.15):
            # The standard asks for CKR_NEED_TO_CREATE_THREADS. The module deviates on purpose,
            # because GnuTLS always sets this flag.
            flags |= CKF_LIBRARY_CANT_CREATE_OS_THREADS
        if reserved or any(callbacks) != all(callbacks):
            errors.add(CKR.ARGUMENTS_BAD)
        if all(callbacks) and not flags & CKF_OS_LOCKING_OK:
            errors.add(CKR.CANT_LOCK)
        arguments = library.put_numbers(*callbacks, flags, reserved)
    if model.call("C_Initialize", arguments, errors=errors) == CKR.OK:
        model.is_initialized = True


def finalize(model):
    reserved = model.library.put(b"\0") if model.chance(0.3) else NULL
    errors = {CKR.ARGUMENTS_BAD} if reserved else set()
    if model.call("C_Finalize", reserved, errors=errors) == CKR.OK:
        model.is_initialized = False
        model.close(model.sessions)


def require_padded_text(model, address, size):
    text = model.library.read(address, size)
    model.require(b"\0" not in text and text.decode(), f"{text} must be padded with blanks")
    return text.rstrip(b" ")


def get_info(model):
    errors = set()
    info = model.sometimes_null(model.library.space(88), errors)
    if model.call("C_GetInfo", info, errors=errors) == CKR.OK:
        require_padded_text(model, info + 2, 32)
        require_padded_text(model, info + 48, 32)
        model.require(model.library.read_number(info + 40) == 0, "the flags must be zero")


def get_slot_info(model):
    errors = set()
    info = model.sometimes_null(model.library.space(112), errors)
    if model.call("C_GetSlotInfo", model.pick_slot(errors), info, errors=errors) == CKR.OK:
        require_padded_text(model, info, 96)
        flags = model.library.read_number(info + 96)
        model.require(flags & CKF_TOKEN_PRESENT, "the slot must have a token")


def get_token_info(model):
    errors = set()
    info = model.sometimes_null(model.library.space(208), errors)
    if model.call("C_GetTokenInfo", model.pick_slot(errors), info, errors=errors) != CKR.OK:
        return
    model.require(require_padded_text(model, info, 32) == b"Keystead", "the label is wrong")
    require_padded_text(model, info + 32, 64)
    flags, _, sessions, _, writable_sessions, *_ = model.library.read_numbers(info + 96, 11)
    model.require(flags & CKF_TOKEN_INITIALIZED, "the token must be initialized")
    model.require(not flags & (CKF_RNG | CKF_LOGIN_REQUIRED), f"the flags {flags:#x} are untrue")
    model.require(not flags & CKF_WRITE_PROTECTED, "a protected token opens no read-write session")
    writable = sum(state.is_writable for state in model.sessions.values())
    for reported, actual in [(sessions, len(model.sessions)), (writable_sessions, writable)]:
        model.require(reported in {actual, UNAVAILABLE_INFORMATION}, "a count of sessions is wrong")


def get_list(model, function, argument, expected, errors):
    library = model.library
    capacity = model.pick_capacity(len(expected))
    items = NULL if capacity is None else library.space(capacity * WORD)
    count = library.space(WORD) if capacity is None else library.put_numbers(capacity)
    count = model.sometimes_null(count, errors)
    if items and count and capacity < len(expected):
        errors.add(CKR.BUFFER_TOO_SMALL)
    result = model.call(function, argument, items, count, errors=errors)
    if result in {CKR.OK, CKR.BUFFER_TOO_SMALL}:
        model.require(library.read_number(count) == len(expected), "the count is wrong")
    if result == CKR.OK and items:
        listed = sorted(library.read_numbers(items, len(expected)))
        model.require(listed == expected, f"the list {listed} is wrong")


def get_slot_list(model):
    get_list(model, "C_GetSlotList", model.rng.randrange(2), [SLOT], set())


def get_mechanism_list(model):
    errors = set()
    get_list(model, "C_GetMechanismList", model.pick_slot(errors), OFFERED_MECHANISMS, errors)


def get_mechanism_info(model):
    mechanism = model.rng.choice(list(CKM))
    errors = set() if mechanism in OFFERED_MECHANISMS else {CKR.MECHANISM_INVALID}
    info = model.sometimes_null(model.library.space(3 * WORD), errors)
    slot = model.pick_slot(errors)
    if model.call("C_GetMechanismInfo", slot, mechanism, info, errors=errors) == CKR.OK:
        least, greatest, flags = model.library.read_numbers(info, 3)
        model.require(least <= greatest and flags & CKF_SIGN, "the information is wrong")


def open_session(model):
    errors = set()
    flags = model.rng.choice([0, CKF_RW_SESSION])
    if model.chance(0.9):
        flags |= CKF_SERIAL_SESSION
    else:
        errors.add(CKR.SESSION_PARALLEL_NOT_SUPPORTED)
    if model.chance(0.05):
        flags |= CKF_ASYNC_SESSION
        errors.add(CKR.SESSION_ASYNC_NOT_SUPPORTED)
    pointer = model.sometimes_null(model.library.space(WORD), errors)
    slot = model.pick_slot(errors)
    if model.call("C_OpenSession", slot, flags, NULL, NULL, pointer, errors=errors) == CKR.OK:
        handle = model.library.read_number(pointer)
        model.require(handle and handle not in model.sessions, f"{handle} is no new handle")
        model.sessions[handle] = SessionState(is_writable=bool(flags & CKF_RW_SESSION))


def close_session(model):
    handle, _ = model.pick_session()
    if model.call("C_CloseSession", handle) == CKR.OK:
        model.close([handle])


def close_all_sessions(model):
    errors = set()
    if model.call("C_CloseAllSessions", model.pick_slot(errors), errors=errors) == CKR.OK:
        model.close(model.sessions)


def get_session_info(model):
    errors = set()
    handle, state = model.pick_session()
    info = model.sometimes_null(model.library.space(4 * WORD), errors)
    if model.call("C_GetSessionInfo", handle, info, errors=errors) == CKR.OK:
        access = "RW" if state.is_writable else "RO"
        user = "USER_FUNCTIONS" if model.is_logged_in else "PUBLIC_SESSION"
        flags = CKF_SERIAL_SESSION | (CKF_RW_SESSION if state.is_writable else 0)
        expected = pack(SLOT, CKS[f"{access}_{user}"], flags, 0)
        found = model.library.read(info, len(expected))
        model.require(found == expected, f"{unpack(found)} must be {unpack(expected)}")


def login(model):
    handle, _ = model.pick_session()
    user = model.rng.choice([CKU.USER, CKU.USER, CKU.USER, CKU.SO, CKU.CONTEXT_SPECIFIC, 7])
    errors = {CKR.USER_TYPE_INVALID}
    match user:
        case CKU.USER:
            errors = {CKR.USER_ALREADY_LOGGED_IN} if model.is_logged_in else set()
        case CKU.SO:
            errors.add(CKR.PIN_INCORRECT)
            if model.is_logged_in:
                errors.add(CKR.USER_ANOTHER_ALREADY_LOGGED_IN)
            if not all(state.is_writable for state in model.sessions.values()):
                errors.add(CKR.SESSION_READ_ONLY_EXISTS)
        case CKU.CONTEXT_SPECIFIC:
            # No key has CKA_ALWAYS_AUTHENTICATE, so no operation waits for this login.
            errors = {CKR.OPERATION_NOT_INITIALIZED}
    pin = model.rng.randbytes(model.rng.choice([0, 4, 40]))
    arguments = [handle, user, model.library.put(pin) if pin else NULL, len(pin)]
    if model.chance(0.7):
        result = model.call("C_Login", *arguments, errors=errors)
    else:
        name = model.library.put(b"name")
        result = model.call("C_LoginUser", *arguments, name, 4, errors=errors, is_stub=True)
    if result == CKR.OK:
        model.is_logged_in = True


def logout(model):
    handle, _ = model.pick_session()
    errors = set() if model.is_logged_in else {CKR.USER_NOT_LOGGED_IN}
    if model.call("C_Logout", handle, errors=errors) == CKR.OK:
        model.is_logged_in = False
        # The standard leaves open whether operations survive a logout.
        for other_handle, state in model.sessions.items():
            model.call("C_SessionCancel", other_handle, CKF_SIGN | CKF_FIND_OBJECTS)
            state.signing = None
            state.unfound = None


def try_to_change_the_token(model):
    library = model.library
    handle, state = model.pick_session()
    target = model.pick_object()
    template = library.put_template([(CKA.LABEL, b"changed")])
    pin = library.put(b"1234")
    calls = {
        "C_CreateObject": [handle, template, 1, library.space(WORD)],
        "C_CopyObject": [handle, target, template, 1, library.space(WORD)],
        "C_DestroyObject": [handle, target],
        "C_SetAttributeValue": [handle, target, template, 1],
        "C_InitToken": [SLOT, pin, 4, library.put(b" " * 32)],
        "C_InitPIN": [handle, pin, 4],
        "C_SetPIN": [handle, pin, 4, pin, 4],
    }
    function = model.rng.choice(list(calls))
    errors = {CKR.FUNCTION_NOT_SUPPORTED}
    if function in {"C_CopyObject", "C_DestroyObject", "C_SetAttributeValue"}:
        errors.add(CKR.ACTION_PROHIBITED if target in model.objects else CKR.OBJECT_HANDLE_INVALID)
    if function != "C_InitToken" and not state.is_writable:
        errors.add(CKR.SESSION_READ_ONLY)
    model.call(function, *calls[function], errors=errors, is_stub=True)


def call_an_unsupported_function(model):
    handle, _ = model.pick_session()
    function = model.rng.choice(UNSUPPORTED_FUNCTIONS)
    model.call(function, handle, errors={CKR.FUNCTION_NOT_SUPPORTED}, is_stub=True)


def call_a_function_with_an_error_of_its_own(model):
    handle, _ = model.pick_session()
    buffer = model.library.put(bytes(WORD))
    seed_errors = {CKR.RANDOM_NO_RNG, CKR.RANDOM_SEED_NOT_SUPPORTED}
    calls = [
        ("C_GenerateRandom", [handle, buffer, WORD], {CKR.RANDOM_NO_RNG}),
        ("C_SeedRandom", [handle, buffer, WORD], seed_errors),
        ("C_GetFunctionStatus", [handle], {CKR.FUNCTION_NOT_PARALLEL}),
        ("C_CancelFunction", [handle], {CKR.FUNCTION_NOT_PARALLEL}),
        ("C_WaitForSlotEvent", [CKF_DONT_BLOCK, buffer, NULL], {CKR.NO_EVENT}),
    ]
    function, arguments, errors = model.rng.choice(calls)
    model.call(function, *arguments, errors=errors, is_stub=True)


WEIGHTS = {
    initialize: 2,
    finalize: 0.5,
    get_info: 1,
    get_slot_info: 1,
    get_token_info: 2,
    get_slot_list: 2,
    get_mechanism_list: 2,
    get_mechanism_info: 2,
    open_session: 5,
    close_session: 3,
    close_all_sessions: 0.5,
    get_session_info: 4,
    login: 3,
    logout: 1,
    try_to_change_the_token: 2,
    call_an_unsupported_function: 3,
    call_a_function_with_an_error_of_its_own: 1,
}
