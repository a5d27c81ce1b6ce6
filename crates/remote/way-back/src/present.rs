//! Reads the values of settings from what the cluster says about its present state.

use std::collections::BTreeMap;

use keystead_review_api::KeyDetails;
use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::documents;
use crate::event::{items, text};
use crate::ledger::{Entry, Ledger};
use crate::setting::{Entity, IamPart, KeyPart, Kind, Setting};

#[derive(Default)]
pub struct PresentState {
    /// Whether the trail is that of a running cluster, and so reaches the present.
    pub is_live: bool,
    /// By ARN. `None` stands for a key that does not exist.
    pub keys: BTreeMap<String, Option<KeyDetails>>,
    /// By account: the users, groups and roles, as GetAccountAuthorizationDetails lists them.
    pub entities: BTreeMap<String, Vec<Value>>,
}

impl PresentState {
    /// Returns the value of a setting, or `None` if it was not read.
    pub(crate) fn value(
        &self,
        setting: &Setting,
        entry: &Entry,
        ledger: &Ledger,
    ) -> Option<Option<Value>> {
        // Of some things, the cluster tells only whether they exist.
        let if_exists = |exists: bool| {
            let recorded = entry.present.as_ref().or(entry.wanted.as_ref());
            recorded.filter(|_| exists).cloned()
        };
        match setting {
            Setting::Key(key, part) => match (self.keys.get(key)?, part) {
                (details, KeyPart::Existence) => Some(if_exists(details.is_some())),
                (Some(details), KeyPart::Grant(id)) => {
                    let grants = details.grants.as_ref().filter(|_| !id.is_empty())?;
                    let exists = grants.first.iter().any(|grant| grant.id == *id);
                    (exists || grants.first.len() == grants.count).then(|| if_exists(exists))
                }
                (details, part) => of_key(details.as_ref()?, part),
            },
            Setting::Alias { name, .. } => {
                let has_alias = |key: &&Value| {
                    let details = self.keys.get(text(key)).and_then(Option::as_ref);
                    let aliases = details.and_then(|details| details.summary.aliases.as_ref());
                    aliases.is_some_and(|aliases| aliases.contains(name))
                };
                let target = entry.present.iter().chain(&entry.wanted).find(has_alias)?;
                Some(Some(target.clone()))
            }
            Setting::Iam(entity, part) => match (self.entity(entity, ledger)?, part) {
                (details, IamPart::Existence) => Some(if_exists(details.is_some())),
                (details, part) => of_entity(details?, part, ledger),
            },
            _ => None,
        }
    }

    pub(crate) fn lacks_key(&self, key: &str) -> bool {
        matches!(self.keys.get(key), Some(None))
    }

    fn entity(&self, entity: &Entity, ledger: &Ledger) -> Option<Option<&Value>> {
        let is_listed = matches!(entity.kind, Kind::User | Kind::Group | Kind::Role);
        let all = self.entities.get(&entity.account).filter(|_| is_listed)?;
        let member = entity.kind.parameter();
        let name = ledger.present_name(entity);
        Some(all.iter().find(|details| text(&details[&member]).eq_ignore_ascii_case(&name)))
    }
}

fn of_key(details: &KeyDetails, part: &KeyPart) -> Option<Option<Value>> {
    let metadata = details.summary.metadata.as_ref();
    Some(match part {
        KeyPart::Policy => Some(documents::parse(&details.policy.as_ref()?.text)),
        KeyPart::State => Some(match metadata?.state.as_str() {
            "PendingReplicaDeletion" => "PendingDeletion".into(),
            // These pass by themselves, and hide whether the key is enabled.
            "Creating" | "Updating" | "Unavailable" => return None,
            state => state.into(),
        }),
        KeyPart::Description => Some(metadata?.description.as_str().into()),
        KeyPart::RotationDays => details.summary.rotation.as_ref()?.period_days.map(Value::from),
        KeyPart::PrimaryRegion => Some(metadata?.regions.first()?.as_str().into()),
        KeyPart::Tag(name) => {
            let tag = details.tags.as_ref()?.iter().find(|(key, _)| key == name);
            tag.map(|(_, value)| value.as_str().into())
        }
        _ => return None,
    })
}

fn of_entity(details: &Value, part: &IamPart, ledger: &Ledger) -> Option<Option<Value>> {
    let document =
        |encoded: &Value| documents::parse(&percent_decode_str(text(encoded)).decode_utf8_lossy());
    let find = |list: &str, member: &str, name: &str| {
        items(&details[list]).iter().find(|item| text(&item[member]).eq_ignore_ascii_case(name))
    };
    Some(match part {
        IamPart::Path => Some(details["Path"].clone()),
        IamPart::Trust => Some(document(&details["AssumeRolePolicyDocument"])),
        IamPart::Boundary => details["PermissionsBoundary"].get("PermissionsBoundaryArn").cloned(),
        IamPart::Tag(name) => find("Tags", "Key", &name.0).map(|tag| tag["Value"].clone()),
        IamPart::InlinePolicy(name) => ["UserPolicyList", "GroupPolicyList", "RolePolicyList"]
            .into_iter()
            .find_map(|list| find(list, "PolicyName", &name.0))
            .map(|policy| document(&policy["PolicyDocument"])),
        IamPart::AttachedPolicy(policy) => {
            find("AttachedManagedPolicies", "PolicyArn", &policy.name.0).map(|_| true.into())
        }
        IamPart::Group(group) => {
            let name = ledger.present_name(group);
            let mut groups = items(&details["GroupList"]).iter().map(text);
            groups.any(|group| group.eq_ignore_ascii_case(&name)).then_some(true.into())
        }
        _ => return None,
    })
}
