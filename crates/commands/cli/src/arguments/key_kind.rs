//! The spec and the usage of a new key. Either is enough, because each has a usual partner.

use clap::Args;
use keystead_crypto::spec;
use keystead_terminal::prompt::eprint_line;
use keystead_types::{KeySpec, KeyUsage};

const USUAL_SPECS: [(&str, &str, &str); 4] = [
    ("usage", "SIGN_VERIFY", "ECC_NIST_P256"),
    ("usage", "GENERATE_VERIFY_MAC", "HMAC_256"),
    ("usage", "KEY_AGREEMENT", "ECC_NIST_P256"),
    ("usage", "ENCAPSULATE_DECAPSULATE", "ML_KEM_768"),
];

#[derive(Args)]
pub struct KeyKindArguments {
    /// Key spec, such as RSA_4096 or ML_DSA_65. With --usage alone: ECC_NIST_P256, HMAC_256 or ML_KEM_768.
    #[arg(long, default_value = "SYMMETRIC_DEFAULT", default_value_ifs = USUAL_SPECS)]
    spec: String,
    /// Key usage: ENCRYPT_DECRYPT, SIGN_VERIFY, GENERATE_VERIFY_MAC, KEY_AGREEMENT or
    /// ENCAPSULATE_DECAPSULATE; default: SIGN_VERIFY if the spec can sign, else its only usage.
    #[arg(long)]
    usage: Option<String>,
}

impl KeyKindArguments {
    /// Returns the spec and the usage for CreateKey. The server judges the names that this release
    /// does not know.
    pub fn into_spec_and_usage(self) -> (String, Option<String>) {
        let usage = self.usage.or_else(|| usual_usage(self.spec.parse().ok()?));
        (self.spec, usage)
    }
}

/// Returns nothing for a symmetric key, whose usage the API assumes.
fn usual_usage(key_spec: KeySpec) -> Option<String> {
    let usages = spec::lookup(key_spec).usages.iter().map(spec::UsageAlgorithms::key_usage);
    match Vec::from_iter(usages)[..] {
        [] | [KeyUsage::EncryptDecrypt] => None,
        [only] => Some(only.to_string()),
        ref several => {
            let other = several.iter().find(|usage| **usage != KeyUsage::SignVerify)?;
            eprint_line(&format!(
                "The usage of the key is SIGN_VERIFY. For the other kind, add --usage {other}."
            ));
            Some(KeyUsage::SignVerify.to_string())
        }
    }
}
