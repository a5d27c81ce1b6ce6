//! The temporary credentials that a sign-in has given.

use anyhow::{Context, Result};
use keystead_aws_client::{Credentials, json_string_field, now};
use keystead_types::UnixMillis;
use serde_json::{Value, json};

#[derive(Clone)]
pub struct Session {
    pub credentials: Credentials,
    pub expires: UnixMillis,
}

impl Session {
    /// Reads the output format of a `credential_process`.
    pub fn from_json(found: &Value) -> Result<Self> {
        let expires = json_string_field(found, "Expiration").parse().ok();
        let expires = expires.context("the credentials have no expiration")?;
        Ok(Self { credentials: Credentials::from_json(found)?, expires })
    }

    /// Returns the secrets in that format.
    pub fn expose(&self) -> Value {
        let Credentials { access_key_id, secret_access_key, session_token } = &self.credentials;
        json!({
            "Version": 1,
            "AccessKeyId": access_key_id,
            "SecretAccessKey": secret_access_key.as_str(),
            "SessionToken": session_token.as_ref().map(|token| token.as_str()),
            "Expiration": self.expires.to_string(),
        })
    }

    pub fn has_expired(&self) -> bool {
        self.expires <= now()
    }
}
