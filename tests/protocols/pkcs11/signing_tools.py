"""The programs that sign through the module, each with another program that verifies."""

import io
import struct
import zipfile

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.serialization import pkcs7
from support.pkcs11_module import module_path

FIRMWARE = b"firmware" * 20_000


def efi_program():
    """Returns the smallest PE32+ file that the tools accept: the headers, and one section."""
    dos_header = b"MZ".ljust(60, b"\0") + struct.pack("<I", 64)
    file_header = b"PE\0\0" + struct.pack("<HH12xHH", 0x8664, 1, 240, 0x22)
    # These are the magic number, two alignments, two sizes, the subsystem and the count of tables.
    optional_header = struct.pack("<H30xII16xII4xH38xI128x", 0x20B, 4096, 512, 8192, 512, 10, 16)
    section_header = struct.pack("<8sIIII12xI", b".text", 512, 4096, 512, 512, 0x60000020)
    headers = dos_header + file_header + optional_header + section_header
    return headers.ljust(512, b"\0") + b"\xc3" * 512


def verify_firmware(machine, signature_file):
    signature = machine.read(signature_file)
    if isinstance(machine.public_key, rsa.RSAPublicKey):
        machine.public_key.verify(signature, FIRMWARE, padding.PKCS1v15(), hashes.SHA256())
    else:
        machine.public_key.verify(signature, FIRMWARE, ec.ECDSA(hashes.SHA256()))


def verify_cms(machine, signature_file, content_file, options=""):
    machine.run(
        f"openssl cms -verify -binary -inform DER -in {signature_file} -content {content_file}"
        f" -CAfile root.pem -purpose any -out /dev/null {options}"
    )


class Tool:
    """By default, a tool signs with the page's recipe under `heading`, and writes `result`."""

    heading = None
    result = None

    def __init__(self, machine):
        self.machine = machine
        alice = ed25519.Ed25519PrivateKey.generate().public_key()
        inputs = {
            "firmware.bin": FIRMWARE,
            "boot.efi": efi_program(),
            "app.exe": efi_program(),
            "alice.pub": serialization.ssh.serialize_ssh_public_key(alice),
        }
        for name, content in inputs.items():
            (machine.folder / name).write_bytes(content)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass

    def command(self):
        [recipe] = self.machine.recipes(self.heading)
        return recipe

    def sign(self):
        """Returns the finished process, which may have failed."""
        (self.machine.folder / self.result).unlink(missing_ok=True)
        return self.machine.attempt(self.command())

    def sign_and_verify(self):
        done = self.sign()
        assert done.returncode == 0, done.stdout + done.stderr + self.machine.logged()
        self.verify()


class OpenSsl(Tool):
    heading = "OpenSSL"
    result = "firmware.sig"

    def verify(self):
        verify_firmware(self.machine, self.result)


class SshKeygen(Tool):
    heading = "ssh-keygen"
    result = "alice-cert.pub"

    def verify(self):
        certificate = serialization.load_ssh_public_identity(self.machine.read(self.result))
        assert certificate.signature_key() == self.machine.public_key
        assert certificate.valid_principals == [b"alice"]
        certificate.verify_cert_signature()


class SshAgent(SshKeygen):
    """One agent runs for all signatures."""

    def __enter__(self):
        [recipe] = self.machine.recipes("ssh-agent")
        start, add_key = recipe.splitlines()
        # By default, the agent loads only the modules that are installed below /usr.
        start = start.replace("ssh-agent", f"ssh-agent -P {module_path().resolve()}")
        self.machine.run_and_keep_variables(start)
        try:
            self.machine.run(f"echo | {add_key}")
            self.machine.run(f"ssh-add -L | grep ' {self.machine.name}$' >ssh-ca.pub")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.machine.run("ssh-agent -k")

    def command(self):
        return "ssh-keygen -U -s ssh-ca.pub -I alice -n alice alice.pub"


class Sbsign(Tool):
    heading = "sbsign"
    result = "signed.efi"

    def command(self):
        return super().command().replace("sbsign", "sbsign --addcert issuer.pem")

    def verify(self):
        self.machine.run(f"osslsigncode verify -CAfile root.pem -in {self.result}")


class Osslsigncode(Tool):
    heading = "osslsigncode"
    result = "signed.exe"

    def verify(self):
        self.machine.run(f"sbverify --cert root.pem {self.result}")


class Jarsigner(Tool):
    heading = "jarsigner"
    result = "signed.jar"

    def __init__(self, machine):
        super().__init__(machine)
        with zipfile.ZipFile(machine.folder / "app.jar", "w") as jar:
            for number in range(100):
                jar.writestr(f"Class{number}.class", b"code")

    def verify(self):
        jar = zipfile.ZipFile(io.BytesIO(self.machine.read(self.result)))
        by_suffix = {name.rpartition(".")[2]: jar.read(name) for name in jar.namelist()}
        signature = by_suffix.get("RSA") or by_suffix["EC"]
        assert set(pkcs7.load_der_pkcs7_certificates(signature)) == set(self.machine.chain)
        (self.machine.folder / "jar.p7s").write_bytes(signature)
        (self.machine.folder / "jar.sf").write_bytes(by_suffix["SF"])
        verify_cms(self.machine, "jar.p7s", "jar.sf")


class GnuTls(Tool):
    heading = "GnuTLS"
    result = "firmware.p7s"

    def verify(self):
        verify_cms(self.machine, self.result, "firmware.bin", "-certfile issuer.pem")


class OpenSc(OpenSsl):
    """OpenSC's pkcs11-tool passes the message in parts."""

    def command(self):
        is_rsa = isinstance(self.machine.public_key, rsa.RSAPublicKey)
        mechanism = "SHA256-RSA-PKCS" if is_rsa else "ECDSA-SHA256"
        return (
            f'pkcs11-tool --module "$PKCS11_MODULE_PATH" --sign --mechanism {mechanism}'
            f" --signature-format openssl --input-file firmware.bin --output-file {self.result}"
        )


class Nss(Tool):
    """NSS's cmsutil builds the chain from the module's certificates."""

    result = "firmware.p7s"

    def __enter__(self):
        self.machine.run(
            "mkdir nss\n"
            "certutil -N -d nss --empty-password\n"
            "certutil -A -d nss -n root -t C,C,C -i root.pem\n"
            'modutil -dbdir nss -force -add Keystead -libfile "$PKCS11_MODULE_PATH"'
        )
        return self

    def command(self):
        # The usage 6 is the signing of code, and -Y names no certificate for encryption.
        # Without the signed attribute of -G, NSS 3.87 encodes every ECDSA signature wrongly.
        return (
            f"cmsutil -S -T -G -d nss -u 6 -Y NONE -H SHA256 -N Keystead:{self.machine.name}"
            f" -i firmware.bin -o {self.result}"
        )

    def verify(self):
        verify_cms(self.machine, self.result, "firmware.bin")
