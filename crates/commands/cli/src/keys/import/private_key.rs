//! Reads a private key from a text file, or names the command that converts the file.

use anyhow::{Result, bail};
use keystead_terminal::prompt::eprint_line;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use zeroize::Zeroizing;

use super::STDIN_PATH;
use super::openssh::{self, Content};

pub(super) fn pkcs8_from_text(content: &[u8], name: &str) -> Result<Zeroizing<Vec<u8>>> {
    let bytes = Zeroizing::new(keystead_files::text::decode(content.to_vec()).unwrap_or_default());
    let text = Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned());
    // Each key has these words in its first and in its last line.
    if text.matches("PRIVATE KEY-----").count() > 2 {
        eprint_line(&format!(
            "WARNING: {name} has several private keys, and only one is read. Keep the others."
        ));
    }
    let pem = Zeroizing::new(keystead_net::pem::normalise(&bytes));
    if let Ok(key) = PrivatePkcs8KeyDer::from_pem_slice(&pem) {
        return Ok(Zeroizing::new(key.secret_pkcs8_der().to_vec()));
    }
    let file = shell_word(name);
    if !text.contains(openssh::BEGIN) {
        let advice = match text.contains("PRIVATE KEY-----") {
            true => format!(
                "convert it with `openssl pkcs8 -topk8 -nocrypt -in {file}`, and pipe the result \
                 into this command, with - as the file"
            ),
            false if content.is_empty() => "it is empty".to_owned(),
            false => "a public key or a certificate is not enough".to_owned(),
        };
        bail!(
            "{name} contains no unencrypted PKCS#8 private key in PEM (BEGIN PRIVATE KEY) or DER; \
             {advice}"
        );
    }
    match openssh::read(&text) {
        Some(Content::Pkcs8(key)) => Ok(key),
        Some(Content::NeedsConversion) => bail!(
            "{name} has OpenSSH's format, which is taken only for Ed25519 without a passphrase. \
             Convert a copy with `install -m 600 -- {file} converted.key && ssh-keygen -p -N '' \
             -m PKCS8 -f converted.key`, import the copy, and delete it"
        ),
        Some(Content::TokenHandle) => {
            bail!("{name} only names a key in a FIDO token, which the key cannot leave")
        }
        None => bail!("{name} is a damaged private key of OpenSSH"),
    }
}

/// Says how to convert the binary formats that begin as PKCS#8 does.
pub(super) fn advice_for_binary(name: &str) -> String {
    let file = shell_word(name);
    format!(
        ", in unencrypted PKCS#8. Convert PKCS#12 with `openssl pkcs12 -nocerts -nodes -in {file}`, \
         and other DER with `openssl pkey -inform DER -in {file}`"
    )
}

fn shell_word(name: &str) -> String {
    match shlex::try_quote(name) {
        Ok(word) if name != STDIN_PATH => word.into_owned(),
        _ => "FILE".to_owned(),
    }
}
