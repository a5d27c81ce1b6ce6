//! Tests of manual seals: passphrases and shares.

use keystead_crypto::keyring::{Keyring, Purpose, RootKey};
use keystead_crypto::seal::shares::{self, Share, ShareError, ShareScheme};
use keystead_crypto::seal::{Seal, SealError, SealKind, WrappedRootKey, passphrase};
use keystead_types::ClusterId;

const CLUSTER: ClusterId = ClusterId::new([3; 16]);

/// Generates a root key and wraps it with `seal`.
fn new_wrapped_root_key(seal: &Seal) -> (RootKey, WrappedRootKey) {
    let root = RootKey::generate().unwrap();
    let sealed = seal.wrap(&root, CLUSTER).unwrap();
    (root, sealed)
}

fn assert_opens(seal: &Seal, sealed: &WrappedRootKey, root: &RootKey) {
    let opened = seal.unwrap(sealed, CLUSTER).unwrap();
    let [one, two] = [&opened, root].map(|root| Keyring::new(root).unwrap());
    let value = one.encrypt_value(Purpose::Backup, b"", b"").unwrap();
    assert!(two.decrypt_value(Purpose::Backup, b"", &value).is_ok());
}

fn new_shares(needed: u8, count: u8) -> (Vec<Share>, RootKey, WrappedRootKey) {
    let (seal, shares) = shares::create(needed, count).unwrap();
    let (root, sealed) = new_wrapped_root_key(&seal);
    (shares, root, sealed)
}

fn share_texts(shares: &[Share]) -> Vec<String> {
    shares.iter().map(|share| share.to_text().to_string()).collect()
}

fn parse_shares(texts: &[&String]) -> Vec<Share> {
    texts.iter().map(|text| Share::parse(text).unwrap()).collect()
}

#[test]
fn any_three_of_five_shares_unseal_but_two_do_not() {
    let (shares, root, sealed) = new_shares(3, 5);
    let texts = share_texts(&shares);
    let mut opened = 0;
    for chosen in 0..1u32 << 5 {
        let some: Vec<&String> = texts
            .iter()
            .enumerate()
            .filter(|(at, _)| chosen >> at & 1 == 1)
            .map(|(_, t)| t)
            .collect();
        let combined = shares::combine(&parse_shares(&some), &sealed);
        if some.len() < 3 {
            let too_few = ShareError::TooFew { given: some.len(), needed: 3 };
            assert!(matches!(combined, Err(SealError::Share(error)) if error == too_few));
        } else {
            assert_opens(&combined.unwrap(), &sealed, &root);
            opened += usize::from(some.len() == 3);
        }
    }
    assert_eq!(opened, 10);
}

#[test]
fn duplicate_shares_count_once() {
    let (shares, _, sealed) = new_shares(2, 3);
    let text = shares[1].to_text().to_string();
    let twice = shares::combine(&parse_shares(&[&text, &text]), &sealed);
    assert!(matches!(twice, Err(SealError::Share(ShareError::TooFew { given: 1, needed: 2 }))));
}

#[test]
fn corrupted_shares_are_detected() {
    let (shares, _, sealed) = new_shares(3, 5);
    let texts = share_texts(&shares);
    let mut random = fastrand::Rng::with_seed(9);
    for round in 0..1000 {
        let mut text = texts[round % 5].clone().into_bytes();
        let at = random.usize(..text.len());
        let (before, mut other) = (text[at], text[at]);
        while other == before {
            other = random.alphanumeric().to_ascii_lowercase() as u8;
        }
        text[at] = other;
        let text = String::from_utf8(text).unwrap();
        assert!(
            matches!(Share::parse(&text), Err(SealError::Share(ShareError::Malformed))),
            "{text}"
        );
    }
    // Case and white space are ignored, because people write shares down and type them.
    let spaced = format!(" {}\n", texts[0].to_uppercase().replace('-', " - "));
    assert!(Share::parse(&spaced).unwrap().verify(&sealed).is_ok());
}

#[test]
fn verify_rejects_a_share_of_another_seal() {
    let (shares, _, sealed) = new_shares(2, 2);
    let (_, _, other) = new_shares(2, 2);
    let error = shares[0].verify(&other).unwrap_err();
    assert!(error.to_string().contains(&sealed.seal_id), "{error}");
    // This share has the seal's id, but belongs to another seal.
    let forged = Share::parse(&with_seal_id(&shares[0], &other.seal_id)).unwrap();
    let refused = forged.verify(&other).unwrap_err();
    assert!(matches!(refused, SealError::Share(ShareError::Wrong { number: 1, .. })), "{refused}");
}

/// Returns the text of a share with another seal's id and a matching checksum.
fn with_seal_id(share: &Share, seal_id: &str) -> String {
    let text = share.to_text().to_string();
    let values = hex::decode(&text.rsplit_once('-').unwrap().1[..64]).unwrap();
    let head = format!("{seal_id}-{}", share.number());
    let digest = keystead_crypto::digest::sha256(&[head.as_bytes(), b"-", &values].concat());
    format!("{head}-{}{}", hex::encode(values), hex::encode(&digest[..4]))
}

#[test]
fn share_threshold_must_be_between_2_and_the_share_count() {
    for (needed, count) in [(0, 0), (1, 1), (1, 5), (3, 2), (0, 255)] {
        let error = shares::create(needed, count).unwrap_err();
        assert!(matches!(error, SealError::Share(ShareError::InvalidThreshold)));
    }
    let (shares, root, sealed) = new_shares(255, 255);
    assert_eq!(ShareScheme::parse(&sealed).unwrap().threshold, 255);
    assert_opens(&shares::combine(&shares, &sealed).unwrap(), &sealed, &root);
}

#[test]
fn only_the_correct_passphrase_unseals() {
    let seal = passphrase::create("correct horse battery").unwrap();
    assert_eq!(SealKind::from_seal_id(seal.id()), Some(SealKind::Passphrase));
    let (root, sealed) = new_wrapped_root_key(&seal);
    assert_opens(&passphrase::open("correct horse battery", &sealed).unwrap(), &sealed, &root);
    let wrong = passphrase::open("correct horse batterz", &sealed).unwrap_err();
    assert!(matches!(wrong, SealError::WrongPassphrase(_)));
    assert!(matches!(passphrase::create("short"), Err(SealError::WeakPassphrase(_))));
    // Because of the salt, one passphrase gives different seals.
    assert_ne!(passphrase::create("correct horse battery").unwrap().id(), seal.id());
}

#[test]
fn truncated_or_excessive_seal_parameters_are_rejected() {
    let (seal, (_, division)) = (passphrase::create("correct horse battery").unwrap(), {
        let (shares, _, sealed) = new_shares(2, 3);
        (shares, sealed)
    });
    let (_, sealed) = new_wrapped_root_key(&seal);
    for length in 0..sealed.parameters.len() {
        let cut =
            WrappedRootKey { parameters: sealed.parameters[..length].to_vec(), ..sealed.clone() };
        assert!(matches!(passphrase::open("x", &cut), Err(SealError::Damaged(_))));
    }
    let mut greedy = sealed.clone();
    greedy.parameters[1] = 0xff;
    assert!(matches!(passphrase::open("x", &greedy), Err(SealError::Damaged(_))));
    for length in 0..division.parameters.len() {
        let parameters = division.parameters[..length].to_vec();
        assert!(ShareScheme::parse(&WrappedRootKey { parameters, ..division.clone() }).is_err());
    }
}

#[test]
fn debug_shows_no_share() {
    let (shares, ..) = new_shares(2, 2);
    assert_eq!(format!("{:?}", shares[1]), format!("Share({}, 2)", shares[1].seal_id()));
}
