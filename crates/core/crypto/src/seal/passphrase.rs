//! The passphrase seal: its key is derived with Argon2id (RFC 9106), or with PBKDF2 (SP 800-132),
//! which FIPS 140 approves. Every build opens both. `docs/guarantees/cryptography.md` has the
//! parameters' format.

use std::num::NonZeroU32;

use argon2::{Algorithm, Argon2, Params, Version};
use aws_lc_rs::pbkdf2;
use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

use super::{Seal, SealError, SealKind, WrappedRootKey};
use crate::error::CryptoError;
use crate::fips::{self, Service};
use crate::random;
use crate::secret::Key32;

/// The first byte of the parameters.
const ARGON2ID_VERSION: u8 = 1;
const PBKDF2_VERSION: u8 = 2;

/// The recommendation of RFC 9106, section 4, for limited memory: 64 MiB, 3 passes, 4 lanes.
const ARGON2ID: Derivation = Derivation::Argon2id { memory_kib: 64 * 1024, passes: 3, lanes: 4 };
/// PBKDF2 needs no memory, so it has about three times the iterations that OWASP asks for.
const PBKDF2: Derivation = Derivation::Pbkdf2 { iterations: 600_000 };
/// The highest accepted costs, so that damaged parameters cannot exhaust a node.
const MAX_MEMORY_KIB: u32 = 4 * 1024 * 1024;
const MAX_PASSES: u32 = 1000;
const MAX_ITERATIONS: u32 = 20_000_000;
const SALT_LEN: usize = 16;
/// The FIPS module approves PBKDF2 for a passphrase of so many bytes.
const MIN_PBKDF2_LEN: usize = 14;
/// Some editors and shells put this invisible character before a text.
const BYTE_ORDER_MARK: &str = "\u{feff}";

#[derive(Clone, Copy)]
enum Derivation {
    Argon2id {
        memory_kib: u32,
        passes: u32,
        lanes: u32,
    },
    /// With HMAC-SHA-512.
    Pbkdf2 {
        iterations: u32,
    },
}

/// Creates the seal of a new cluster from a passphrase, without its byte order mark. Takes some
/// tenths of a second.
pub fn create(passphrase: &str) -> Result<Seal, SealError> {
    match create_beside(&[], without_mark(passphrase)) {
        // Releases up to 0.5.0 accept a passphrase that is long enough only with its mark.
        Err(SealError::WeakPassphrase(_)) => create_beside(&[], passphrase),
        created => created,
    }
}

/// Creates a seal with PBKDF2 if this node or one of the `existing` seals shows that FIPS 140
/// matters. Else it uses Argon2id, which resists guessing better.
///
/// A byte order mark is kept, so that the same input also unseals a member of 0.5.0.
pub fn create_beside(existing: &[WrappedRootKey], passphrase: &str) -> Result<Seal, SealError> {
    let has_pbkdf2 = existing.iter().any(|root| uses_pbkdf2(&root.seal_id, &root.parameters));
    let needs_approval = fips::IS_BUILD || fips::refuses_unapproved() || has_pbkdf2;
    create_with(if needs_approval { PBKDF2 } else { ARGON2ID }, passphrase)
}

/// Removes the byte order marks at the start of a secret.
pub fn without_mark(secret: &str) -> &str {
    secret.trim_start_matches(BYTE_ORDER_MARK)
}

fn create_with(derivation: Derivation, passphrase: &str) -> Result<Seal, SealError> {
    let composed = to_nfc(passphrase);
    let (least, counted) = match derivation {
        Derivation::Argon2id { .. } => (12, passphrase),
        Derivation::Pbkdf2 { .. } => (MIN_PBKDF2_LEN, composed.as_str()),
    };
    if counted.chars().count() < least {
        return Err(SealError::WeakPassphrase(least));
    }
    let salt: [u8; SALT_LEN] = random::bytes()?;
    let key = derivation.derive_key(&composed, &salt)?;
    Ok(Seal::new(SealKind::Passphrase, derivation.encode(&salt), key)?)
}

/// Recreates the seal of a wrapped root key from the passphrase. The exact passphrase takes as long
/// as [`create`], and a wrong one about four times as long.
pub fn open(passphrase: &str, sealed: &WrappedRootKey) -> Result<Seal, SealError> {
    find_form(passphrase, sealed).map(|(seal, _)| seal)
}

/// Like [`open`], but also returns the form of the passphrase that fits. Create further seals from
/// that form, so that a stray space does not become a part of their passphrase.
pub fn find_form(
    passphrase: &str,
    sealed: &WrappedRootKey,
) -> Result<(Seal, Zeroizing<String>), SealError> {
    open_with_any(forms(passphrase), sealed)
}

/// Tries the forms that [`open`] tries and [`open_exactly`] does not.
pub fn open_with_other_forms(passphrase: &str, sealed: &WrappedRootKey) -> Result<Seal, SealError> {
    let mut others = forms(passphrase);
    others.retain(|form| form.as_str() != passphrase);
    open_with_any(others, sealed).map(|(seal, _)| seal)
}

fn open_with_any(
    candidates: Vec<Zeroizing<String>>,
    sealed: &WrappedRootKey,
) -> Result<(Seal, Zeroizing<String>), SealError> {
    for form in candidates {
        match open_exactly(&form, sealed) {
            Err(SealError::WrongPassphrase(_)) => {}
            opened => return opened.map(|seal| (seal, form)),
        }
    }
    Err(SealError::WrongPassphrase(sealed.seal_id.clone()))
}

/// Returns the forms in which a passphrase may have been set, the likeliest first. Some seals have
/// kept a byte order mark, and `echo TEXT | keystead` on Windows appends a space.
fn forms(passphrase: &str) -> Vec<Zeroizing<String>> {
    // A file on standard input sets only this line, but `--secret-file` gives all its lines.
    let first_line = passphrase.lines().find(|line| !without_mark(line).trim().is_empty());
    let mut distinct = Vec::new();
    for text in [passphrase, first_line.unwrap_or(passphrase)] {
        let bare = without_mark(text);
        let trimmed = bare.trim();
        for parts in [
            ["", bare, ""],
            ["", text, ""],
            [BYTE_ORDER_MARK, bare, ""],
            ["", trimmed, ""],
            ["", trimmed, " "],
            [BYTE_ORDER_MARK, trimmed, ""],
            [BYTE_ORDER_MARK, trimmed, " "],
        ] {
            let form: Zeroizing<String> = Zeroizing::new(parts.concat());
            if !distinct.contains(&form) {
                distinct.push(form);
            }
        }
    }
    distinct
}

/// Like [`open`], but adds or removes no byte order mark and no space.
pub fn open_exactly(passphrase: &str, sealed: &WrappedRootKey) -> Result<Seal, SealError> {
    let (derivation, salt) = Derivation::decode(&sealed.parameters)
        .ok_or_else(|| SealError::Damaged(sealed.seal_id.clone()))?;
    let composed = to_nfc(passphrase);
    // Also try the passphrase as typed, because seals of the first release did not normalise it.
    let typed = (*composed != *passphrase).then_some(passphrase);
    let can_fit = |text: &&str| {
        matches!(derivation, Derivation::Argon2id { .. }) || text.len() >= MIN_PBKDF2_LEN
    };
    for text in std::iter::once(composed.as_str()).chain(typed).filter(can_fit) {
        let key = derivation.derive_key(text, salt)?;
        let seal = Seal::new(SealKind::Passphrase, sealed.parameters.clone(), key)?;
        if seal.matches(sealed) {
            return Ok(seal);
        }
    }
    Err(SealError::WrongPassphrase(sealed.seal_id.clone()))
}

/// Whether this is a passphrase seal with PBKDF2, which releases before 0.3.0 cannot open.
pub fn uses_pbkdf2(seal_id: &str, parameters: &[u8]) -> bool {
    SealKind::from_seal_id(seal_id) == Some(SealKind::Passphrase)
        && parameters.first() == Some(&PBKDF2_VERSION)
}

/// Normalises a passphrase to NFC, because systems encode the same accent differently.
fn to_nfc(passphrase: &str) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::with_capacity(passphrase.len() * 3));
    text.extend(passphrase.nfc());
    text
}

impl Derivation {
    fn encode(self, salt: &[u8]) -> Vec<u8> {
        let (version, numbers) = match self {
            Self::Argon2id { memory_kib, passes, lanes } => {
                (ARGON2ID_VERSION, [memory_kib, passes, lanes].map(u32::to_be_bytes).concat())
            }
            Self::Pbkdf2 { iterations } => (PBKDF2_VERSION, iterations.to_be_bytes().to_vec()),
        };
        [&[version][..], &numbers, salt].concat()
    }

    fn decode(parameters: &[u8]) -> Option<(Self, &[u8; SALT_LEN])> {
        let (&version, rest) = parameters.split_first()?;
        let (numbers, salt) = rest.split_last_chunk()?;
        let (numbers, []) = numbers.as_chunks() else { return None };
        let numbers: Vec<_> = numbers.iter().copied().map(u32::from_be_bytes).collect();
        let derivation = match (version, &numbers[..]) {
            (
                ARGON2ID_VERSION,
                &[memory_kib @ ..=MAX_MEMORY_KIB, passes @ ..=MAX_PASSES, lanes],
            ) => Self::Argon2id { memory_kib, passes, lanes },
            (PBKDF2_VERSION, &[iterations @ 1..=MAX_ITERATIONS]) => Self::Pbkdf2 { iterations },
            _ => return None,
        };
        Some((derivation, salt))
    }

    fn derive_key(self, passphrase: &str, salt: &[u8]) -> Result<Key32, SealError> {
        let (passphrase, failed) = (passphrase.as_bytes(), |_| CryptoError::Library);
        Key32::fill_with(|key| match self {
            Self::Argon2id { memory_kib, passes, lanes } => {
                fips::use_outside_module(Service::Argon2id)?;
                let params = Params::new(memory_kib, passes, lanes, None).map_err(failed)?;
                let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
                Ok(argon2.hash_password_into(passphrase, salt, key).map_err(failed)?)
            }
            Self::Pbkdf2 { iterations } => {
                let iterations = NonZeroU32::new(iterations).ok_or(CryptoError::Library)?;
                let algorithm = pbkdf2::PBKDF2_HMAC_SHA512;
                fips::compute(Service::Pbkdf2, || {
                    pbkdf2::derive(algorithm, iterations, salt, passphrase, key)
                });
                Ok(())
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyring::RootKey;
    use keystead_types::ClusterId;

    const TEXT: &str = "open sesame, please";
    const CHEAP: Derivation = Derivation::Pbkdf2 { iterations: 1000 };

    fn wrap(seal: Result<Seal, SealError>) -> WrappedRootKey {
        seal.unwrap().wrap(&RootKey::generate().unwrap(), ClusterId::new([1; 16])).unwrap()
    }

    #[test]
    fn a_mark_and_a_last_space_do_not_matter_when_opening() {
        let texts = [("", ""), ("", " "), (BYTE_ORDER_MARK, ""), (BYTE_ORDER_MARK, " ")]
            .map(|(start, end)| format!("{start}{TEXT}{end}"));
        for set in &texts {
            let sealed = wrap(create_with(CHEAP, set));
            for given in &texts {
                assert_eq!(find_form(given, &sealed).unwrap().1.as_str(), set.as_str());
                let wrong = open(&given.replace(", ", ","), &sealed);
                assert!(matches!(wrong, Err(SealError::WrongPassphrase(_))));
            }
        }
    }

    #[test]
    fn only_the_first_line_of_a_longer_file_opens_a_seal() {
        let sealed = wrap(create_with(CHEAP, TEXT));
        assert!(open(&format!("\r\n{TEXT}\r\na note"), &sealed).is_ok());
        assert!(open(&format!("a note\n{TEXT}"), &sealed).is_err());
    }

    #[test]
    fn every_passphrase_opens_as_it_was_set() {
        for (start, end) in [("\u{feff}\u{feff}", ""), ("\u{feff} ", "\t"), (" ", "  ")] {
            let text = format!("{start}{TEXT}{end}");
            assert!(open(&text, &wrap(create_with(CHEAP, &text))).is_ok(), "{text:?}");
        }
    }

    #[test]
    fn a_first_seal_drops_the_mark_and_keeps_a_space() {
        let sealed = wrap(create(&format!("{BYTE_ORDER_MARK}{TEXT} ")));
        assert!(open_exactly(&format!("{TEXT} "), &sealed).is_ok());
    }

    #[test]
    fn a_further_seal_keeps_the_mark_for_members_of_earlier_releases() {
        let marked = format!("{BYTE_ORDER_MARK}{TEXT}");
        let sealed = wrap(create_beside(&[wrap(create_with(CHEAP, TEXT))], &marked));
        assert!(open_exactly(&marked, &sealed).is_ok());
    }

    #[test]
    fn a_mark_still_counts_for_the_minimum_length() {
        let Err(SealError::WeakPassphrase(least)) = create("") else { panic!("no minimum") };
        let short = &TEXT[..least - 1];
        assert!(create(short).is_err());
        let sealed = wrap(create(&format!("{BYTE_ORDER_MARK}{short}")));
        assert!(open(short, &sealed).is_ok());
    }

    #[test]
    fn pbkdf2_has_its_documented_parameters_and_key() {
        let parameters = [&[2, 0, 0, 3, 0xe8][..], &[7; 16]].concat();
        let (derivation, salt) = Derivation::decode(&parameters).unwrap();
        assert_eq!(derivation.encode(salt), parameters);
        // From Python's hashlib.pbkdf2_hmac.
        let key = derivation.derive_key("fourteen bytes", salt).unwrap();
        assert_eq!(
            hex::encode(key.expose()),
            "eba2a50e4ffcac08335be08d3e453d5354cbb8c0a7b11d1b23ebc298d9b8cfe8"
        );
        for iterations in [0, MAX_ITERATIONS + 1] {
            assert!(Derivation::decode(&Derivation::Pbkdf2 { iterations }.encode(salt)).is_none());
        }
    }

    #[test]
    fn pbkdf2_counts_the_characters_after_normalisation() {
        let short = create_with(PBKDF2, "cafe\u{301} au laits");
        assert!(matches!(short, Err(SealError::WeakPassphrase(14))));
    }

    #[test]
    fn passphrases_are_unicode_normalised() {
        let (composed, decomposed) = ("caf\u{e9} au lait chaud", "cafe\u{301} au lait chaud");
        let cluster = ClusterId::from_random([1; 16]);
        let root = RootKey::generate().unwrap();
        for (set, typed) in [(composed, decomposed), (decomposed, composed)] {
            let sealed = create(set).unwrap().wrap(&root, cluster).unwrap();
            assert!(open(typed, &sealed).is_ok());
        }
    }
}
