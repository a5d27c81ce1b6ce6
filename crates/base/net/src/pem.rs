//! Repairs PEM files that were edited by hand, and describes PEM errors without leaking keys.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::Error;
use zeroize::Zeroizing;

/// Describes a PEM error. The parser's own message quotes a line, which could leak a whole key.
pub fn describe_error(error: &Error) -> String {
    match error {
        Error::IllegalSectionStart { .. } | Error::MissingSectionEnd { .. } => {
            "each section needs a BEGIN line and an END line of their own".to_owned()
        }
        other => other.to_string(),
    }
}

/// Returns PEM that the parser accepts. Converts a certificate or a private key in DER. Of a text,
/// removes indentation and byte order marks, and inserts missing line breaks between sections.
pub fn normalise(file: &[u8]) -> Vec<u8> {
    if let Some(label) = label_of_der(file) {
        return encode(label, file).into_bytes();
    }
    let text = Zeroizing::new(String::from_utf8_lossy(file).into_owned());
    // Files that were joined have byte order marks in the middle.
    let text = Zeroizing::new(text.replace('\u{feff}', ""));
    let text = Zeroizing::new(text.replace("----------BEGIN ", "-----\n-----BEGIN "));
    let mut normalised = Vec::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        normalised.extend(line.trim_start_matches([' ', '\t', '\u{a0}']).as_bytes());
    }
    normalised
}

fn label_of_der(file: &[u8]) -> Option<&'static str> {
    const SEQUENCE_TAG: u8 = 0x30;
    if file.first() != Some(&SEQUENCE_TAG) {
        return None;
    }
    if let Ok((rest, _)) = x509_parser::parse_x509_certificate(file) {
        return rest.is_empty().then_some("CERTIFICATE");
    }
    // PKCS#12 begins as PKCS#8 does, but with version 3 after the header of at most five bytes.
    const PKCS12_VERSION: [u8; 3] = [0x02, 0x01, 0x03];
    if file.windows(PKCS12_VERSION.len()).take(6).any(|bytes| bytes == PKCS12_VERSION) {
        return None;
    }
    match PrivateKeyDer::try_from(file).ok()? {
        PrivateKeyDer::Pkcs1(_) => Some("RSA PRIVATE KEY"),
        PrivateKeyDer::Sec1(_) => Some("EC PRIVATE KEY"),
        _ => Some("PRIVATE KEY"),
    }
}

/// Returns one section of PEM.
pub fn encode(label: &str, der: &[u8]) -> String {
    const BYTES_PER_LINE: usize = 48;
    // The text never moves in memory, so it leaves no copy of a key behind.
    let mut text = String::with_capacity(2 * (der.len() + label.len()) + 40);
    text.extend(["-----BEGIN ", label, "-----\n"]);
    for line in der.chunks(BYTES_PER_LINE) {
        STANDARD.encode_string(line, &mut text);
        text.push('\n');
    }
    text.extend(["-----END ", label, "-----\n"]);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_the_bom_and_splits_joined_sections() {
        let joined = b"\xef\xbb\xbf-----BEGIN A-----\nx\n-----END A----------BEGIN B-----\ny\n";
        let apart = b"-----BEGIN A-----\nx\n-----END A-----\n-----BEGIN B-----\ny\n";
        assert_eq!(normalise(joined), apart);
        assert_eq!(normalise(apart), apart);
    }

    #[test]
    fn der_and_indented_text_give_the_same_pem() {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let key = &made.signing_key;
        for (der, pem) in [
            (made.cert.der().to_vec(), made.cert.pem()),
            (key.serialize_der(), key.serialize_pem()),
        ] {
            let indented = String::from_iter(pem.lines().map(|line| format!(" \t {line}\n")));
            assert_eq!(normalise(indented.as_bytes()), pem.as_bytes());
            assert_eq!(normalise(&der), pem.as_bytes());
        }
    }
}
