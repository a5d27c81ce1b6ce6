//! Reads the PEM files of certificates and private keys, and names the usual mistakes in them.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::{self, PemObject};
use zeroize::Zeroizing;

use crate::pem::normalise;
use crate::tls_error::TlsError;

/// Returns the text of a PEM file, in the form that the parser accepts.
pub(crate) fn read_pem(path: &Path) -> Result<Zeroizing<Vec<u8>>, TlsError> {
    let bytes = keystead_files::text::read_bytes(path).map_err(|cause| TlsError::Read {
        path: path.to_owned(),
        cause: explain_denial(path, cause),
    })?;
    let bytes = Zeroizing::new(bytes);
    let text = Zeroizing::new(normalise(&bytes));
    // DER begins with the tag of a sequence, and is hardly ever valid UTF-8.
    let looks_like_der = bytes.starts_with(&[0x30]) && std::str::from_utf8(&bytes).is_err();
    if looks_like_der && !contains(&text, "-----BEGIN") {
        return Err(TlsError::BinaryFormat { path: path.to_owned() });
    }
    Ok(text)
}

pub(crate) fn read_private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = read_pem(path)?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|cause| {
        let path = path.to_owned();
        // The first mark is that of PKCS#8, and the second that of OpenSSL's traditional format.
        if contains(&text, "BEGIN ENCRYPTED PRIVATE KEY")
            || contains(&text, "Proc-Type: 4,ENCRYPTED")
        {
            return TlsError::EncryptedKey { path };
        }
        if matches!(cause, pem::Error::NoItemsFound) && contains(&text, "BEGIN CERTIFICATE-") {
            return TlsError::CertificateAsKey { path };
        }
        TlsError::InvalidKey { path, cause }
    })
}

fn contains(bytes: &[u8], mark: &str) -> bool {
    bytes.windows(mark.len()).any(|window| window == mark.as_bytes())
}

/// Adds the owner and mode of the file to "permission denied", or those of the directory that hides it.
fn explain_denial(path: &Path, error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::PermissionDenied {
        return error;
    }
    // The directory that hides the target of a symbolic link is not among the link's ancestors.
    for visible in path.ancestors() {
        let detail = match fs::metadata(visible) {
            Ok(found) => format!(
                "has owner {}:{} and mode {:04o}",
                found.uid(),
                found.gid(),
                found.mode() & 0o7777
            ),
            Err(_) if visible.is_symlink() => "is a link into a closed directory".to_owned(),
            Err(_) => continue,
        };
        let advice = "give the user that runs Keystead access with chown or chmod";
        return io::Error::new(
            error.kind(),
            format!("{error}; {} {detail}: {advice}", visible.display()),
        );
    }
    error
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_denial_names_the_mode_of_the_file_or_of_the_directory_that_hides_it() {
        let folder = tempfile::tempdir().unwrap();
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o710)).unwrap();
        let key = folder.path().join("tls.key");
        let explained = || explain_denial(&key, io::ErrorKind::PermissionDenied.into()).to_string();
        assert!(explained().contains("mode 0710"), "{}", explained());
        fs::write(&key, "").unwrap();
        fs::set_permissions(&key, fs::Permissions::from_mode(0o400)).unwrap();
        assert!(explained().contains("tls.key has owner"), "{}", explained());
        assert!(explained().contains("mode 0400"), "{}", explained());
    }
}
