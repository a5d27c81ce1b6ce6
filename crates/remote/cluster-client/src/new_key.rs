//! A key to create, for `keystead key create` and the console's form.

use anyhow::{Result, ensure};
use keystead_aws_client::ServiceError;
use keystead_review_api::{KeyChange, Refusal, RehearseKey};
use keystead_types::AliasName;
use serde_json::{Value, json};

use crate::backend::Backend;
use crate::words::command;
use crate::{key_name, key_users};

pub struct NewKey {
    pub spec: String,
    pub usage: Option<String>,
    pub description: String,
    /// With or without `alias/`.
    pub alias: Option<String>,
    pub tags: Vec<(String, String)>,
    pub policy: Option<String>,
    pub users: Vec<String>,
    pub origin: Option<String>,
    pub is_multi_region: bool,
}

impl NewKey {
    pub fn alias_name(&self) -> Option<String> {
        self.alias.as_deref().map(key_name::with_alias_prefix)
    }

    /// Returns the input of CreateKey. Only key users need the caller's `account`.
    pub fn input(&self, account: &str) -> Result<Value> {
        self.check()?;
        let tags =
            self.tags.iter().map(|(name, value)| json!({ "TagKey": name, "TagValue": value }));
        let optional = [
            ("KeyUsage", json!(self.usage)),
            ("Origin", json!(self.origin)),
            ("MultiRegion", json!(self.is_multi_region.then_some(true))),
            ("Policy", json!(self.key_policy(account)?)),
            ("Tags", if self.tags.is_empty() { Value::Null } else { tags.collect() }),
        ];
        let mut input = json!({ "KeySpec": self.spec, "Description": self.description });
        for (name, value) in optional.into_iter().filter(|(_, value)| !value.is_null()) {
            input[name] = value;
        }
        Ok(input)
    }

    fn check(&self) -> Result<()> {
        ensure!(
            self.policy.is_none() || self.users.is_empty(),
            "give key users or a key policy, not both"
        );
        if let Some(alias) = self.alias_name() {
            ensure!(
                alias.parse::<AliasName>().is_ok_and(|name| !name.is_reserved()),
                "an alias has up to 250 letters, digits and characters of /_-, and does not begin with aws/"
            );
        }
        Ok(())
    }

    fn key_policy(&self, account: &str) -> Result<Option<String>> {
        if self.users.is_empty() {
            return Ok(self.policy.clone());
        }
        let actions = key_users::actions(&self.spec, self.usage.as_deref().unwrap_or_default());
        key_users::policy(account.parse()?, &self.users, actions).map(Some)
    }

    /// Fails if the cluster would refuse the key or its alias. If the endpoint cannot tell, the
    /// real calls decide.
    pub async fn rehearse(&self, backend: &Backend, input: &Value) -> Result<(), ServiceError> {
        let name = |alias| KeyChange::new("CreateAlias", json!({ "AliasName": alias }));
        let changes = Vec::from_iter(self.alias_name().map(name));
        let request =
            RehearseKey { create: Some(input.clone()), changes, ..RehearseKey::default() };
        match backend.review(&request).await.unwrap_or_default().refusal {
            Some(Refusal { code, message, .. }) => Err(ServiceError::refusal(code, message)),
            None => Ok(()),
        }
    }

    pub fn command(&self) -> String {
        let (alias, tags) = (self.alias_name(), self.tags.iter());
        // With `=`, a value may begin with a dash.
        let mut texts = Vec::from_iter(tags.map(|(name, value)| format!("--tag={name}={value}")));
        texts.extend(
            (!self.description.is_empty()).then(|| format!("--description={}", self.description)),
        );
        let mut words = vec!["keystead", "key", "create", "--spec", &self.spec];
        for (option, value) in
            [("--usage", &self.usage), ("--alias", &alias), ("--origin", &self.origin)]
        {
            words.extend(value.iter().flat_map(|value| [option, value]));
        }
        words.extend(self.is_multi_region.then_some("--multi-region"));
        words.extend(self.users.iter().flat_map(|user| ["--key-user", user]));
        words.extend(texts.iter().map(String::as_str));
        match &self.policy {
            Some(policy) => {
                format!("printf %s {} | {} --policy -", command(&[policy]), command(&words))
            }
            None => command(&words),
        }
    }
}
