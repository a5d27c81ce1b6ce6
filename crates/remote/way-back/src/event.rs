//! A successful call, as its audit record describes it.

use anyhow::{Context, Result};
use keystead_audit_api::client::made_credential;
use keystead_audit_store::ChangeId;
use keystead_types::{PARTITION, UnixMillis};
use serde_json::Value;

use crate::setting::Setting;

pub(crate) struct Event {
    record: Value,
    pub seconds: u64,
}

/// Returns the text of a JSON string. Any other value has an empty text.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the items of a list. As in a policy, a single value stands for a list of one.
pub(crate) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        single => std::slice::from_ref(single),
    }
}

pub(crate) fn region_of(arn: &str) -> &str {
    arn.split(':').nth(3).unwrap_or_default()
}

pub(crate) fn account_of(arn: &str) -> &str {
    arn.split(':').nth(4).unwrap_or_default()
}

/// Returns the name at the end of an ARN, without its path.
pub(crate) fn name_of(arn: &str) -> &str {
    arn.rsplit('/').next().unwrap_or_default()
}

impl Event {
    pub fn parse(line: &str) -> Result<Self> {
        let record: Value = serde_json::from_str(line).context("the node sent no record")?;
        let seconds = text(&record["eventTime"]).parse::<UnixMillis>()?.seconds();
        Ok(Self { record, seconds })
    }

    pub fn to_line(&self) -> String {
        self.record.to_string()
    }

    pub fn id(&self) -> &str {
        text(&self.record["eventID"])
    }

    /// Returns the id that a record shares with its copies for other accounts.
    pub fn shared_id(&self) -> &str {
        self.record["sharedEventID"].as_str().unwrap_or(self.id())
    }

    pub fn operation(&self) -> &str {
        text(&self.record["eventName"])
    }

    /// Returns the first label of the event source, such as `kms` or `admin`.
    pub fn service(&self) -> &str {
        text(&self.record["eventSource"]).split('.').next().unwrap_or_default()
    }

    pub fn region(&self) -> &str {
        text(&self.record["awsRegion"])
    }

    pub fn account(&self) -> &str {
        self.record["recipientAccountId"].as_str().unwrap_or(self.parameter("account"))
    }

    pub fn identity(&self) -> &Value {
        &self.record["userIdentity"]
    }

    pub fn parameters(&self) -> &Value {
        &self.record["requestParameters"]
    }

    pub fn parameter(&self, name: &str) -> &str {
        text(&self.parameters()[name])
    }

    pub fn response(&self) -> &Value {
        &self.record["responseElements"]
    }

    pub fn additional_data(&self) -> &Value {
        &self.record["additionalEventData"]
    }

    pub fn change_id(&self) -> Option<ChangeId> {
        self.additional_data()["keysteadChange"].as_str()?.parse().ok()
    }

    pub fn is_session(&self) -> bool {
        self.service() == "sts"
    }

    /// Whether the call has changed something or started a session, and was no mere retry.
    pub fn has_effect(&self) -> bool {
        let is_retry = self.additional_data()["keysteadRetry"] == true;
        let is_skipped = self.response()["isSkipped"] == true;
        !is_retry && !is_skipped && (self.record["readOnly"] != true || self.is_session())
    }

    pub fn made_credential(&self) -> Option<&str> {
        made_credential(self.operation(), &self.record)
    }

    /// Returns the revocation that the person does not have who has signed in with this call.
    pub fn signed_in_person(&self) -> Option<Setting> {
        Some(Setting::RevokedPerson {
            account: account_of(self.parameter("roleArn")).to_owned(),
            issuer: self.response()["provider"].as_str()?.to_owned(),
            subject: text(&self.response()["subjectFromWebIdentityToken"]).to_owned(),
        })
    }

    /// Returns the ARNs of the call's resources that contain `kind`, such as `:key/`.
    pub fn resources<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a str> {
        let arns = items(&self.record["resources"]).iter().map(|resource| text(&resource["ARN"]));
        arns.filter(move |arn| arn.contains(kind))
    }

    /// Returns the ARN of the key in this Region that the call concerns, or an empty text.
    pub fn key(&self) -> String {
        let own = self.resources(":key/").find(|arn| region_of(arn) == self.region());
        own.or(self.resources(":key/").next()).unwrap_or_default().to_owned()
    }

    /// Returns the ARN of a key that the call names by its id or its ARN.
    pub fn key_named(&self, name: &str) -> String {
        let listed = self.resources(":key/").find(|arn| name_of(arn) == name_of(name));
        let composed = || {
            format!(
                "arn:{PARTITION}:kms:{}:{}:key/{}",
                self.region(),
                self.account(),
                name_of(name)
            )
        };
        listed.map_or_else(composed, str::to_owned)
    }
}
