//! JSON Web Tokens (RFC 7519) in the signed compact form (RFC 7515), validated as RFC 8725
//! recommends.
//!
//! Validation has two steps: [`UnverifiedToken::parse`] finds the claimed issuer, and [`UnverifiedToken::verify`] checks
//! that claim. Nothing else in the token may be trusted in between.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_crypto::jose::JwsAlgorithm;
use keystead_types::{Issuer, UnixMillis};

use super::json::{Json, ObjectMembers};
use super::jwks::KeySet;

const MAX_TOKEN_LEN: usize = 20_000;
/// How far the issuer's clock may be ahead of this node's clock.
const LEEWAY_SECONDS: f64 = 60.0;
/// The maximum length of `sub`, in bytes (OpenID Connect Core, section 2).
const MAX_SUBJECT_LEN: usize = 255;
/// How long a session of a role may last, in seconds.
const SESSION_SECONDS_RANGE: std::ops::RangeInclusive<i32> = 900..=43_200;
/// The maximum number of keys that are tried for a token without a key id.
const MAX_KEYS_TRIED: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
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
    #[error("The claim {0} has no value that it can have.")]
    InvalidClaim(&'static str),
    #[error("The token has expired.")]
    Expired,
    #[error("The token is not valid yet.")]
    TooEarly,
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
    all_claims: ObjectMembers,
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
        let object = |part| Json::parse_object(&decode(part)?).ok_or(TokenError::Malformed);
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
        let issuer =
            issuer.and_then(|url| Issuer::from_url(url).ok()).ok_or(TokenError::InvalidIssuer)?;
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
            Some(value) => value.as_str().map(Some).ok_or(TokenError::Malformed),
        };
        let subject = text("sub")?.ok_or(TokenError::MissingClaim("sub"))?.to_owned();
        let audiences = all.get("aud").ok_or(TokenError::MissingClaim("aud"))?;
        let audiences = audiences.as_strings().ok_or(TokenError::Malformed)?;
        let audiences: Vec<String> = audiences.into_iter().map(str::to_owned).collect();
        let authorised_party = text("azp")?.map(str::to_owned);
        if !(1..=MAX_SUBJECT_LEN).contains(&subject.len()) || audiences.is_empty() {
            return Err(TokenError::Malformed);
        }
        Ok(Claims { issuer, subject, audiences, authorised_party, all_claims: all })
    }

    fn check_times(&self, node: UnixMillis, latest: UnixMillis) -> Result<(), TokenError> {
        let time = |name: &'static str| match self.claims.get(name) {
            None => Ok(None),
            Some(Json::Number(seconds)) => Ok(Some(*seconds)),
            Some(_) => Err(TokenError::Malformed),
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

/// The claims that apply to the role sessions created with a token.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SessionClaims {
    /// The ARNs of the roles that the token may assume; `None` allows any role.
    pub allowed_roles: Option<Vec<String>>,
    pub max_session_seconds: Option<i32>,
    pub tags: Vec<(String, String)>,
    pub transitive_tag_keys: Vec<String>,
    pub source_identity: Option<String>,
    /// The session name. It replaces the name in a request.
    pub session_name: Option<String>,
}

impl Claims {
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

    /// Returns the condition keys and values for an audience from [`Claims::matching_audience`].
    ///
    /// AWS defines keys for `aud`, `oaud`, `sub` and `amr`. All other claims are added too,
    /// unless their names could collide with another claim or with a key of another issuer.
    pub fn condition_values(&self, audience: &str) -> Vec<(String, String)> {
        let key = |name: &str| format!("{}:{name}", self.issuer);
        let mut list = vec![(key("aud"), audience.to_owned()), (key("sub"), self.subject.clone())];
        list.extend(self.audiences.iter().map(|audience| (key("oaud"), audience.clone())));
        list.extend(self.authentication_methods().into_iter().map(|value| (key("amr"), value)));
        let plain =
            |name: &str| name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._/".contains(&b));
        let taken = |name: &str| {
            let same = |other: &String| other != name && other.eq_ignore_ascii_case(name);
            let ours = ["aud", "oaud", "sub", "amr"];
            ours.iter().any(|own| own.eq_ignore_ascii_case(name))
                || self.all_claims.keys().any(same)
        };
        for (name, value) in self.all_claims.iter().filter(|(name, _)| plain(name) && !taken(name))
        {
            list.extend(value.to_texts().map(|text| (key(name), text)));
        }
        list
    }

    /// Returns the values of the claim `amr`.
    pub fn authentication_methods(&self) -> Vec<String> {
        let methods = self.all_claims.get("amr").and_then(Json::as_strings).unwrap_or_default();
        methods.into_iter().map(str::to_owned).collect()
    }

    fn allowed_roles(&self) -> Result<Option<Vec<String>>, TokenError> {
        const ROLES_CLAIM: &str = "https://aws.amazon.com/roles";
        let Some(value) = self.all_claims.get(ROLES_CLAIM) else { return Ok(None) };
        let roles = value.as_strings().ok_or(TokenError::InvalidClaim(ROLES_CLAIM))?;
        Ok(Some(roles.into_iter().map(str::to_owned).collect()))
    }

    /// Reads the session duration, which may be a number or a numeric string.
    fn max_session_seconds(&self) -> Result<Option<i32>, TokenError> {
        const DURATION_CLAIM: &str = "https://aws.amazon.com/session_duration";
        let refused = || TokenError::InvalidClaim(DURATION_CLAIM);
        let text = match self.all_claims.get(DURATION_CLAIM) {
            None => return Ok(None),
            Some(Json::Number(seconds)) => seconds.to_string(),
            Some(value) => value.as_str().ok_or_else(refused)?.to_owned(),
        };
        let seconds = text.parse().ok().filter(|seconds| SESSION_SECONDS_RANGE.contains(seconds));
        seconds.map(Some).ok_or_else(refused)
    }

    /// Reads the session claims that AWS defines. Rejects values of the wrong type.
    pub fn session_claims(&self) -> Result<SessionClaims, TokenError> {
        let mut session = SessionClaims {
            allowed_roles: self.allowed_roles()?,
            max_session_seconds: self.max_session_seconds()?,
            ..Default::default()
        };
        if let Some(value) = self.all_claims.get("https://aws.amazon.com/source_identity") {
            session.source_identity = Some(value.as_str().ok_or(TokenError::Malformed)?.to_owned());
        }
        let names = ["https://aws.amazon.com/role_session_name", "role_session_name"];
        if let Some(value) = names.iter().find_map(|name| self.all_claims.get(*name)) {
            session.session_name = Some(value.as_str().ok_or(TokenError::Malformed)?.to_owned());
        }
        let tags = match self.all_claims.get("https://aws.amazon.com/tags") {
            None => return Ok(session),
            Some(Json::Object(tags)) => tags,
            Some(_) => return Err(TokenError::Malformed),
        };
        if let Some(keys) = tags.get("transitive_tag_keys") {
            let keys = keys.as_strings().ok_or(TokenError::Malformed)?;
            session.transitive_tag_keys = keys.into_iter().map(str::to_owned).collect();
        }
        let principal = match tags.get("principal_tags") {
            None => return Ok(session),
            Some(Json::Object(principal)) => principal,
            Some(_) => return Err(TokenError::Malformed),
        };
        for (key, value) in principal {
            // AWS writes a tag's value as a list, which must have exactly one element.
            let values = value.as_strings().ok_or(TokenError::Malformed)?;
            let [value] = values[..] else { return Err(TokenError::Malformed) };
            session.tags.push((key.clone(), value.to_owned()));
        }
        Ok(session)
    }
}

#[expect(clippy::cast_precision_loss, reason = "times are far below 2^53")]
fn to_seconds(time: UnixMillis) -> f64 {
    time.0 as f64 / 1000.0
}
