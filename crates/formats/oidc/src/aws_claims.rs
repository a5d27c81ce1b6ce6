//! The claims with which an issuer shapes a role session, as AWS defines them. A claim of this kind
//! takes effect, or the token is refused with the claim's name.

use std::collections::{BTreeMap, BTreeSet};

use keystead_types::Person;

use crate::json::Json;
use crate::jwt::{Claims, TokenError, read_object, read_string, read_strings};

const ROLES: &str = "https://aws.amazon.com/roles";
const DURATION: &str = "https://aws.amazon.com/session_duration";
const SOURCE_IDENTITY: &str = "https://aws.amazon.com/source_identity";
const SESSION_NAME: &str = "https://aws.amazon.com/role_session_name";
const SHORT_SESSION_NAME: &str = "role_session_name";
const TAGS: &str = "https://aws.amazon.com/tags";
const PRINCIPAL_TAGS: &str = "https://aws.amazon.com/tags/principal_tags";
const PRINCIPAL_TAG_PREFIX: &str = "https://aws.amazon.com/tags/principal_tags/";
const TRANSITIVE_TAG_KEYS: &str = "https://aws.amazon.com/tags/transitive_tag_keys";

/// The names of these claims, without separators and without the plural.
const RESERVED_STEMS: [&str; 7] = [
    "principaltag",
    "role",
    "rolesessionname",
    "sessionduration",
    "sourceidentity",
    "tag",
    "transitivetagkey",
];

/// How long a session of a role may last, in seconds.
const SESSION_SECONDS_RANGE: std::ops::RangeInclusive<i32> = 900..=43_200;

/// The claims that apply to the role sessions created with a token.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct AwsClaims {
    /// The ARNs of the roles that the token may assume; `None` allows any role.
    pub allowed_roles: Option<Vec<String>>,
    pub max_session_seconds: Option<i32>,
    pub tags: BTreeMap<String, String>,
    pub transitive_tag_keys: BTreeSet<String>,
    pub source_identity: Option<String>,
    /// The session name. It replaces the name in a request.
    pub session_name: Option<String>,
}

impl Claims {
    /// Returns the name that the provider vouches for: the claimed session name, or else a verified
    /// address. People can often choose their `preferred_username` and an unverified address.
    pub fn verified_name(&self) -> Option<&str> {
        let text = |claim: &str| self.all_claims.get(claim).and_then(Json::as_str);
        let is_email_verified = self.all_claims.get("email_verified") == Some(&Json::Bool(true));
        let claimed = text(SESSION_NAME).or(text(SHORT_SESSION_NAME));
        let email = text("email").filter(|email| is_email_verified && email.contains('@'));
        claimed.into_iter().chain(email).find(|name| Person::is_valid_name(name))
    }
}

impl AwsClaims {
    pub fn read(claims: &Claims) -> Result<Self, TokenError> {
        if let Some(name) = claims.incomplete_claims.iter().find(|name| is_reserved(name)) {
            let problem = "must be in the token itself, and not in _claim_names";
            return Err(TokenError::invalid_claim(name, problem));
        }
        let mut found = Self::default();
        for (name, value) in &claims.all_claims {
            found.add(name, value)?;
        }
        Ok(found)
    }

    fn add(&mut self, name: &str, value: &Json) -> Result<(), TokenError> {
        if let Some(key) = name.strip_prefix(PRINCIPAL_TAG_PREFIX) {
            return self.add_tag(name, key, value);
        }
        match name {
            ROLES => self.allowed_roles = Some(read_roles(value)?),
            DURATION => self.max_session_seconds = Some(read_duration(value)?),
            SOURCE_IDENTITY => self.source_identity = Some(read_string(name, value)?.to_owned()),
            SHORT_SESSION_NAME if self.session_name.is_some() => {}
            SESSION_NAME | SHORT_SESSION_NAME => {
                self.session_name = Some(read_string(name, value)?.to_owned());
            }
            // A member of the nested form means the same as the flat claim that has its path.
            TAGS | PRINCIPAL_TAGS => {
                for (member, value) in read_object(name, value)? {
                    self.add(&format!("{name}/{member}"), value)?;
                }
            }
            TRANSITIVE_TAG_KEYS => self.transitive_tag_keys.extend(read_strings(name, value)?),
            _ if is_reserved(name) => {
                let problem = "is not one that AWS defines; check its spelling";
                return Err(TokenError::invalid_claim(name, problem));
            }
            // Any other claim is only a condition key.
            _ => {}
        }
        Ok(())
    }

    fn add_tag(&mut self, claim: &str, key: &str, value: &Json) -> Result<(), TokenError> {
        let values = value.as_strings().unwrap_or_default();
        let [value] = values[..] else {
            return Err(TokenError::invalid_claim(claim, "must have exactly one string"));
        };
        let earlier = self.tags.insert(key.to_owned(), value.to_owned());
        if earlier.is_some_and(|earlier| earlier != value) {
            return Err(TokenError::invalid_claim(claim, "has another value in the nested form"));
        }
        Ok(())
    }
}

/// Whether a claim is evidently meant to shape the session, even if it is misspelt.
fn is_reserved(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let Some(path) = name.strip_prefix("https://aws.amazon.com/") else { return false };
    let first_segment = path.split('/').next().unwrap_or_default().replace(['_', '-'], "");
    RESERVED_STEMS.contains(&first_segment.trim_end_matches('s'))
}

/// Reads a list of ARNs, or one string in which semicolons separate them.
fn read_roles(value: &Json) -> Result<Vec<String>, TokenError> {
    let mut roles = read_strings(ROLES, value)?;
    if let Json::Text(text) = value {
        // The whole string stays in the list, because the path of a role may contain a semicolon.
        roles.extend(text.split(';').map(|role| role.trim().to_owned()));
    }
    Ok(roles)
}

/// Reads the session duration, which may be a number or a numeric string.
fn read_duration(value: &Json) -> Result<i32, TokenError> {
    let seconds = match value {
        Json::Number(seconds) => seconds.to_string().parse().ok(),
        Json::Text(text) => text.parse().ok(),
        _ => None,
    };
    let seconds = seconds.filter(|seconds| SESSION_SECONDS_RANGE.contains(seconds));
    seconds.ok_or_else(|| TokenError::invalid_claim(DURATION, "must be 900 to 43200 seconds"))
}
