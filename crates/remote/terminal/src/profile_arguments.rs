//! The options that select AWS credentials and a Region.

use clap::Args;

/// The options of the `aws` command, for a command that calls with AWS credentials.
#[derive(Args)]
pub struct ProfileArguments {
    /// Profile in ~/.aws, or the path of a profile's folder; default: KEYSTEAD_PROFILE, AWS_PROFILE, else default.
    #[arg(long, global = true, value_name = "PROFILE")]
    pub profile: Option<String>,
    /// Region to call; default: AWS_REGION, else the profile's, else us-east-1.
    #[arg(long, global = true, value_name = "REGION")]
    pub region: Option<String>,
}

impl ProfileArguments {
    /// Applies the options to all clients of this process.
    pub fn select(&self) {
        keystead_aws_client::settings::select(self.profile.as_deref(), self.region.as_deref());
    }
}
