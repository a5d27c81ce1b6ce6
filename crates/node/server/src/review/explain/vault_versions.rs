//! The part of the security report about versions from Vault.

use std::collections::BTreeSet;

use keystead_admin_api::proto;
use keystead_kms::operations::vault_import::{ADD_ACTION, IMPORT_ACTION};
use keystead_policy::{Document, NamedPrincipal};
use keystead_state_machine::Key;
use keystead_types::AccountId;

use super::Explainer;

/// The aliases of the keys in the usual mount of the transit API begin with this.
const USUAL_MOUNT: &str = "alias/transit/";

impl Explainer<'_> {
    pub(super) fn vault_versions_report(&self) -> proto::VaultVersionsReport {
        let mut report = proto::VaultVersionsReport::default();
        for account in self.view.accounts() {
            let keys = self.transit_keys(account.id);
            if keys.is_empty() {
                continue;
            }
            report.importers.extend(self.importing_identities(account.id));
            for key in keys {
                let arn = self.region.key_arn(key).to_string();
                let policy = &key.policy.document;
                // A policy that names only the account leaves the decision to identity policies.
                if policy.principals().any(|named| *named != NamedPrincipal::Account(key.account)) {
                    report.importers.extend(importer(arn.clone(), &[policy]));
                }
                if has_versions(key) {
                    report.keys.push(versions_of(arn, key));
                }
            }
        }
        report
    }

    /// Returns the keys that have versions from Vault, and those of the usual mount that can take some.
    fn transit_keys(&self, account: AccountId) -> Vec<&Key> {
        let aliases = self.view.aliases_of(account, None);
        let aliases = aliases.filter(|alias| alias.name.as_str().starts_with(USUAL_MOUNT));
        let mounted = BTreeSet::from_iter(aliases.map(|alias| alias.target));
        let keys = self.view.keys_of(account, None).filter(|key| key.can_take_vault_versions());
        keys.filter(|key| has_versions(key) || mounted.contains(&key.id))
            .map(|key| &**key)
            .collect()
    }

    fn importing_identities(&self, account: AccountId) -> Vec<proto::VaultImporter> {
        let check = |arn: String, id: String| {
            let policies = self.view.principal_policies(&id)?;
            let documents = policies.identity.iter().map(|named| &named.policy.document);
            importer(arn, &Vec::from_iter(documents))
        };
        let users = self.view.users_of(account, None);
        let users = users.filter_map(|user| check(user.arn().to_string(), user.id.to_string()));
        let roles = self.view.roles_of(account, None);
        let roles = roles.filter_map(|role| check(role.arn().to_string(), role.id.to_string()));
        users.chain(roles).collect()
    }
}

fn has_versions(key: &Key) -> bool {
    key.vault_versions().next().is_some()
}

fn versions_of(arn: String, key: &Key) -> proto::KeyWithVaultVersions {
    let mut found = proto::KeyWithVaultVersions { key: arn, ..Default::default() };
    for (number, material) in key.vault_versions() {
        if key.has_retired(material) {
            found.retired.push(number);
        } else {
            found.decrypting.push(number);
        }
    }
    found
}

/// Ignores resources, conditions and denials. `access who-can` has the exact answer for one key.
fn importer(policy_of: String, policies: &[&Document]) -> Option<proto::VaultImporter> {
    let allows = |action| policies.iter().any(|policy| policy.may_allow_action(action));
    allows(IMPORT_ACTION.name())
        .then(|| proto::VaultImporter { policy_of, allows_adding: allows(ADD_ACTION.name()) })
}
