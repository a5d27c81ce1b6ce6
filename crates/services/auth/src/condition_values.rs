//! The condition keys that come from the parameters of a request.

use std::borrow::Cow;
use std::collections::BTreeMap;

use keystead_oidc::ConditionKeys;
use keystead_policy::{ConditionName, Context, UnknownKeys};

/// The condition keys that a request supplies for one of its resources.
#[derive(Debug, Clone, Default)]
pub struct ConditionValues<'a> {
    values: Vec<(&'static str, Cow<'a, str>, ValueOrigin)>,
    encryption_context: Option<&'a BTreeMap<String, String>>,
    tags: Vec<(&'a str, &'a str)>,
    removed_tag_keys: &'a [String],
    claims: &'a [(String, String)],
    oidc_claims: Option<&'a ConditionKeys>,
    /// Overrides `aws:RequestedRegion` if the action applies to another Region.
    requested_region: Option<&'a str>,
    /// Overrides `kms:ResourceAliases` if the key is in another Region.
    aliases: Option<&'a [String]>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ValueOrigin {
    Explicit,
    Default,
}

impl<'a> ConditionValues<'a> {
    /// Adds a value of a condition key. Ignores an empty value.
    pub fn add(&mut self, key: ConditionName, value: impl Into<Cow<'a, str>>) {
        self.push(key, value.into(), ValueOrigin::Explicit);
    }

    /// Adds a boolean condition key. If `flag` is `None`, adds `false` and marks it as a default.
    pub fn add_flag(&mut self, key: ConditionName, flag: Option<bool>) {
        let given = if flag.is_some() { ValueOrigin::Explicit } else { ValueOrigin::Default };
        let text = if flag.unwrap_or_default() { "true" } else { "false" };
        self.push(key, text.into(), given);
    }

    pub fn set_encryption_context(&mut self, context: &'a BTreeMap<String, String>) {
        self.encryption_context = Some(context);
    }

    /// Sets the tags that the request adds.
    pub fn set_tags(&mut self, tags: impl Iterator<Item = (&'a str, &'a str)>) {
        self.tags = tags.collect();
    }

    pub fn set_removed_tag_keys(&mut self, keys: &'a [String]) {
        self.removed_tag_keys = keys;
    }

    /// Sets the claims of an identity provider's token.
    pub fn set_oidc_claims(&mut self, claims: &'a ConditionKeys) {
        self.oidc_claims = Some(claims);
    }

    /// Sets the claims of an attestation document, as condition keys.
    pub fn set_claims(&mut self, claims: &'a [(String, String)]) {
        self.claims = claims;
    }

    /// Overrides `aws:RequestedRegion`, for a request that creates a resource in another Region.
    pub fn set_requested_region(&mut self, region: &'a str) {
        self.requested_region = Some(region);
    }

    /// Overrides `kms:ResourceAliases`, for a key in another Region.
    pub fn set_aliases(&mut self, aliases: &'a [String]) {
        self.aliases = Some(aliases);
    }

    /// Returns an owned copy that keeps the values from `add` and `add_flag` and drops the rest.
    pub fn clone_simple_values(&self) -> ConditionValues<'static> {
        let values = self.values.iter().map(|(key, value, given)| {
            let value: Cow<'static, str> = value.clone().into_owned().into();
            (*key, value, *given)
        });
        ConditionValues { values: values.collect(), ..ConditionValues::default() }
    }

    /// Returns the encryption context as pairs, for comparison with grant constraints.
    pub fn encryption_context(&self) -> Vec<(&str, &str)> {
        let pairs = self.encryption_context.into_iter().flatten();
        pairs.map(|(key, value)| (key.as_str(), value.as_str())).collect()
    }

    fn push(&mut self, key: ConditionName, value: Cow<'a, str>, given: ValueOrigin) {
        if !value.is_empty() {
            self.values.push((key.name(), value, given));
        }
    }

    pub fn add_to(&self, context: &mut Context) {
        for (key, value, given) in &self.values {
            match given {
                ValueOrigin::Explicit => context.add(key, value.as_ref()),
                ValueOrigin::Default => context.add_default(key, value.as_ref()),
            }
        }
        for (key, value) in self.encryption_context.into_iter().flatten() {
            context.add(&format!("kms:EncryptionContext:{key}"), value);
            context.add("kms:EncryptionContextKeys", key);
        }
        for (key, value) in &self.tags {
            context.add(&format!("aws:RequestTag/{key}"), *value);
            context.add("aws:TagKeys", *key);
        }
        for key in self.removed_tag_keys {
            context.add("aws:TagKeys", key);
        }
        for (key, value) in self.claims {
            context.add(key, value);
        }
        if let Some(claims) = self.oidc_claims {
            add_oidc_claims(claims, context);
        }
        if let Some(region) = self.requested_region {
            context.remove("aws:RequestedRegion");
            context.add("aws:RequestedRegion", region);
        }
        if let Some(aliases) = self.aliases {
            context.remove("kms:ResourceAliases");
            aliases.iter().for_each(|alias| context.add("kms:ResourceAliases", alias));
        }
    }
}

fn add_oidc_claims(claims: &ConditionKeys, context: &mut Context) {
    let ConditionKeys { values, unknown, unknown_prefixes } = claims;
    for (key, value) in values {
        context.add(key, value);
    }
    for key in unknown {
        context.add_unknown(UnknownKeys::One(key.clone()));
    }
    for prefix in unknown_prefixes {
        context.add_unknown(UnknownKeys::StartingWith(prefix.clone()));
    }
}
