//! Finds the account and the principal that an operator has named only in part.

use keystead_types::{AccountId, AliasArn, KeyArn, KeyId, PARTITION};

use super::simulated_request::SimulatedRequest;
use super::{ExplainError, Explainer};

impl Explainer<'_> {
    /// Returns the account of a question: the one that it names, or else that of its key.
    pub(super) fn account_of(
        &self,
        simulated: &SimulatedRequest<'_>,
    ) -> Result<AccountId, ExplainError> {
        let account = simulated.account.or_else(|| self.infer_account(simulated.key));
        account.ok_or_else(|| {
            ExplainError::Invalid("Name the account too, or the key by its ARN.".to_owned())
        })
    }

    /// An alias does not tell its account, because any account can create one of the same name.
    fn infer_account(&self, key: &str) -> Option<AccountId> {
        let accounts = || self.view.accounts().map(|account| account.id);
        let named = key.parse::<KeyArn>().map(|arn| arn.account).ok();
        let named = named.or_else(|| key.parse::<AliasArn>().map(|arn| arn.account).ok());
        let by_id = || Some(self.view.key(&key.parse::<KeyId>().ok()?)?.account);
        // Any account will do for the error about an invalid ARN.
        let any = || accounts().next().filter(|_| key.starts_with("arn:"));
        named.or_else(by_id).or_else(|| only(accounts())).or_else(any)
    }

    /// Returns the ARN of `root`, `user/NAME` or `role/NAME`. Any other text stays as it is.
    pub(super) fn complete_principal(
        &self,
        name: &str,
        simulated: &SimulatedRequest<'_>,
    ) -> Result<String, ExplainError> {
        let (kind, path) = name.split_once('/').unwrap_or((name, ""));
        if name != "root" && (path.is_empty() || !["user", "role"].contains(&kind)) {
            return Ok(name.to_owned());
        }
        let account = self.account_of(simulated)?;
        // The ARN of a user has its path, which people rarely know.
        let user = path.parse().ok().and_then(|name| self.view.user_named(account, &name));
        Ok(match user.filter(|_| kind == "user") {
            Some(user) => user.arn().to_string(),
            None => format!("arn:{PARTITION}:iam::{account}:{name}"),
        })
    }
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}
