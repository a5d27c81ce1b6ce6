//! Limits the keys of the XKS proxy to certain callers in AWS.

use std::collections::BTreeMap;

use keystead_xks::{ErrorName, RequestMetadata};

/// The principals that may use each key, by the key's id. A key without an entry is open to all.
#[derive(Default)]
pub struct AllowedCallers(BTreeMap<String, Vec<String>>);

impl AllowedCallers {
    /// Allows a principal to use a key. A final `*` in the principal stands for any text.
    pub fn allow(&mut self, key: &str, principal: String) {
        self.0.entry(key_id(key).to_owned()).or_default().push(principal);
    }

    pub(super) fn check(&self, key: &str, request: &RequestMetadata) -> Result<(), ErrorName> {
        let Some(allowed) = self.0.get(key_id(key)) else { return Ok(()) };
        let caller = request.aws_principal_arn.as_deref().unwrap_or_default();
        let is_caller = |principal: &String| match principal.strip_suffix('*') {
            Some(start) => caller.starts_with(start),
            None => caller == principal,
        };
        if allowed.iter().any(is_caller) {
            return Ok(());
        }
        tracing::warn!(
            key,
            aws_principal_arn = caller,
            allowed = allowed.join(" "),
            "the XKS proxy denies a caller the use of a key"
        );
        Err(ErrorName::AccessDeniedException)
    }
}

/// Returns the id in a key's id or ARN, so that a second name for a key has the same limits.
fn key_id(key: &str) -> &str {
    key.rsplit_once('/').map_or(key, |(_, id)| id)
}
