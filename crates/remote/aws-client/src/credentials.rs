//! Credentials, and the forms in which AWS tools keep them.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use keystead_background::spawn_blocking;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::guest;
use crate::profile_setting::Setting;
use crate::sections::Section;
use crate::shared_files::variable;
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
    pub(crate) fn from_variables() -> Result<Option<Self>> {
        let Some(access_key_id) = variable("AWS_ACCESS_KEY_ID") else { return Ok(None) };
        let secret_access_key = variable("AWS_SECRET_ACCESS_KEY")
            .context("AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not")?
            .into();
        let session_token = variable("AWS_SESSION_TOKEN").map(Into::into);
        Ok(Some(Self { access_key_id, secret_access_key, session_token }))
    }

    /// Returns `None` if the section has no access key.
    pub(crate) fn from_section(section: &Section) -> Option<Result<Self>> {
        let secret = |name| section.get(name).map(|text| Zeroizing::new(text.to_owned()));
        let access_key_id = section.get(Setting::AccessKeyId)?.to_owned();
        let session_token =
            secret(Setting::SessionToken).or_else(|| secret(Setting::SecurityToken));
        let found = secret(Setting::SecretAccessKey).context("aws_secret_access_key is missing");
        Some(found.map(|secret_access_key| Self {
            access_key_id,
            secret_access_key,
            session_token,
        }))
    }

    /// Runs a `credential_process`, without a shell. It gets no standard input: that may be data.
    pub(crate) async fn from_process(line: &str) -> Result<Self> {
        let words = shlex::split(line).context("credential_process has an open quote")?;
        let (program, arguments) = words.split_first().context("credential_process is empty")?;
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).stderr(Stdio::inherit());
        let output = match guest::current() {
            Some(guest) => {
                command.env_clear().envs(&guest.variables);
                (guest.run_process)(command).await
            }
            None => spawn_blocking(move || command.output()).await?,
        };
        let output = output.with_context(|| format!("run credential_process {program}"))?;
        let printed = Zeroizing::new(output.stdout);
        ensure!(output.status.success(), "credential_process {program} failed: {}", output.status);
        let found: Value = serde_json::from_slice(&printed).unwrap_or_default();
        ensure!(found["Version"] == 1, "credential_process {program} printed no JSON of Version 1");
        Self::from_json(&found)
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
