//! `keystead credentials`: exchanges an OIDC token for temporary credentials.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;

use crate::output;
use crate::web_identity::RoleArguments;

/// Arguments of `keystead credentials`.
#[derive(Args)]
pub struct CredentialsArguments {
    #[command(flatten)]
    role: RoleArguments,
    /// File with the OIDC token; read again each time.
    #[arg(long, env = "AWS_WEB_IDENTITY_TOKEN_FILE", value_name = "FILE")]
    token_file: PathBuf,
}

/// Runs `keystead credentials`.
pub async fn run(arguments: CredentialsArguments) -> Result<()> {
    output::object(true, &arguments.role.assume_with_file(&arguments.token_file).await?)
}
