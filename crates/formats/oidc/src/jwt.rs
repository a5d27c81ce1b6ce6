//! JSON Web Tokens (RFC 7519) in the signed compact form (RFC 7515), validated as RFC 8725
//! recommends.
//!
//! Validation has two steps: [`UnverifiedToken::parse`] finds the claimed issuer, and [`UnverifiedToken::verify`] checks
//! that claim. Nothing else in the token may be trusted in between.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_crypto::jose::JwsAlgorithm;
use keystead_types::{Issuer, UnixMillis};

use super::json::{Json, JsonError, ObjectMembers};
use super::jwks::KeySet;

const MAX_TOKEN_LEN: usize = 20_000;
/// How far the issuer's clock may be ahead of this node's clock.
const LEEWAY_SECONDS: f64 = 60.0;
/// The maximum length of `sub`, in bytes (OpenID Connect Core, section 2).
const MAX_SUBJECT_LEN: usize = 255;
/// An error message quotes at most this many characters of a name in a token.
const MAX_QUOTED_CHARS: usize = 200;
/// The maximum number of keys that are tried for a token without a key id.
const MAX_KEYS_TRIED: usize = 4;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error(
        "The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)"
    )]
    Malformed,
    #[error("The token's alg is none of RS256, RS384, RS512, PS256, ES256, ES384 and ES512.")]
    UnsupportedAlgorithm,
    #[error("The token has critical header parameters, of which none are known.")]
    CriticalHeader,
    #[error("The token's iss is no issuer's URL.")]
    InvalidIssuer,
    /// The signing key is not among the issuer's keys that this node has.
    #[error("The token was signed with a key that its issuer does not have.")]
    UnknownKey,
    #[error("The token's signature is not valid.")]
    InvalidSignature,
    #[error("Missing a required claim: {0}")]
    MissingClaim(&'static str),
    #[error("The claim {name:?} {problem}.")]
    InvalidClaim { name: String, problem: &'static str },
    #[error("The token has the name {0:?} more than once.")]
    RepeatedName(String),
    #[error("The token has expired.")]
    Expired,
    #[error("The token is not valid yet.")]
    TooEarly,
}

impl TokenError {
    pub(crate) fn invalid_claim(name: &str, problem: &'static str) -> Self {
        Self::InvalidClaim { name: shortened(name), problem }
    }
}

impl From<JsonError> for TokenError {
    fn from(error: JsonError) -> Self {
        match error {
            JsonError::NotAnObject => Self::Malformed,
            JsonError::RepeatedName(name) => Self::RepeatedName(shortened(&name)),
        }
    }
}

fn shortened(name: &str) -> String {
    name.chars().take(MAX_QUOTED_CHARS).collect()
}

/// A parsed token that has not been verified.
#[derive(Debug)]
pub struct UnverifiedToken<'a> {
    algorithm: JwsAlgorithm,
    key_id: Option<String>,
    /// The signing input: the encoded header and payload, exactly as received.
    signing_input: &'a [u8],
    signature: Vec<u8>,
    issuer: Issuer,
    claims: ObjectMembers,
}

/// The claims of a verified token.
#[derive(Debug, PartialEq)]
pub struct Claims {
    pub issuer: Issuer,
    pub subject: String,
    /// The `aud` claim; never empty.
    pub audiences: Vec<String>,
    /// The `azp` claim: the party to which the token was issued.
    pub authorised_party: Option<String>,
    /// The names of the claims whose values the issuer says it has left out.
    pub(crate) incomplete_claims: Vec<String>,
    pub(crate) all_claims: ObjectMembers,
}

impl<'a> UnverifiedToken<'a> {
    /// Parses a token strictly: each token has only one valid encoding.
    pub fn parse(text: &'a str) -> Result<Self, TokenError> {
        if text.len() > MAX_TOKEN_LEN {
            return Err(TokenError::Malformed);
        }
        let (signing_input, signature) = text.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let (header, payload) = signing_input.split_once('.').ok_or(TokenError::Malformed)?;
        let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).map_err(|_| TokenError::Malformed);
        let object = |part| Json::try_parse_object(&decode(part)?).map_err(TokenError::from);
        let (header, claims) = (object(header)?, object(payload)?);
        let name =
            header.get("alg").and_then(Json::as_str).ok_or(TokenError::UnsupportedAlgorithm)?;
        let algorithm = JwsAlgorithm::from_name(name).ok_or(TokenError::UnsupportedAlgorithm)?;
        if header.contains_key("crit") {
            return Err(TokenError::CriticalHeader);
        }
        let key_id = match header.get("kid") {
            None => None,
            Some(id) => Some(id.as_str().ok_or(TokenError::Malformed)?.to_owned()),
        };
        let issuer = claims.get("iss").ok_or(TokenError::MissingClaim("iss"))?.as_str();
        let issuer = issuer.and_then(parse_issuer).ok_or(TokenError::InvalidIssuer)?;
        let (signing_input, signature) = (signing_input.as_bytes(), decode(signature)?);
        Ok(Self { algorithm, key_id, signing_input, signature, issuer, claims })
    }

    /// Returns the id of the signing key, if the token names one.
    pub fn key_id(&self) -> Option<&str> {
        self.key_id.as_deref()
    }

    /// Returns the claimed issuer, which is not verified yet.
    pub fn issuer(&self) -> &Issuer {
        &self.issuer
    }

    /// Verifies the token with the issuer's `keys` and returns its claims. Checks `nbf` and `iat`
    /// against `node`, this node's time. Checks `exp` against `latest`, the later of this node's
    /// time and the replicated clock.
    pub fn verify(
        self,
        keys: &KeySet,
        node: UnixMillis,
        latest: UnixMillis,
    ) -> Result<Claims, TokenError> {
        let id = self.key_id.as_deref();
        let mut tried = keys.candidates(self.algorithm, id).take(MAX_KEYS_TRIED);
        let mut known = id.is_some_and(|id| keys.has_key_id(id));
        let genuine = keys.verify_once(self.signing_input, &self.signature, || {
            tried.any(|key| {
                known = true;
                key.is_valid_signature(self.algorithm, self.signing_input, &self.signature)
            })
        });
        if !genuine {
            return Err(if known { TokenError::InvalidSignature } else { TokenError::UnknownKey });
        }
        self.check_times(node, latest)?;
        let Self { issuer, claims: all, .. } = self;
        let text = |name: &'static str| match all.get(name) {
            None => Ok(None),
            Some(value) => read_string(name, value).map(Some),
        };
        let subject = text("sub")?.ok_or(TokenError::MissingClaim("sub"))?.to_owned();
        let audiences = all.get("aud").ok_or(TokenError::MissingClaim("aud"))?;
        let audiences = read_strings("aud", audiences)?;
        let authorised_party = text("azp")?.map(str::to_owned);
        if !(1..=MAX_SUBJECT_LEN).contains(&subject.len()) {
            return Err(TokenError::invalid_claim("sub", "must have 1 to 255 bytes"));
        }
        if audiences.is_empty() {
            return Err(TokenError::invalid_claim("aud", "must not be empty"));
        }
        let incomplete_claims = incomplete_claims(&all)?;
        Ok(Claims {
            issuer,
            subject,
            audiences,
            authorised_party,
            incomplete_claims,
            all_claims: all,
        })
    }

    fn check_times(&self, node: UnixMillis, latest: UnixMillis) -> Result<(), TokenError> {
        let time = |name: &'static str| match self.claims.get(name) {
            None => Ok(None),
            Some(Json::Number(seconds)) => Ok(Some(*seconds)),
            Some(_) => Err(TokenError::invalid_claim(name, "must be a number")),
        };
        if time("exp")?.ok_or(TokenError::MissingClaim("exp"))? <= to_seconds(latest) {
            return Err(TokenError::Expired);
        }
        for name in ["nbf", "iat"] {
            if time(name)?.is_some_and(|from| from > to_seconds(node) + LEEWAY_SECONDS) {
                return Err(TokenError::TooEarly);
            }
        }
        Ok(())
    }
}

impl Claims {
    /// Whether the claim `auth_time` says that the person has signed in before this time. A token
    /// from a refresh token repeats the time of the first sign-in.
    pub fn is_authenticated_before(&self, time: UnixMillis) -> bool {
        // The claim has whole seconds.
        matches!(self.all_claims.get("auth_time"), Some(Json::Number(at)) if at + 1.0 <= to_seconds(time))
    }

    /// Returns the token's audience if it is in the provider's `client_ids`. If the token has
    /// `azp`, only that counts. Otherwise the first matching `aud` is returned.
    pub fn matching_audience(&self, client_ids: &[String]) -> Option<&str> {
        let known = |audience: &&String| client_ids.contains(audience);
        let audience = match &self.authorised_party {
            Some(party) => Some(party).filter(known),
            None => self.audiences.iter().find(known),
        };
        audience.map(String::as_str)
    }
}

fn parse_issuer(claim: &str) -> Option<Issuer> {
    match claim {
        // Google's tokens name their issuer with or without the scheme.
        "accounts.google.com" => claim.parse().ok(),
        url => Issuer::from_url(url).ok(),
    }
}

/// Returns the claims that must be fetched from elsewhere (OpenID Connect Core, section 5.6.2).
/// Entra ID marks `groups` in this way, or with `hasgroups`, for a person in too many groups.
fn incomplete_claims(claims: &ObjectMembers) -> Result<Vec<String>, TokenError> {
    let mut names = match claims.get("_claim_names") {
        None | Some(Json::Null) => Vec::new(),
        // PHP and Lua write an empty object as an empty list.
        Some(Json::List(names)) if names.is_empty() => Vec::new(),
        Some(value) => read_object("_claim_names", value)?.keys().cloned().collect(),
    };
    match claims.get("hasgroups") {
        None | Some(Json::Null | Json::Bool(false)) => {}
        Some(Json::Text(text)) if text == "false" => {}
        Some(_) => names.push("groups".to_owned()),
    }
    Ok(names)
}

pub(crate) fn read_string<'a>(name: &str, value: &'a Json) -> Result<&'a str, TokenError> {
    value.as_str().ok_or_else(|| TokenError::invalid_claim(name, "must be a string"))
}

pub(crate) fn read_strings(name: &str, value: &Json) -> Result<Vec<String>, TokenError> {
    match value.as_strings() {
        Some(strings) => Ok(strings.into_iter().map(str::to_owned).collect()),
        None => Err(TokenError::invalid_claim(name, "must be a string or a list of strings")),
    }
}

pub(crate) fn read_object<'a>(
    name: &str,
    value: &'a Json,
) -> Result<&'a ObjectMembers, TokenError> {
    match value {
        Json::Object(members) => Ok(members),
        _ => Err(TokenError::invalid_claim(name, "must be an object")),
    }
}

#[expect(clippy::cast_precision_loss, reason = "times are far below 2^53")]
fn to_seconds(time: UnixMillis) -> f64 {
    time.0 as f64 / 1000.0
}
