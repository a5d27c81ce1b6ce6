//! Reports where copies of deleted key material may remain.

use keystead_admin_api::proto;
use keystead_backups::maintenance::MaintenanceSettings;
use keystead_backups::state_copies::state_copies_before;
use keystead_types::{KeyArn, KeyId};

use super::{ExplainError, Explainer};

impl Explainer<'_> {
    /// Returns when a key's material was deleted, and when each member erased it from disk.
    ///
    /// # Errors
    /// The key does not exist, and there is no record of its deletion.
    pub fn erasure_status(
        &self,
        key: &str,
        maintenance: &MaintenanceSettings,
    ) -> Result<proto::ErasureStatusResponse, ExplainError> {
        let id = self.parse_key_id(key)?;
        let (present, lost) = (self.view.key(&id), self.view.erasures().last_deletion(&id));
        let account = present.map(|key| key.account).or(lost.map(|lost| lost.account));
        let account = account.ok_or_else(|| {
            let text =
                format!("There is no key {key}, and none lost its material in the last year.");
            ExplainError::NotFound(text)
        })?;
        let members = self.region.node().status().members.into_iter().map(|member| {
            let erased =
                lost.and_then(|lost| self.view.erasures().erased_at(member.id, lost.index));
            proto::NodeErasure {
                name: member.member.name,
                node_id: member.id.to_string(),
                erased_ms: erased.map(|at| at.0),
            }
        });
        Ok(proto::ErasureStatusResponse {
            key: KeyArn { region: self.region.name().clone(), account, id }.to_string(),
            lost_ms: lost.map(|lost| lost.at.0),
            lost_index: lost.map_or(0, |lost| lost.index),
            exists: present.is_some(),
            nodes: members.collect(),
            copies: lost
                .map(|lost| state_copies_before(self.region, maintenance, lost))
                .unwrap_or_default(),
        })
    }

    /// Parses a key id, or a key ARN of this Region.
    fn parse_key_id(&self, text: &str) -> Result<KeyId, ExplainError> {
        let invalid =
            || ExplainError::Invalid(format!("{text:?} is neither a key id nor a key's ARN."));
        if !text.starts_with("arn:") {
            return text.parse().map_err(|_| invalid());
        }
        let arn: KeyArn = text.parse().map_err(|_| invalid())?;
        if arn.region != *self.region.name() {
            return Err(ExplainError::Invalid(format!(
                "{text} is not a key of {}.",
                self.region.name()
            )));
        }
        Ok(arn.id)
    }
}
