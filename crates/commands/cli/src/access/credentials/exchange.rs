//! `keystead credentials`: exchanges an OIDC token for temporary credentials.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use keystead_aws_client::settings;
use keystead_terminal::output;

use crate::arguments::role::RoleArguments;

/// Arguments of `keystead credentials` without a subcommand.
#[derive(Args)]
pub struct ExchangeArguments {
    #[command(flatten)]
    role: RoleArguments,
    /// File with the OIDC token; read again each time.
    #[arg(long, env = "AWS_WEB_IDENTITY_TOKEN_FILE", value_name = "FILE")]
    token_file: PathBuf,
    /// AWS profile with the endpoint and the CAs; default: AWS_PROFILE, else default.
    #[arg(long, value_name = "PROFILE")]
    profile: Option<String>,
}

pub async fn run(arguments: ExchangeArguments) -> Result<()> {
    settings::select_for_other_tool(arguments.profile.as_deref());
    let role = arguments.role.into_role().await?;
    output::print_object(true, &role.assume_with_token_file(&arguments.token_file).await?)
}
