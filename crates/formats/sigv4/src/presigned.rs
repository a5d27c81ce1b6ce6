//! SigV4 signatures in the query string (presigned URLs). For example, `aws eks get-token` presigns
//! GetCallerIdentity. A server then sends that URL to STS to learn who signed it.

use crate::date::AmzDate;
use crate::{ALGORITHM, Rejection};
use keystead_api::query::Params;

const MAX_LIFETIME_SECONDS: i64 = 15 * 60;

/// A presigned URL for this action is valid for `MAX_LIFETIME_SECONDS`, whatever `X-Amz-Expires`
/// says. AWS behaves this way, and tools that generate EKS tokens rely on it.
const GET_CALLER_IDENTITY: &str = "GetCallerIdentity";

#[derive(Clone)]
pub struct QuerySignature {
    pub(crate) credential: String,
    pub(crate) signed_headers: String,
    pub(crate) signature: String,
    pub(crate) session_token: Option<String>,
    pub(crate) date: AmzDate,
    pub(crate) ttl_seconds: i64,
}

impl QuerySignature {
    /// Parses the signature parameters. Returns `None` if there is no signature.
    pub fn parse(params: &Params) -> Result<Option<Self>, Rejection> {
        let Some(signature) = params.get("X-Amz-Signature") else { return Ok(None) };
        let needed =
            |name: &'static str| params.get(name).ok_or(Rejection::MissingQueryParameter(name));
        let algorithm = needed("X-Amz-Algorithm")?;
        if algorithm != ALGORITHM {
            return Err(Rejection::of_algorithm(algorithm));
        }
        let date = needed("X-Amz-Date")?;
        let malformed = || Rejection::MalformedDate(super::rejection::truncate_for_error(date));
        let asked = needed("X-Amz-Expires")?.parse().unwrap_or(0).clamp(0, MAX_LIFETIME_SECONDS);
        let is_identity = params.get("Action") == Some(GET_CALLER_IDENTITY);
        Ok(Some(Self {
            credential: needed("X-Amz-Credential")?.to_owned(),
            signed_headers: needed("X-Amz-SignedHeaders")?.to_owned(),
            signature: signature.to_owned(),
            session_token: params.get("X-Amz-Security-Token").map(str::to_owned),
            date: AmzDate::from_amz_date(date).ok_or_else(malformed)?,
            ttl_seconds: if is_identity { MAX_LIFETIME_SECONDS } else { asked },
        }))
    }

    /// Splits `X-Amz-Credential` at `/` and returns part `index`. Part 0 is the access key id.
    pub fn credential_part(&self, index: usize) -> Option<&str> {
        self.credential.split('/').nth(index)
    }
}

/// Shows no fields, because a presigned request works like a password until it expires.
impl std::fmt::Debug for QuerySignature {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QuerySignature").finish_non_exhaustive()
    }
}
