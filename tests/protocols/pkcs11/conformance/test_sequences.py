"""Generated sequences of right and wrong calls get the standard's answers, also under valgrind."""

import collections
import os

import pytest
from protocols.pkcs11.conformance import general_steps, operation_steps
from protocols.pkcs11.conformance.library import SLOT, WORD, Library
from protocols.pkcs11.conformance.model import Model, Violation, survey
from protocols.pkcs11.conformance.standard import CKF_SIGN, CKR, FUNCTION_COUNTS, FUNCTIONS, NULL
from support.draws import draws
from support.plugins.sample import seed

pytestmark = pytest.mark.dev("these answers of the module do not depend on replication")

SEQUENCES = int(os.environ.get("KEYSTEAD_PKCS11_SEQUENCES", "4"))
VALGRIND_SEQUENCES = 40
STEPS_PER_SEQUENCE = 500
WEIGHTS = general_steps.WEIGHTS | operation_steps.WEIGHTS
# A run goes on until it has seen each of these answers.
REQUIRED_ANSWERS = {
    ("signatures", CKR.OK),
    ("C_GetSlotList", CKR.BUFFER_TOO_SMALL),
    ("C_GetAttributeValue", CKR.BUFFER_TOO_SMALL),
    ("C_GetAttributeValue", CKR.OBJECT_HANDLE_INVALID),
    ("C_FindObjects", CKR.OPERATION_NOT_INITIALIZED),
    ("C_SignInit", CKR.KEY_HANDLE_INVALID),
    ("C_SignInit", CKR.OPERATION_ACTIVE),
    ("C_Sign", CKR.BUFFER_TOO_SMALL),
    ("C_Sign", CKR.SESSION_HANDLE_INVALID),
    ("C_Sign", CKR.CRYPTOKI_NOT_INITIALIZED),
    ("C_SignFinal", CKR.BUFFER_TOO_SMALL),
}


@pytest.fixture(scope="module")
def objects(token):
    with token.load() as library:
        return survey(library)


def run_sequence(model):
    for _ in range(STEPS_PER_SEQUENCE):
        if not model.is_initialized and model.chance(0.4):
            step = general_steps.initialize
        elif not model.sessions and model.chance(0.4):
            step = general_steps.open_session
        else:
            [step] = model.rng.choices(list(WEIGHTS), list(WEIGHTS.values()))
        step(model)
        model.library.release()
    model.call("C_Finalize", NULL)


def run_sequences(library, token, objects, count):
    """Returns a line with the figures of the run."""
    answers = collections.Counter()
    for number in draws(count, until=lambda: answers.keys() >= REQUIRED_ANSWERS):
        model = Model(library, token, objects, f"{seed()}/{number}")
        run_sequence(model)
        answers.update(model.answers)
    signatures = answers.pop(("signatures", CKR.OK))
    refused = sum(times for (_, result), times in answers.items() if result != CKR.OK)
    functions = {function for function, _ in answers}
    return (
        f"{answers.total()} calls of {len(functions)} functions, {refused} errors, "
        f"{len(answers)} pairs of function and answer, {signatures} verified signatures"
    )


def valgrind(log):
    leaks = ["--leak-check=full", "--show-leak-kinds=definite", "--errors-for-leak-kinds=definite"]
    return ["valgrind", f"--log-file={log}", "--fair-sched=yes", *leaks]


def test_every_answer_is_one_that_the_standard_allows(token, objects):
    with token.load() as library:
        print(f"\nsequences: {run_sequences(library, token, objects, SEQUENCES)}")


@pytest.mark.long
def test_valgrind_finds_no_error(token, objects, tmp_path):
    log = tmp_path / "valgrind.log"
    with token.load(valgrind(log)) as library:
        figures = run_sequences(library, token, objects, VALGRIND_SEQUENCES)
    assert "ERROR SUMMARY: 0 errors" in log.read_text(), log.read_text()
    print(f"\nvalgrind found no error: {figures}")


@pytest.mark.long
def test_valgrind_notices_a_buffer_that_is_one_byte_short(token, tmp_path):
    log = tmp_path / "valgrind.log"
    with token.load(valgrind(log)) as library:
        library.succeed("C_Initialize", NULL)
        library.succeed("C_GetSlotList", True, library.space(WORD - 1), library.put_numbers(1))
        library.succeed("C_Finalize", NULL)
    assert "Invalid write" in log.read_text()


class EndsAnOperationAtAShortBuffer(Library):
    def call(self, function, *arguments):
        result = super().call(function, *arguments)
        if function == "C_Sign" and result == CKR.BUFFER_TOO_SMALL:
            super().call("C_SessionCancel", arguments[0], CKF_SIGN)
        return result


class KeepsClosedSessions(Library):
    def call(self, function, *arguments):
        if function == "C_CloseSession":
            return super().call("C_GetSessionInfo", arguments[0], self.space(4 * WORD))
        return super().call(function, *arguments)


class DropsTheLastByteOfAPart(Library):
    def call(self, function, *arguments):
        if function == "C_SignUpdate" and arguments[1] and arguments[2] > 1:
            arguments = (*arguments[:2], arguments[2] - 1)
        return super().call(function, *arguments)


class StopsAtTheFirstBadAttribute(Library):
    def call(self, function, *arguments):
        if function != "C_GetAttributeValue" or not arguments[2] or not arguments[3]:
            return super().call(function, *arguments)
        session, target, template, count = arguments
        for index in range(count):
            if result := super().call(function, session, target, template + 3 * WORD * index, 1):
                return result
        return CKR.OK


class IgnoresTheSlot(Library):
    def call(self, function, *arguments):
        if function == "C_OpenSession":
            arguments = (SLOT, *arguments[1:])
        return super().call(function, *arguments)


@pytest.mark.matrix
@pytest.mark.parametrize(
    "faulty_library",
    [
        EndsAnOperationAtAShortBuffer,
        KeepsClosedSessions,
        DropsTheLastByteOfAPart,
        StopsAtTheFirstBadAttribute,
        IgnoresTheSlot,
    ],
)
def test_the_model_notices_a_fault(token, objects, faulty_library):
    with token.load(library_class=faulty_library) as library, pytest.raises(Violation) as caught:
        run_sequences(library, token, objects, 1000)
    print(f"\n{faulty_library.__name__} was caught: {str(caught.value).splitlines()[0]}")


def test_each_interface_has_the_version_and_the_functions_that_it_states(token):
    with token.load() as library:
        get_list = library.symbol("C_GetInterfaceList")
        get_interface = library.symbol("C_GetInterface")
        count = library.put_numbers(2)
        short_list = library.space(2 * 3 * WORD)
        assert library.call_address(get_list, short_list, count) == CKR.BUFFER_TOO_SMALL
        assert library.read_number(count) == len(FUNCTION_COUNTS)
        interfaces = library.space(len(FUNCTION_COUNTS) * 3 * WORD)
        assert library.call_address(get_list, interfaces, count) == CKR.OK
        listed_tables = library.read_numbers(interfaces, len(FUNCTION_COUNTS) * 3)[1::3]

        name = library.put(b"PKCS 11\0")
        pointer = library.space(WORD)
        library.succeed("C_Initialize", NULL)
        for version, function_count in FUNCTION_COUNTS.items():
            wanted = library.put(bytes(version))
            assert library.call_address(get_interface, name, wanted, pointer, 0) == CKR.OK
            found_name, table, _ = library.read_numbers(library.read_number(pointer), 3)
            assert library.read(found_name, 8) == b"PKCS 11\0"
            assert table in listed_tables
            assert library.read(table, 2) == bytes(version)
            functions = library.read_numbers(table + WORD, function_count)
            assert all(functions)
            info = library.space(88)
            assert library.call_address(functions[FUNCTIONS.index("C_GetInfo")], info) == CKR.OK
            assert tuple(library.read(info, 2)) >= version
        library.succeed("C_Finalize", NULL)

        assert library.call_address(library.symbol("C_GetFunctionList"), pointer) == CKR.OK
        assert library.read(library.read_number(pointer), 2) == bytes([2, 40])
        for arguments in [
            (library.put(b"PKCS 1\0"), NULL, pointer, 0),
            (name, library.put(bytes([4, 0])), pointer, 0),
            (name, NULL, pointer, 1 << 20),
            (name, NULL, NULL, 0),
        ]:
            result = library.call_address(get_interface, *arguments)
            assert result in {CKR.ARGUMENTS_BAD, CKR.FUNCTION_FAILED}
