//! `keystead credentials`: exchanges an OIDC token for temporary credentials.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use http::Uri;
use keystead_aws_client::sts::{DEFAULT_SESSION_NAME, RoleToAssume};

use crate::output;

/// A role to assume.
#[derive(Args)]
pub struct RoleArguments {
    /// ARN of the role to assume.
    #[arg(long, env = "AWS_ROLE_ARN", value_name = "ARN")]
    role_arn: String,
    /// Endpoint of the service.
    #[arg(long, env = "AWS_ENDPOINT_URL_STS", value_name = "URL")]
    endpoint: Uri,
    /// Role session name.
    #[arg(long, env = "AWS_ROLE_SESSION_NAME", default_value = DEFAULT_SESSION_NAME, value_name = "NAME")]
    session_name: String,
    /// Duration of the credentials in seconds.
    #[arg(long, value_name = "SECONDS")]
    duration: Option<u32>,
}

impl From<RoleArguments> for RoleToAssume {
    fn from(RoleArguments { role_arn, endpoint, session_name, duration }: RoleArguments) -> Self {
        Self { role_arn, endpoint, session_name, duration_seconds: duration }
    }
}

/// Arguments of `keystead credentials`.
#[derive(Args)]
pub struct CredentialsArguments {
    #[command(flatten)]
    role: RoleArguments,
    /// File with the OIDC token; read again each time.
    #[arg(long, env = "AWS_WEB_IDENTITY_TOKEN_FILE", value_name = "FILE")]
    token_file: PathBuf,
}

pub async fn run(arguments: CredentialsArguments) -> Result<()> {
    output::print_object(
        true,
        &RoleToAssume::from(arguments.role).assume_with_token_file(&arguments.token_file).await?,
    )
}
