//! The user, the group or the role that gains or loses the use of a key.

use anyhow::{Context, Result};
use clap::Args;
use keystead_aws_client::{Client, error_code, json_string_field};
use keystead_cluster_client::IamLists;
use keystead_terminal::prompt::warn;
use keystead_types::{GroupName, PARTITION, RoleName, UserName};

use super::Direction;
use crate::access::listing::ACCESS_DENIED;

#[derive(Args)]
#[group(required = true, multiple = false)]
pub(super) struct IdentityArguments {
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

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    User,
    Group,
    Role,
}

/// The names that IAM has for one kind of identity.
pub(super) struct IamNames {
    pub noun: &'static str,
    pub parameter: &'static str,
    pub get_policy: &'static str,
    pub put_policy: &'static str,
    pub delete_policy: &'static str,
}

impl Kind {
    pub fn names(self) -> IamNames {
        let [noun, parameter, get_policy, put_policy, delete_policy] = match self {
            Self::User => {
                ["user", "UserName", "GetUserPolicy", "PutUserPolicy", "DeleteUserPolicy"]
            }
            Self::Group => {
                ["group", "GroupName", "GetGroupPolicy", "PutGroupPolicy", "DeleteGroupPolicy"]
            }
            Self::Role => {
                ["role", "RoleName", "GetRolePolicy", "PutRolePolicy", "DeleteRolePolicy"]
            }
        };
        IamNames { noun, parameter, get_policy, put_policy, delete_policy }
    }
}

#[derive(Clone)]
pub(super) struct Identity {
    pub kind: Kind,
    pub name: String,
    /// The ARN of the user or the role, or those of the group's members.
    pub principals: Vec<String>,
}

impl Identity {
    pub async fn find(
        client: &Client,
        arguments: IdentityArguments,
        direction: Direction,
        key_policy: Option<&str>,
    ) -> Result<Self> {
        let (kind, name, action, member) = match &arguments {
            IdentityArguments { user: Some(name), .. } => {
                (Kind::User, name.as_str(), "GetUser", "User")
            }
            IdentityArguments { role: Some(name), .. } => {
                (Kind::Role, name.as_str(), "GetRole", "Role")
            }
            IdentityArguments { group, .. } => (
                Kind::Group,
                group.as_ref().context("name a user, a group or a role")?.as_str(),
                "GetGroup",
                "Users",
            ),
        };
        let fields = [(kind.names().parameter, name)];
        let found = match kind {
            Kind::Group => client.list_iam(action, &fields, member).await,
            _ => client.call_iam(action, &fields).await.map(|answer| vec![answer[member].clone()]),
        };
        let principals: Vec<_> = match found {
            Ok(found) => found.iter().map(|one| json_string_field(one, "Arn").to_owned()).collect(),
            // The administrator of a key may have no permission in IAM.
            Err(error) if kind != Kind::Group && error_code(&error) == Some(ACCESS_DENIED) => {
                let start = format!(
                    "arn:{PARTITION}:iam::{}:{}/",
                    client.account().await?,
                    kind.names().noun
                );
                // Most ARNs have no path, and the cluster refuses a key policy that names nobody.
                let guessed = (direction == Direction::Allow).then(|| format!("{start}{name}"));
                let arn = key_policy.and_then(|policy| find_arn(policy, &start, name)).or(guessed);
                vec![arn.ok_or_else(|| {
                    error.context(format!(
                        "nothing was changed: the key policy does not name {name}"
                    ))
                })?]
            }
            Err(error) => return Err(error.context("nothing was changed")),
        };
        if principals.is_empty() {
            warn([format!("group {name} has no members")]);
        }
        Ok(Self { kind, name: name.to_owned(), principals })
    }

    /// Returns the ARN by which a key policy names this identity. It cannot name a group.
    pub fn in_key_policy(&self) -> Option<&str> {
        self.principals.first().filter(|_| self.kind != Kind::Group).map(String::as_str)
    }
}

/// Finds the ARN with this name in a policy, whatever its path. IAM ignores the case of names.
fn find_arn(policy: &str, start: &str, name: &str) -> Option<String> {
    let has_name =
        |arn: &&str| arn.rsplit('/').next().is_some_and(|last| last.eq_ignore_ascii_case(name));
    policy.split('"').filter(|text| text.starts_with(start)).find(has_name).map(str::to_owned)
}
