//! Tests of token parsing and verification, without a node. All other tests get their tokens from
//! `tests/support/oidc.py`.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_crypto::material::KeyMaterial;
use keystead_types::{KeySpec, MessageType, SigningAlgorithm, UnixMillis};
use serde_json::{Value, json};

use super::json::Json;
use super::jwks::KeySet;
use super::jwt::{Claims, TokenError, UnverifiedToken};

const NOW: UnixMillis = UnixMillis(1_800_000_000_000);
const NOW_SECONDS: u64 = 1_800_000_000;

/// A P-256 key of an issuer.
struct Signer {
    material: KeyMaterial,
    id: &'static str,
}

impl Signer {
    fn new(id: &'static str) -> Self {
        Self { material: KeyMaterial::generate(KeySpec::EccNistP256).unwrap(), id }
    }

    fn jwk(&self) -> Value {
        // The point is at the end of the SubjectPublicKeyInfo: 0x04, x, y.
        let der = self.material.public_key().unwrap().der().to_vec();
        let (x, y) = der[der.len() - 64..].split_at(32);
        let [x, y] = [x, y].map(|number| URL_SAFE_NO_PAD.encode(number));
        json!({"kty": "EC", "crv": "P-256", "kid": self.id, "x": x, "y": y})
    }

    fn token(&self, header: &Value, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let signed = format!("{}.{}", part(header), part(claims));
        let (algorithm, raw) = (SigningAlgorithm::EcdsaSha256, MessageType::Raw);
        let der = self.material.sign(algorithm, raw, signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(der_to_raw_signature(&der)))
    }
}

fn der_to_raw_signature(der: &[u8]) -> Vec<u8> {
    let r_len = usize::from(der[3]);
    let number = |bytes: &[u8]| {
        let kept = &bytes[bytes.len().saturating_sub(32)..];
        [vec![0; 32 - kept.len()], kept.to_vec()].concat()
    };
    [number(&der[4..4 + r_len]), number(&der[6 + r_len..])].concat()
}

fn header(signer: &Signer) -> Value {
    json!({"alg": "ES256", "kid": signer.id})
}

fn claims() -> Value {
    json!({
        "iss": "https://idp.example.com",
        "sub": "alice",
        "aud": "us",
        "exp": NOW_SECONDS + 60,
        "iat": NOW_SECONDS,
    })
}

fn key_set(keys: &[Value]) -> KeySet {
    KeySet::parse(json!({ "keys": keys }).to_string().as_bytes()).unwrap()
}

fn verify_token(token: &str, keys: &KeySet) -> Result<Claims, TokenError> {
    UnverifiedToken::parse(token)?.verify(keys, NOW, NOW)
}

fn with_field(mut value: Value, name: &str, member: Value) -> Value {
    value[name] = member;
    value
}

#[test]
fn valid_token_verifies_and_any_modification_is_rejected() {
    let signer = Signer::new("a");
    let keys = key_set(&[signer.jwk()]);
    let token = signer.token(&header(&signer), &claims());
    let taken = verify_token(&token, &keys).unwrap();
    assert_eq!((taken.subject.as_str(), &taken.audiences[..]), ("alice", &["us".to_owned()][..]));
    for at in 0..token.len() {
        for bit in 0..8 {
            let mut bytes = token.clone().into_bytes();
            bytes[at] ^= 1 << bit;
            // Skip invalid UTF-8: it never reaches the parser, as request parameters are strings.
            let Ok(changed) = String::from_utf8(bytes) else { continue };
            assert!(verify_token(&changed, &keys).is_err(), "bit {bit} of byte {at}");
        }
        assert!(verify_token(&token[..at], &keys).is_err(), "cut off at {at}");
    }
    for more in ["=", ".", ".e30", " ", "\n", "A"] {
        assert!(verify_token(&format!("{token}{more}"), &keys).is_err(), "{more:?}");
        assert!(verify_token(&format!("{more}{token}"), &keys).is_err(), "{more:?}");
    }
}

#[test]
fn header_algorithm_and_key_id_must_match_the_signing_key() {
    let (signer, other) = (Signer::new("a"), Signer::new("b"));
    let keys = key_set(&[signer.jwk(), other.jwk()]);
    for (name, refused) in [
        (json!("none"), TokenError::UnsupportedAlgorithm),
        (json!("None"), TokenError::UnsupportedAlgorithm),
        (json!("HS256"), TokenError::UnsupportedAlgorithm),
        (json!("es256"), TokenError::UnsupportedAlgorithm),
        (json!(256), TokenError::UnsupportedAlgorithm),
        (json!("RS256"), TokenError::InvalidSignature),
        (json!("ES384"), TokenError::InvalidSignature),
    ] {
        let token = signer.token(&with_field(header(&signer), "alg", name), &claims());
        assert_eq!(verify_token(&token, &keys).unwrap_err(), refused);
    }
    let swapped = signer.token(&header(&other), &claims());
    assert_eq!(verify_token(&swapped, &keys).unwrap_err(), TokenError::InvalidSignature);
    let unknown = signer.token(&with_field(header(&signer), "kid", json!("c")), &claims());
    assert_eq!(verify_token(&unknown, &keys).unwrap_err(), TokenError::UnknownKey);
    let unnamed = signer.token(&json!({"alg": "ES256"}), &claims());
    assert!(verify_token(&unnamed, &keys).is_ok());
    let critical = with_field(header(&signer), "crit", json!(["exp"]));
    let token = signer.token(&critical, &claims());
    assert_eq!(verify_token(&token, &keys).unwrap_err(), TokenError::CriticalHeader);
    // A key embedded in the token is ignored.
    let brought = with_field(json!({"alg": "ES256"}), "jwk", signer.jwk());
    let token = signer.token(&brought, &claims());
    assert_eq!(
        verify_token(&token, &key_set(&[other.jwk()])).unwrap_err(),
        TokenError::InvalidSignature
    );
}

#[test]
fn unusable_jwks_are_skipped_and_invalid_key_sets_are_rejected() {
    let signer = Signer::new("a");
    let token = signer.token(&header(&signer), &claims());
    let judged_by = |name: &str, member: Value| {
        verify_token(&token, &key_set(&[with_field(signer.jwk(), name, member)])).err()
    };
    assert_eq!(judged_by("use", json!("sig")), None);
    assert_eq!(judged_by("alg", json!("ES256")), None);
    assert_eq!(judged_by("key_ops", json!(["verify"])), None);
    for (name, member) in [
        ("use", json!("enc")),
        ("use", json!(1)),
        ("key_ops", json!(["sign"])),
        ("alg", json!("HS256")),
        ("crv", json!("P-384")),
        ("kty", json!("oct")),
        ("x", json!("AA")),
        ("y", json!(URL_SAFE_NO_PAD.encode([1; 32]))),
        ("kid", json!(7)),
    ] {
        assert_eq!(judged_by(name, member), Some(TokenError::UnknownKey), "{name}");
    }
    let most = json!({ "keys": vec![signer.jwk(); 100] }).to_string();
    assert_eq!(KeySet::parse(most.as_bytes()).map(|set| set.len()), Some(100));
    let many = vec![signer.jwk(); 101];
    assert!(KeySet::parse(json!({ "keys": many }).to_string().as_bytes()).is_none());
    for text in ["", "{}", "[]", r#"{"keys":{}}"#, r#"{"keys":[],"keys":[]}"#] {
        assert!(KeySet::parse(text.as_bytes()).is_none(), "{text}");
    }
}

#[test]
fn missing_mistyped_and_out_of_range_claims_are_rejected() {
    let signer = Signer::new("a");
    let keys = key_set(&[signer.jwk()]);
    let judged_with = |name: &str, member: Value| {
        verify_token(&signer.token(&header(&signer), &with_field(claims(), name, member)), &keys)
            .err()
    };
    for name in ["exp", "sub", "aud", "iss"] {
        let mut claims = claims();
        claims.as_object_mut().unwrap().remove(name);
        let refused = verify_token(&signer.token(&header(&signer), &claims), &keys).unwrap_err();
        assert_eq!(refused, TokenError::MissingClaim(name));
    }
    let seconds = NOW_SECONDS;
    for (name, member, refused) in [
        ("exp", json!(seconds), Some(TokenError::Expired)),
        ("exp", json!(seconds + 1), None),
        ("exp", json!(1_800_000_000.5), None),
        ("nbf", json!(seconds + 60), None),
        ("nbf", json!(seconds + 61), Some(TokenError::TooEarly)),
        ("iat", json!(seconds + 61), Some(TokenError::TooEarly)),
        ("sub", json!("x".repeat(255)), None),
        ("iss", json!("http://idp.example.com"), Some(TokenError::InvalidIssuer)),
        ("iss", json!(7), Some(TokenError::InvalidIssuer)),
    ] {
        assert_eq!(judged_with(name, member.clone()), refused, "{name} = {member}");
    }
    for (claim, member) in [
        ("exp", json!("soon")),
        ("nbf", Value::Null),
        ("sub", json!("")),
        ("sub", json!("x".repeat(256))),
        ("sub", json!(7)),
        ("aud", json!([])),
        ("aud", json!(["us", 7])),
        ("azp", json!(7)),
        ("_claim_names", json!("groups")),
    ] {
        let error = judged_with(claim, member).unwrap();
        assert!(
            matches!(&error, TokenError::InvalidClaim { name, .. } if name == claim),
            "{error}"
        );
    }
    // `verify` compares `exp` with its last argument, not with the node's time `NOW`.
    let token = signer.token(&header(&signer), &claims());
    let later = UnixMillis(NOW.0 + 60_000);
    let refused = UnverifiedToken::parse(&token).unwrap().verify(&keys, NOW, later).unwrap_err();
    assert_eq!(refused, TokenError::Expired);
    let long =
        signer.token(&header(&signer), &with_field(claims(), "x", json!("x".repeat(20_000))));
    assert_eq!(verify_token(&long, &keys).unwrap_err(), TokenError::Malformed);
}

#[test]
fn every_claim_gives_all_its_values_or_is_unknown() {
    let signer = Signer::new("a");
    let mut many = claims();
    for (name, value) in [
        ("SUB", json!("boss")),
        ("oaud", json!("c")),
        ("team", json!("a")),
        ("Team", json!("b")),
        ("a:b", json!("c")),
        ("8443/staff:sub", json!("boss")),
        ("list", json!(["c", true, 7, null])),
        ("mixed", json!(["c", {}])),
        ("large", json!(9_007_199_254_740_993_u64)),
        ("amr", json!(["pwd", "mfa"])),
        ("groups", json!(["some"])),
        ("_claim_names", json!({"groups": "src1"})),
    ] {
        many[name] = value;
    }
    let token = signer.token(&header(&signer), &many);
    let keys = verify_token(&token, &key_set(&[signer.jwk()])).unwrap().condition_keys("us");
    let joined = |keys: &[String]| keys.join(" ").replace("idp.example.com:", "");
    let values: Vec<_> = keys.values.iter().map(|(key, value)| format!("{key}={value}")).collect();
    assert_eq!(
        joined(&values),
        "_claim_names/groups=src1 a:b=c amr=pwd amr=mfa aud=us exp=1800000060 iat=1800000000 \
         iss=https://idp.example.com list=c list=true list=7 oaud=us sub=alice"
    );
    assert_eq!(joined(&keys.unknown), "8443/staff:sub _claim_names groups large mixed team");
    assert_eq!(joined(&keys.unknown_prefixes), "large/ mixed/ groups/");
}

#[test]
fn duplicate_json_keys_are_rejected_at_any_depth() {
    assert!(Json::parse_object(br#"{"a":{"b":[1,{"c":null,"d":true}]}}"#).is_some());
    for text in [r#"{"a":1,"a":1}"#, r#"{"a":[{"b":1,"b":2}]}"#, r#"{"a":1,"\u0061":1}"#] {
        assert!(Json::parse_object(text.as_bytes()).is_none(), "{text}");
    }
    for text in ["", "[]", "{}x", "\u{feff}{}", "{\"a\":1e999}"] {
        assert!(Json::parse_object(text.as_bytes()).is_none(), "{text:?}");
    }
    let deep = "{\"a\":".repeat(1000) + "1" + &"}".repeat(1000);
    assert!(Json::parse_object(deep.as_bytes()).is_none());
}
