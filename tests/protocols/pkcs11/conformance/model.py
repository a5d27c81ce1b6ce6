"""The state that the standard gives a module, and the judge of each call's return value.

The steps in `general_steps` and `operation_steps` choose the calls, and say which errors apply.
"""

import collections
import random
from dataclasses import dataclass

from protocols.pkcs11.conformance.library import SLOT, Session
from protocols.pkcs11.conformance.schemes import Scheme
from protocols.pkcs11.conformance.standard import CKR, NULL
from protocols.pkcs11.conformance.tokens import Key


class Violation(AssertionError):
    """An answer that the standard does not allow."""


@dataclass
class Signing:
    scheme: Scheme
    key: Key
    # The data that the steps mean to sign, and the data that C_SignUpdate has taken so far.
    planned: bytes
    taken: bytes = b""
    has_parts: bool = False
    # The function that has asked for the signature's length, if any has.
    asked_length: str | None = None


@dataclass
class SessionState:
    is_writable: bool = False
    signing: Signing | None = None
    # The objects that an active search has yet to return.
    unfound: set | None = None


def survey(library):
    """Returns the attributes of each object. `test_objects.py` checks their values."""
    library.succeed("C_Initialize", NULL)
    session = Session(library)
    objects = {handle: session.attributes(handle) for handle in session.find({})}
    library.succeed("C_Finalize", NULL)
    return objects


class Model:
    """Unlike the standard, the model expects that an object's handle never changes."""

    def __init__(self, library, token, objects, seed):
        self.library = library
        self.keys = {key.label.encode(): key for key in token.keys.values()}
        self.objects = objects
        self.seed = seed
        self.rng = random.Random(seed)
        self.is_initialized = False
        self.is_logged_in = False
        self.sessions = {}
        self.closed_handles = []
        self.history = collections.deque(maxlen=12)
        self.answers = collections.Counter()

    def chance(self, probability):
        return self.rng.random() < probability

    def require(self, condition, complaint):
        if not condition:
            raise Violation(f"seed {self.seed}: {complaint}, after\n" + "\n".join(self.history))

    def call(self, function, *arguments, errors=(), optional=(), is_stub=False):
        """Makes a call, and judges its return value by the priorities of section 5.1.7.

        The module must return one of `errors`, or CKR_OK if there is none. It may always return one
        of `optional` instead. A stub need not look at the module's state.
        """
        allowed = (set(errors) or {CKR.OK}) | set(optional)
        state_error = self._state_error(function, arguments)
        if state_error == CKR.CRYPTOKI_NOT_INITIALIZED:
            # This error has no priority over bad arguments.
            allowed = {state_error} | (set(errors) & {CKR.ARGUMENTS_BAD})
        elif state_error:
            allowed = {state_error}
        if is_stub:
            allowed |= {CKR.FUNCTION_NOT_SUPPORTED, *errors}
        result = self.library.call(function, *arguments)
        self.history.append(f"{function}({', '.join(map(hex, arguments))}) = {result!r}")
        self.answers[function, result] += 1
        self.require(result in allowed, f"{function} must return one of {allowed}")
        return result

    def _state_error(self, function, arguments):
        if function != "C_Initialize" and not self.is_initialized:
            return CKR.CRYPTOKI_NOT_INITIALIZED
        if function not in WITHOUT_SESSION and arguments[0] not in self.sessions:
            return CKR.SESSION_HANDLE_INVALID
        return None

    def close(self, handles):
        for handle in list(handles):
            del self.sessions[handle]
            self.closed_handles.append(handle)
        if not self.sessions:
            self.is_logged_in = False

    def _wrong_handle(self, right_handles):
        # A module that keeps only 32 bits would take the last ones for right handles.
        candidates = [0, 10**6, 2**64 - 1, *(2**32 + handle for handle in list(right_handles)[:1])]
        return self.rng.choice(candidates)

    def pick_session(self, prefer=lambda state: True):
        """Returns a handle and its state. The state of a wrong handle is one that nothing keeps."""
        preferred = [handle for handle, state in self.sessions.items() if prefer(state)]
        if self.sessions and self.chance(0.93):
            use_preferred = preferred and self.chance(0.85)
            handle = self.rng.choice(preferred if use_preferred else list(self.sessions))
        elif self.closed_handles and self.chance(0.6):
            handle = self.rng.choice(self.closed_handles[-3:])
        else:
            handle = self._wrong_handle(self.sessions)
        return handle, self.sessions.get(handle, SessionState())

    def pick_object(self):
        if self.chance(0.9):
            return self.rng.choice(list(self.objects))
        return self.rng.choice([self._wrong_handle(self.objects), max(self.objects) + 1])

    def pick_slot(self, errors):
        if self.chance(0.85):
            return SLOT
        errors.add(CKR.SLOT_ID_INVALID)
        return self.rng.choice([1, 2**32, 2**64 - 1])

    def sometimes_null(self, pointer, errors):
        """Returns a pointer that the function needs, or else NULL and a further error."""
        if self.chance(0.96):
            return pointer
        errors.add(CKR.ARGUMENTS_BAD)
        return NULL

    def pick_capacity(self, needed):
        """Returns the size of an output buffer, or None to ask only for the length."""
        return self.rng.choice([None, 0, max(needed - 1, 0), needed, needed, needed, needed + 7])


WITHOUT_SESSION = {
    "C_Initialize",
    "C_Finalize",
    "C_GetInfo",
    "C_GetSlotList",
    "C_GetSlotInfo",
    "C_GetTokenInfo",
    "C_GetMechanismList",
    "C_GetMechanismInfo",
    "C_InitToken",
    "C_WaitForSlotEvent",
    "C_OpenSession",
    "C_CloseAllSessions",
}
