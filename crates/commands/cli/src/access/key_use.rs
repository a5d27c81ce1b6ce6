//! `keystead key allow` and `key disallow`: give a user, a group or a role the use of a key, and take
//! it back.

use anyhow::{Context, Result};
use clap::Args;
pub use keystead_access_changes::key_use::Direction;
use keystead_access_changes::key_use::{KeyUse, Report};
use keystead_aws_client::Client;
use keystead_cluster_client::key_name;
use keystead_review_api::{Holder, HolderKind};
use keystead_terminal::output::{escape_controls, print_escaped, print_object};
use keystead_terminal::prompt::warn;
use keystead_types::{GroupName, RoleName, UserName};

use super::narrator::StandardError;

#[derive(Args)]
pub struct KeyUseArguments {
    /// Key id, ARN or alias.
    #[arg(value_name = "KEY", value_parser = key_name::parse)]
    key: String,
    #[command(flatten)]
    identity: IdentityArguments,
    /// Only these actions, such as Encrypt,Decrypt; default: every use of the key, and DescribeKey.
    #[arg(long = "action", value_name = "ACTION", value_delimiter = ',')]
    actions: Vec<String>,
    /// Also the permission for `keystead key list`, which shows the ids and aliases of all keys.
    #[arg(long)]
    list_keys: bool,
    /// Show the plan, and change nothing.
    #[arg(long)]
    plan: bool,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
struct IdentityArguments {
    /// Name of a user or an application.
    #[arg(long, value_name = "NAME")]
    user: Option<UserName>,
    /// Name of a group of users.
    #[arg(long, value_name = "NAME")]
    group: Option<GroupName>,
    /// Name of a role.
    #[arg(long, value_name = "NAME")]
    role: Option<RoleName>,
}

impl IdentityArguments {
    fn into_holder(self) -> Result<Holder> {
        let named = [
            (HolderKind::User, self.user.map(|name| name.to_string())),
            (HolderKind::Group, self.group.map(|name| name.to_string())),
            (HolderKind::Role, self.role.map(|name| name.to_string())),
        ];
        let holder = named.into_iter().find_map(|(kind, name)| Some(Holder { kind, name: name? }));
        holder.context("name a user, a group or a role")
    }
}

pub async fn run(
    client: &Client,
    json: bool,
    direction: Direction,
    arguments: KeyUseArguments,
) -> Result<()> {
    let KeyUseArguments { key, identity, actions, list_keys, plan } = arguments;
    let holder = identity.into_holder()?;
    let wish = KeyUse { key, holder, planned_id: None, direction, actions, list_keys };
    client.settle_region().await;
    let print_headline = |report: &Report| match json {
        true => Ok(()),
        false => print_escaped(&report.headline()),
    };
    let report = match plan {
        true => wish.plan(client, &StandardError).await?,
        false => wish.carry_out(client, &StandardError, &print_headline).await?,
    };
    if plan {
        print_headline(&report)?;
    }
    warn(report.warnings().iter().map(|warning| escape_controls(warning)));
    match json {
        true => print_object(true, &report.to_json()),
        false => report.sentences().iter().try_for_each(|line| print_escaped(line)),
    }
}
