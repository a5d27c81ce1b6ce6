//! JSON Web Tokens and key sets: no input causes a panic, and an accepted token says what a second
//! JSON parser reads in it.
//!
//! The input is three lines: a key set, a header and claims. The target signs header and claims, and
//! puts its public key in the place of `$X` and `$Y` in the key set. It also reads the whole input
//! as a token.
#![no_main]
#![allow(clippy::unwrap_used, reason = "a panic is what the fuzzer looks for")]

#[path = "../../crates/formats/oidc/src/aws_claims.rs"]
mod aws_claims;
#[path = "../../crates/formats/oidc/src/condition_keys.rs"]
mod condition_keys;
#[path = "../../crates/formats/oidc/src/json.rs"]
mod json;
#[path = "../../crates/formats/oidc/src/jwks.rs"]
mod jwks;
#[allow(dead_code, reason = "the target uses only a part")]
#[path = "../../crates/formats/oidc/src/jwt.rs"]
mod jwt;

use std::sync::LazyLock;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jwks::KeySet;
use jwt::{Claims, UnverifiedToken};
use keystead_types::UnixMillis;
use libfuzzer_sys::fuzz_target;
use serde_json::Value;

/// The time at which the seeds are valid, in seconds.
const NOW: u32 = 1_800_000_000;

static KEY: LazyLock<EcdsaKeyPair> =
    LazyLock::new(|| EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap());

fuzz_target!(|data: &[u8]| {
    let mut lines = data.splitn(3, |byte| *byte == b'\n');
    let [keys, header, payload] = [(); 3].map(|()| lines.next().unwrap_or_default());
    let keys = key_set(keys);
    assert!(keys.len() <= 100);
    assert!(verify(&String::from_utf8_lossy(data), &keys).is_none(), "it has no valid signature");

    let signed = [header, payload].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    if UnverifiedToken::parse(&format!("{signed}.")).is_err() {
        return;
    }
    let signature = KEY.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
    let token = |signature: &[u8]| format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature));
    let Some(claims) = verify(&token(signature.as_ref()), &keys) else { return };
    let mut wrong = signature.as_ref().to_vec();
    wrong[data.len() % 64] ^= 1;
    assert!(verify(&token(&wrong), &keys).is_none());

    let header: Value = serde_json::from_slice(header).unwrap();
    assert!(header["alg"] == "ES256" && header.get("crit").is_none());
    check_claims(&claims, &serde_json::from_slice(payload).unwrap());
    check_conditions(&claims);
    assert!(claims.verified_name().is_none_or(|name| name.is_ascii() && !name.contains(' ')));
    if let Ok(session) = aws_claims::AwsClaims::read(&claims) {
        assert!(
            session.max_session_seconds.is_none_or(|seconds| (900..=43_200).contains(&seconds))
        );
    }
});

fn key_set(text: &[u8]) -> KeySet {
    let (x, y) = KEY.public_key().as_ref()[1..].split_at(32);
    let filled = str::from_utf8(text).map(|text| {
        text.replace("$X", &URL_SAFE_NO_PAD.encode(x)).replace("$Y", &URL_SAFE_NO_PAD.encode(y))
    });
    KeySet::parse(filled.as_ref().map_or(text, String::as_bytes)).unwrap_or_default()
}

fn verify(token: &str, keys: &KeySet) -> Option<Claims> {
    let now = UnixMillis(u64::from(NOW) * 1000);
    UnverifiedToken::parse(token).ok()?.verify(keys, now, now).ok()
}

fn check_claims(claims: &Claims, payload: &Value) {
    assert_eq!(payload["sub"], claims.subject);
    assert_eq!(payload["azp"].as_str(), claims.authorised_party.as_deref());
    match &payload["aud"] {
        Value::Array(audiences) => assert_eq!(*audiences, claims.audiences),
        one => assert_eq!(claims.audiences, [one.as_str().unwrap()]),
    }
    assert!(payload["exp"].as_f64().unwrap() > f64::from(NOW));
    for from in ["nbf", "iat"].iter().filter_map(|name| payload.get(name)) {
        assert!(from.as_f64().unwrap() <= f64::from(NOW + 60));
    }
}

/// Condition keys ignore case, so no other claim may add a value to `aud` or `sub`.
fn check_conditions(claims: &Claims) {
    let Some(audience) = claims.matching_audience(&claims.audiences) else { return };
    let conditions = claims.condition_keys(audience).values;
    for (name, expected) in [("aud", audience), ("sub", &claims.subject)] {
        let key = format!("{}:{name}", claims.issuer).to_lowercase();
        let found = conditions.iter().filter(|(other, _)| other.to_lowercase() == key);
        assert!(found.map(|(_, value)| value).eq([expected]), "{conditions:?}");
    }
}
