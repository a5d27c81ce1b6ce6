//! Tang's keys and advertisements as JSON Web Keys (RFC 7517) and Signatures (RFC 7515).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_crypto::digest::sha256;
use keystead_crypto::ecmr::{self, Point};
use keystead_types::KeyUsage;
use serde::Deserialize;
use serde_json::{Value, json};
use zeroize::Zeroizing;

const CURVE: &str = "P-521";
const PROTECTED_HEADER: &str = r#"{"alg":"ES512","cty":"jwk-set+json"}"#;
pub const SHA256_THUMBPRINT_LEN: usize = 43;
const SHA1_THUMBPRINT_LEN: usize = 27;
const THUMBPRINT_LENGTHS: [usize; 2] = [SHA256_THUMBPRINT_LEN, SHA1_THUMBPRINT_LEN];

/// What a key of a Tang server is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Exchange,
    Signing,
}

impl Role {
    pub const ALL: [Self; 2] = [Self::Exchange, Self::Signing];

    pub fn usage(self) -> KeyUsage {
        match self {
            Self::Exchange => KeyUsage::KeyAgreement,
            Self::Signing => KeyUsage::SignVerify,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Exchange => "exchange",
            Self::Signing => "signing",
        }
    }

    fn algorithm(self) -> &'static str {
        match self {
            Self::Exchange => "ECMR",
            Self::Signing => "ES512",
        }
    }

    fn public_operation(self) -> &'static str {
        match self {
            Self::Exchange => "deriveKey",
            Self::Signing => "verify",
        }
    }
}

/// No message quotes the input, which may be a private key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidJwk {
    #[error("this is no JWK with the members kty, crv, x and y")]
    Malformed,
    #[error("the key is not on the curve P-521")]
    OtherCurve,
    #[error("x and y are no point on the curve")]
    NotOnCurve,
    #[error("alg, use or key_ops does not allow the exchange ECMR")]
    NotForExchange,
    #[error("alg is neither ECMR nor ES512")]
    UnknownAlgorithm,
    #[error("d is missing, or is not the private key of x and y")]
    NoPrivateKey,
    #[error("x or y lacks its leading zeros, so the key would get another thumbprint")]
    ShortCoordinate,
}

#[derive(Deserialize)]
struct Jwk<'a> {
    kty: String,
    crv: String,
    x: String,
    y: String,
    #[serde(borrow)]
    d: Option<&'a str>,
    alg: Option<String>,
    r#use: Option<String>,
    key_ops: Option<Vec<String>>,
}

impl Jwk<'_> {
    fn point(&self) -> Result<Point, InvalidJwk> {
        if self.kty != "EC" || self.crv != CURVE {
            return Err(InvalidJwk::OtherCurve);
        }
        let decode = |text| URL_SAFE_NO_PAD.decode(text).map_err(|_| InvalidJwk::Malformed);
        Point::from_coordinates(&decode(&self.x)?, &decode(&self.y)?)
            .map_err(|_| InvalidJwk::NotOnCurve)
    }
}

/// Parses the point that a client sends for an exchange.
pub(super) fn parse_request(body: &[u8]) -> Result<Point, InvalidJwk> {
    let jwk: Jwk<'_> = serde_json::from_slice(body).map_err(|_| InvalidJwk::Malformed)?;
    let role = Role::Exchange;
    let is_for_exchange = jwk.alg.as_ref().is_none_or(|name| name == role.algorithm())
        && jwk.r#use.is_none()
        && jwk
            .key_ops
            .as_ref()
            .is_none_or(|all| all.iter().any(|it| it == role.public_operation()));
    if is_for_exchange { jwk.point() } else { Err(InvalidJwk::NotForExchange) }
}

/// A key from the directory of a Tang server.
pub struct PrivateKey {
    pub role: Role,
    pub point: Point,
    pub pkcs8: Zeroizing<Vec<u8>>,
}

impl PrivateKey {
    pub fn parse(text: &[u8]) -> Result<Self, InvalidJwk> {
        let jwk: Jwk<'_> = serde_json::from_slice(text).map_err(|_| InvalidJwk::Malformed)?;
        let point = jwk.point()?;
        if [jwk.x.as_str(), &jwk.y] != encoded_coordinates(&point) {
            return Err(InvalidJwk::ShortCoordinate);
        }
        let role = Role::ALL.into_iter().find(|role| jwk.alg.as_deref() == Some(role.algorithm()));
        let secret = jwk.d.and_then(|text| URL_SAFE_NO_PAD.decode(text).ok()).map(Zeroizing::new);
        let pkcs8 = secret.and_then(|secret| point.with_private_key(&secret).ok());
        Ok(Self {
            role: role.ok_or(InvalidJwk::UnknownAlgorithm)?,
            pkcs8: pkcs8.ok_or(InvalidJwk::NoPrivateKey)?,
            point,
        })
    }
}

pub(super) fn public_jwk(point: &Point, role: Role) -> Value {
    let [x, y] = encoded_coordinates(point);
    let (algorithm, operation) = (role.algorithm(), role.public_operation());
    json!({ "alg": algorithm, "crv": CURVE, "key_ops": [operation], "kty": "EC", "x": x, "y": y })
}

/// Returns the thumbprint (RFC 7638) with SHA-256, by which Clevis names a key.
pub fn thumbprint(point: &Point) -> String {
    URL_SAFE_NO_PAD.encode(sha256(canonical_jwk(point).as_bytes()))
}

/// Returns the thumbprint with SHA-1, which the bindings of Clevis before version 18 have.
pub fn legacy_thumbprint(point: &Point) -> String {
    URL_SAFE_NO_PAD.encode(ecmr::legacy_thumbprint(canonical_jwk(point).as_bytes()))
}

pub fn is_thumbprint(text: &str) -> bool {
    THUMBPRINT_LENGTHS.contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

fn canonical_jwk(point: &Point) -> String {
    let [x, y] = encoded_coordinates(point);
    format!(r#"{{"crv":"{CURVE}","kty":"EC","x":"{x}","y":"{y}"}}"#)
}

fn encoded_coordinates(point: &Point) -> [String; 2] {
    <[&[u8]; 2]>::from(point.coordinates()).map(|number| URL_SAFE_NO_PAD.encode(number))
}

/// The public keys of a machine, before they are signed.
pub(super) struct Advertisement {
    protected: String,
    payload: String,
}

impl Advertisement {
    pub fn new(exchange: &Point, signing: &[Point]) -> Self {
        let mut keys = vec![public_jwk(exchange, Role::Exchange)];
        keys.extend(signing.iter().map(|point| public_jwk(point, Role::Signing)));
        Self {
            protected: URL_SAFE_NO_PAD.encode(PROTECTED_HEADER),
            payload: URL_SAFE_NO_PAD.encode(json!({ "keys": keys }).to_string()),
        }
    }

    pub fn signing_input(&self) -> String {
        format!("{}.{}", self.protected, self.payload)
    }

    /// Returns the JWS. As with Tang, it has the flattened form if there is one signature.
    pub fn with_signatures(&self, signatures: &[Vec<u8>]) -> Value {
        let entry = |signature| json!({ "protected": self.protected, "signature": URL_SAFE_NO_PAD.encode(signature) });
        let mut signed = match signatures {
            [only] => entry(only),
            _ => json!({ "signatures": Vec::from_iter(signatures.iter().map(entry)) }),
        };
        signed["payload"] = self.payload.as_str().into();
        signed
    }
}

#[cfg(test)]
mod tests {
    use keystead_crypto::material::KeyMaterial;

    use super::*;

    #[test]
    fn a_request_must_be_a_point_for_the_exchange() {
        let key = KeyMaterial::generate(ecmr::SPEC).unwrap();
        let point = Point::from_public_key_der(key.public_key().unwrap().der()).unwrap();
        let valid = public_jwk(&point, Role::Exchange);
        assert_eq!(parse_request(valid.to_string().as_bytes()), Ok(point));
        for (member, value, expected) in [
            ("y", valid["x"].clone(), InvalidJwk::NotOnCurve),
            ("x", json!(""), InvalidJwk::NotOnCurve),
            ("x", json!("*"), InvalidJwk::Malformed),
            ("x", json!(null), InvalidJwk::Malformed),
            ("crv", json!("P-256"), InvalidJwk::OtherCurve),
            ("kty", json!("OKP"), InvalidJwk::OtherCurve),
            ("alg", json!("ECDH"), InvalidJwk::NotForExchange),
            ("use", json!("sig"), InvalidJwk::NotForExchange),
            ("key_ops", json!(["verify"]), InvalidJwk::NotForExchange),
        ] {
            let mut changed = valid.clone();
            changed[member] = value;
            assert_eq!(parse_request(changed.to_string().as_bytes()), Err(expected), "{member}");
        }
    }
}
