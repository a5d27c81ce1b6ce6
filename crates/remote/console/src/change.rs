//! The changes that the console can make: each is one call of KMS, and has an equal command.

use keystead_cluster_client::NewKey;
use keystead_cluster_client::words::{Name, command};
use keystead_review_api::KeySummary;
use serde_json::{Value, json};

use crate::form::Form;
use crate::problem::Problem;
use crate::text::KeyName;

pub(crate) struct Change {
    /// The question before the change, without its question mark.
    pub title: String,
    pub consequence: &'static str,
    pub operation: &'static str,
    /// It is JSON, because a new key's has the user's own texts, and also travels in a rehearsal.
    pub input: Value,
    pub command: String,
    /// Whether applications can no longer use the key afterwards.
    pub stops_use: bool,
}

impl Change {
    pub fn of_key(form: &Form, key: &KeySummary) -> Result<Self, Problem> {
        let (arn, name, value) = (key.arn.as_str(), key.name(), form.get("name"));
        let change = |title, consequence, operation, mut input: Value, words: &[&str]| {
            if !matches!(operation, "CreateAlias" | "DeleteAlias") {
                input["KeyId"] = arn.into();
            }
            let stops_use = matches!(operation, "DisableKey" | "ScheduleKeyDeletion");
            Ok(Self { title, consequence, operation, input, command: command(words), stops_use })
        };
        let days = || {
            form.get("days")
                .trim()
                .parse::<u32>()
                .map_err(|_| Problem::invalid("The days must be a whole number."))
        };
        let (none, own, aws) = (
            json!({}),
            |verb| ["keystead", "key", verb, arn],
            |verb| vec!["aws", "kms", verb, "--key-id", arn],
        );
        match form.get("action") {
            "enable" => change(
                format!("Enable {name}"),
                "Everybody who may use the key can do so again.",
                "EnableKey",
                none,
                &own("enable"),
            ),
            "disable" if key.has_relatives() => change(
                format!("Disable {name} in this Region"),
                "Nobody can use the key here until you enable it again. Its related keys in other Regions stay usable, and decrypt the same data.",
                "DisableKey",
                none,
                &own("disable"),
            ),
            "disable" => change(
                format!("Disable {name}"),
                "Nobody can use the key until you enable it again. This takes effect at once, on every node.",
                "DisableKey",
                none,
                &own("disable"),
            ),
            "schedule-deletion" => change(
                match key.has_relatives() && !key.is_replica() {
                    true => format!("Delete {name} {} days after its last replica", days()?),
                    false => format!("Delete {name} in {} days", days()?),
                },
                match key.has_relatives() {
                    true => {
                        "Nobody can use the key in this Region from now on. Its related keys in other Regions stay usable until you delete them too."
                    }
                    false => {
                        "Nobody can use the key from now on. After the waiting period it is gone for ever, and with it all data that only it can decrypt."
                    }
                },
                "ScheduleKeyDeletion",
                json!({ "PendingWindowInDays": days()? }),
                &[
                    &own("schedule-deletion")[..],
                    &["--pending-window-in-days", &days()?.to_string()],
                ]
                .concat(),
            ),
            "cancel-deletion" => change(
                format!("Keep {name}"),
                "The key will not be deleted. It stays disabled until you enable it.",
                "CancelKeyDeletion",
                none,
                &own("cancel-deletion"),
            ),
            "rotate" => change(
                format!("Rotate {name} now"),
                "The key gets new key material. Old ciphertexts still decrypt.",
                "RotateKeyOnDemand",
                none,
                &own("rotate"),
            ),
            "enable-rotation" => change(
                format!("Rotate {name} every {} days", days()?),
                "Old ciphertexts still decrypt after a rotation.",
                "EnableKeyRotation",
                json!({ "RotationPeriodInDays": days()? }),
                &[
                    &aws("enable-key-rotation")[..],
                    &["--rotation-period-in-days", &days()?.to_string()],
                ]
                .concat(),
            ),
            "disable-rotation" => change(
                format!("Stop rotating {name}"),
                "The key keeps its key material.",
                "DisableKeyRotation",
                none,
                &aws("disable-key-rotation"),
            ),
            "describe" => {
                let input = json!({ "Description": form.get("description") });
                // After --description, `aws` would read a text that begins with file:// from that file.
                let text = input.to_string();
                change(
                    format!("Change the description of {name}"),
                    "The description appears in the audit trail, so it must have no secrets.",
                    "UpdateKeyDescription",
                    input,
                    &[&aws("update-key-description")[..], &["--cli-input-json", &text]].concat(),
                )
            }
            "add-alias" => {
                let alias = alias_name(value);
                change(
                    format!("Add {alias} to {name}"),
                    match alias.starts_with("alias/well-known/jwks/") {
                        true => {
                            "This alias publishes a signing key in the account's JWKS. All who trust that JWKS then accept tokens that this key signs."
                        }
                        false => {
                            "Applications can then name the key by this alias. Policies that ask for aliases may then apply to it."
                        }
                    },
                    "CreateAlias",
                    json!({ "AliasName": alias, "TargetKeyId": arn }),
                    &["aws", "kms", "create-alias", "--alias-name", &alias, "--target-key-id", arn],
                )
            }
            "delete-alias" if key.aliases.iter().flatten().any(|alias| alias == value) => change(
                format!("Delete {value}"),
                match value.starts_with(keystead_types::tang::ALIAS_PREFIX) {
                    true => "Disks that unlock through this alias no longer do. The key stays.",
                    false => "Applications that name the key by this alias fail. The key stays.",
                },
                "DeleteAlias",
                json!({ "AliasName": value }),
                &["aws", "kms", "delete-alias", "--alias-name", value],
            ),
            "delete-alias" => Err(Problem::invalid(format!("The key no longer has {value}."))),
            "tag" => {
                let tags = json!([{ "TagKey": value, "TagValue": form.get("value") }]);
                let text = tags.to_string();
                change(
                    format!("Tag {name}"),
                    "Policies that ask for tags may then decide otherwise.",
                    "TagResource",
                    json!({ "Tags": tags }),
                    &[&aws("tag-resource")[..], &["--tags", &text]].concat(),
                )
            }
            "untag" => change(
                format!("Remove the tag {value} from {name}"),
                "Policies that ask for tags may then decide otherwise.",
                "UntagResource",
                json!({ "TagKeys": [value] }),
                &[&aws("untag-resource")[..], &["--tag-keys", &json!([value]).to_string()]]
                    .concat(),
            ),
            "revoke-grant" => change(
                format!("Revoke the grant {}… of {name}", &value[..value.floor_char_boundary(8)]),
                "The grantee loses what the grant allows, at once.",
                "RevokeGrant",
                json!({ "GrantId": value }),
                &[&aws("revoke-grant")[..], &["--grant-id", value]].concat(),
            ),
            _ => Err(Problem::invalid("The console has no such change.")),
        }
    }

    pub fn new_key(key: &NewKey, account: &str) -> Result<Self, Problem> {
        let input = key
            .input(account)
            .map_err(|error| Problem::invalid(format!("{error}.").capitalised()))?;
        Ok(Self {
            title: format!("Create {}", key.alias_name().as_deref().unwrap_or("a key")),
            consequence: match (&key.policy, key.users.is_empty()) {
                (Some(_), _) => "The key gets your policy.",
                (None, false) => {
                    "The key users may use the key. The account's IAM policies can allow others too."
                }
                (None, true) => {
                    "The key gets the default policy: the account's IAM policies decide who may use it."
                }
            },
            operation: "CreateKey",
            input,
            command: key.command(),
            stops_use: false,
        })
    }
}

/// The field `kind` has a key spec, a space and a key usage.
pub(crate) fn read_new_key(form: &Form) -> Result<NewKey, Problem> {
    let (spec, usage) = form.get("kind").split_once(' ').unwrap_or_default();
    Ok(NewKey {
        spec: spec.to_owned(),
        usage: Some(usage.to_owned()),
        description: form.get("description").to_owned(),
        alias: form.given("alias"),
        tags: form.pairs("tags").map_err(Problem::invalid)?,
        policy: form.given("key_policy").map(|text| text.trim_start_matches('\u{feff}').to_owned()),
        users: form.get("users").split_whitespace().map(str::to_owned).collect(),
        origin: form.given("origin"),
        is_multi_region: form.get("regions") == "multi",
    })
}

fn alias_name(typed: &str) -> String {
    format!("alias/{}", typed.trim().trim_start_matches("alias/"))
}
