//! Warns that the uses of a public key are in no count. The command line shows the same words.

/// Returns the warning before a key stops working, or `None` if the key has no public key.
///
/// It does not depend on a record of GetPublicKey: retention drops those, and others can also have
/// the public key from a JWKS, from another Region, or from before an import.
pub fn public_key_warning(spec: &str, usage: &str) -> Option<String> {
    let purpose = match usage {
        "ENCRYPT_DECRYPT" if spec != "SYMMETRIC_DEFAULT" => {
            "encrypt data that only this key can decrypt"
        }
        "SIGN_VERIFY" => "verify signatures",
        "KEY_AGREEMENT" => "derive secrets that they share with this key",
        "ENCAPSULATE_DECAPSULATE" => "encapsulate secrets that only this key can recover",
        _ => return None,
    };
    Some(format!("Others may use the public key to {purpose}. Keystead does not see those uses."))
}
