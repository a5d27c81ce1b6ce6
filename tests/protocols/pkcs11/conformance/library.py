"""Calls a PKCS#11 module directly, in the process of driver.c."""

import contextlib
import pathlib
import struct
import subprocess

from protocols.pkcs11.conformance.standard import (
    CKA,
    CKF_SERIAL_SESSION,
    CKR,
    FUNCTIONS,
    NULL,
    UNAVAILABLE_INFORMATION,
)
from support.pkcs11_module import COMPILE_C

SLOT = 0
WORD = 8


def pack(*numbers):
    """Returns an array of CK_ULONG, or a structure of such numbers and pointers."""
    return struct.pack(f"{len(numbers)}Q", *numbers)


def unpack(data):
    return list(struct.unpack(f"{len(data) // WORD}Q", data))


def compile_driver(folder):
    source = pathlib.Path(__file__).with_name("driver.c")
    program = folder / "driver"
    subprocess.run([*COMPILE_C, "-o", program, source, "-ldl"], check=True)
    return program


class Library:
    """A loaded module. Addresses are those of the driver's process."""

    def __init__(self, process):
        self.process = process
        interface_pointer = self.space(WORD)
        arguments = (NULL, self.put(bytes([3, 2])), interface_pointer, 0)
        assert self.call_address(self.symbol("C_GetInterface"), *arguments) == CKR.OK
        _, table, _ = self.read_numbers(self.read_number(interface_pointer), 3)
        addresses = self.read_numbers(table + WORD, len(FUNCTIONS))
        self.functions = dict(zip(FUNCTIONS, addresses, strict=True))

    def _ask(self, line):
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()
        answer = self.process.stdout.readline()
        assert answer, f"the driver ended with the status {self.process.wait()} at: {line[:200]}"
        return answer.strip()

    def symbol(self, name):
        return int(self._ask(f"symbol {name}"), 16)

    def space(self, size):
        return int(self._ask(f"space {size:x}"), 16)

    def put(self, data):
        return int(self._ask(f"put {len(data):x} {data.hex()}"), 16)

    def put_numbers(self, *numbers):
        return self.put(pack(*numbers))

    def put_template(self, attributes):
        """Takes pairs of an attribute's type and its bytes."""
        fields = []
        for attribute, value in attributes:
            fields += [attribute, self.put(value), len(value)]
        return self.put_numbers(*fields)

    def read(self, address, size):
        return bytes.fromhex(self._ask(f"read {address:x} {size:x}"))

    def read_numbers(self, address, count):
        return unpack(self.read(address, count * WORD))

    def read_number(self, address):
        return self.read_numbers(address, 1)[0]

    def release(self):
        """Frees all memory that `space` and `put` have allocated."""
        self._ask("release")

    def call_address(self, address, *arguments):
        numbers = " ".join(f"{number:x}" for number in (address, *arguments))
        result = int(self._ask(f"call {numbers}"), 16)
        return CKR(result) if result in CKR else result

    def call(self, function, *arguments):
        return self.call_address(self.functions[function], *arguments)

    def succeed(self, function, *arguments):
        result = self.call(function, *arguments)
        if result != CKR.OK:
            raise CallError(function, result)


class CallError(Exception):
    def __init__(self, function, result):
        super().__init__(f"{function} returned {result!r}")
        self.function = function
        self.result = result


@contextlib.contextmanager
def loaded(command, environment, library_class=Library):
    """Runs the driver for as long as the block lasts."""
    pipe = subprocess.PIPE
    with subprocess.Popen(command, env=environment, stdin=pipe, stdout=pipe, text=True) as process:
        try:
            yield library_class(process)
        except BaseException:
            process.kill()
            raise
    assert process.returncode == 0


class Session:
    """Makes correct calls in a session of its own. A call that fails raises `CallError`."""

    def __init__(self, library):
        self.library = library
        handle_pointer = library.space(WORD)
        library.succeed("C_OpenSession", SLOT, CKF_SERIAL_SESSION, NULL, NULL, handle_pointer)
        self.handle = library.read_number(handle_pointer)

    def find(self, template):
        library = self.library
        library.release()
        capacity = 100
        handles = library.space(capacity * WORD)
        count = library.space(WORD)
        attributes = library.put_template(template.items())
        library.succeed("C_FindObjectsInit", self.handle, attributes, len(template))
        library.succeed("C_FindObjects", self.handle, handles, capacity, count)
        library.succeed("C_FindObjectsFinal", self.handle)
        return library.read_numbers(handles, library.read_number(count))

    def find_one(self, object_class, label):
        [handle] = self.find({CKA.CLASS: pack(object_class), CKA.LABEL: label.encode()})
        return handle

    def attribute(self, handle, attribute):
        """Returns the bytes of an attribute, or the return value that says why there are none."""
        library = self.library
        library.release()
        query = library.put_numbers(attribute, NULL, 0)
        result = library.call("C_GetAttributeValue", self.handle, handle, query, 1)
        size = library.read_number(query + 2 * WORD)
        if result != CKR.OK:
            assert size == UNAVAILABLE_INFORMATION
            return result
        value = library.space(size)
        template = library.put_numbers(attribute, value, size)
        library.succeed("C_GetAttributeValue", self.handle, handle, template, 1)
        return library.read(value, size)

    def attributes(self, handle):
        return {attribute: self.attribute(handle, attribute) for attribute in CKA}

    def start_signing(self, mechanism, key_handle):
        self.library.release()
        self.library.succeed("C_SignInit", self.handle, mechanism.put(self.library), key_handle)
        # A module must not keep a pointer to the mechanism's parameter.
        self.library.release()

    def sign(self, mechanism, key_handle, data):
        self.start_signing(mechanism, key_handle)
        return self._signature("C_Sign", self.library.put(data), len(data))

    def sign_in_parts(self, mechanism, key_handle, parts):
        self.start_signing(mechanism, key_handle)
        for part in parts:
            self.library.succeed("C_SignUpdate", self.handle, self.library.put(part), len(part))
            self.library.release()
        return self._signature("C_SignFinal")

    def _signature(self, function, *arguments):
        library = self.library
        length = library.put_numbers(0)
        library.succeed(function, self.handle, *arguments, NULL, length)
        signature = library.space(library.read_number(length))
        library.succeed(function, self.handle, *arguments, signature, length)
        return library.read(signature, library.read_number(length))
