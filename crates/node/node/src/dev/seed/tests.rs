use anyhow::Result;
use keystead_types::{KeySpec, KeyUsage};
use rcgen::KeyPair;

use super::{PredefinedKey, Seed, parse_account};

const OWNER: &str = "111122223333";
const ID: &str = "1234abcd-12ab-34cd-56ef-1234567890ab";
/// 32 bytes in base64.
const MATERIAL: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

fn read_key(id: &str, material: &str, more: &str) -> Result<PredefinedKey> {
    let seed = Seed::parse(&format!("[[key]]\nid = '{id}'\nmaterial = '''{material}'''\n{more}"))?;
    Ok(seed.to_keys(OWNER.parse()?)?.remove(0))
}

fn p256_pem() -> String {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem()
}

#[test]
fn an_account_has_default_credentials_or_both_of_its_own() {
    let cases = [(OWNER, OWNER, "test"), ("111122223333:alice:with:colon", "alice", "with:colon")];
    for (text, access_key_id, secret) in cases {
        let account = parse_account(text).unwrap().to_new_account().unwrap();
        assert_eq!(account.account.to_string(), OWNER);
        assert_eq!(account.access_key_id.as_str(), access_key_id);
        assert_eq!(*account.secret, secret);
    }
    for text in ["", "1234", "11112222333x", "111122223333:alice", "111122223333::secret"] {
        assert!(parse_account(text).is_err(), "{text}");
    }
}

#[test]
fn the_spec_follows_from_the_material_and_the_usage_from_the_spec() {
    let pem = p256_pem();
    let indented = pem.replace('\n', "\n    ");
    let cases = [
        (MATERIAL, "", KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt),
        (MATERIAL, "spec = 'HMAC_256'", KeySpec::Hmac256, KeyUsage::GenerateVerifyMac),
        (&indented, "", KeySpec::EccNistP256, KeyUsage::SignVerify),
        (&pem, "usage = 'KEY_AGREEMENT'", KeySpec::EccNistP256, KeyUsage::KeyAgreement),
    ];
    for (material, more, spec, usage) in cases {
        let key = read_key(ID, material, more).unwrap();
        assert_eq!((key.spec, key.usage), (spec, usage), "{more}");
    }
}

#[test]
fn a_key_belongs_to_the_owner_unless_it_names_an_account() {
    for (more, account) in [("", OWNER), ("account = '444455556666'", "444455556666")] {
        assert_eq!(read_key(ID, MATERIAL, more).unwrap().account.to_string(), account);
    }
}

#[test]
fn a_wrong_key_is_refused_without_quoting_its_material() {
    let pem = p256_pem();
    let not_base64 = format!("{MATERIAL}!");
    let cases = [
        ("key-1", MATERIAL, ""),
        (&ID.to_uppercase(), MATERIAL, ""),
        (ID, &MATERIAL[..40], ""),
        (ID, &not_base64, ""),
        (ID, &pem[..100], ""),
        (ID, &pem, "spec = 'ECC_NIST_P384'"),
        (ID, MATERIAL, "spec = 'AES_256'"),
        (ID, MATERIAL, "spec = 'RSA_2048'"),
        (ID, MATERIAL, "usage = 'SIGN_VERIFY'"),
        (ID, MATERIAL, "aliases = ['no-prefix']"),
        (ID, MATERIAL, "account = '1'"),
        (ID, MATERIAL, "alias = 'alias/typo'"),
        (ID, MATERIAL, "is_external = true"),
    ];
    for (row, (id, material, more)) in cases.into_iter().enumerate() {
        let Err(error) = read_key(id, material, more) else { panic!("row {row} is accepted") };
        assert!(!format!("{error:#}").contains(&material[28..40]), "row {row}");
    }
}

#[test]
fn a_syntax_error_names_its_line_without_quoting_it() {
    let text = format!("[[key]]\nid = '{ID}'\nmaterial = \"{MATERIAL}\n");
    let error = format!("{:#}", Seed::parse(&text).err().unwrap());
    assert!(error.starts_with("line 3:"), "{error}");
    assert!(!error.contains(&MATERIAL[..12]), "{error}");
}
