//! Finds the caller's credentials in the places that AWS tools use.

use std::path::Path;

use anyhow::{Context, Result, bail};
use http::Uri;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::profile;
use crate::sts::RoleToAssume;
use crate::transport::json_string_field;

/// A long-term access key, or the temporary credentials of a session.
#[derive(Clone)]
pub struct Credentials {
    pub access_key_id: String,
    pub secret_access_key: Zeroizing<String>,
    /// The session token. `None` for a long-term access key.
    pub session_token: Option<Zeroizing<String>>,
}

impl Credentials {
    /// Tries in order: environment variables, a web identity token file, and a profile of the
    /// shared credentials file. A web identity token is exchanged for credentials at `endpoint`,
    /// unless `AWS_ENDPOINT_URL_STS` is set.
    pub async fn find(endpoint: &Uri) -> Result<Self> {
        if let Some(access_key_id) = non_empty_env_var("AWS_ACCESS_KEY_ID") {
            let secret = non_empty_env_var("AWS_SECRET_ACCESS_KEY");
            return Ok(Self {
                access_key_id,
                secret_access_key: secret
                    .context("AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not")?
                    .into(),
                session_token: non_empty_env_var("AWS_SESSION_TOKEN").map(Into::into),
            });
        }
        if let Some((role_arn, file)) =
            non_empty_env_var("AWS_ROLE_ARN").zip(non_empty_env_var("AWS_WEB_IDENTITY_TOKEN_FILE"))
        {
            let role = RoleToAssume::from_environment(role_arn, endpoint.clone())?;
            return Self::from_json(&role.assume_with_token_file(Path::new(&file)).await?);
        }
        let name =
            non_empty_env_var("AWS_PROFILE").or_else(|| non_empty_env_var("AWS_DEFAULT_PROFILE"));
        if let Some(name) = name {
            return Self::of_profile(&name);
        }
        match profile::read_profile("default")? {
            Some(found) => Self::from_json(&found),
            None => bail!(
                "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, \
                or write the profile [default] to {}",
                profile::credentials_path()?.display()
            ),
        }
    }

    /// Reads a profile of the shared credentials file.
    pub fn of_profile(name: &str) -> Result<Self> {
        let missing =
            || format!("the shared credentials file has no access key for profile {name}");
        Self::from_json(&profile::read_profile(name)?.with_context(missing)?)
    }

    /// Parses credentials in the output format of `credential_process`.
    pub fn from_json(found: &Value) -> Result<Self> {
        let member = |name: &str| {
            Some(json_string_field(found, name).to_owned()).filter(|text| !text.is_empty())
        };
        Ok(Self {
            access_key_id: member("AccessKeyId").context("the credentials have no access key")?,
            secret_access_key: member("SecretAccessKey")
                .context("the credentials have no secret access key")?
                .into(),
            session_token: member("SessionToken").map(Into::into),
        })
    }
}

fn non_empty_env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
