//! The security report. It lists published keys, keys that any account can use, old and root access
//! keys, policy statements whose meaning has changed, and disabled security checks.

use std::collections::BTreeSet;
use std::sync::Arc;

use keystead_access_analysis::Analysis;
use keystead_admin_api::proto;
use keystead_auth::resource::key_arn;
use keystead_kms::{published_keys, tang};
use keystead_region::clock;
use keystead_state_machine::{AccessKey, Account, Key, User};
use keystead_types::{AccountId, KeyArn, KeyState, Principal, UnixMillis};

use super::changed_claims::may_predate_claims;
use super::{Explainer, ReinterpretedStatement, reinterpreted_statements, to_proto};
use crate::expiry::expiring_material;

/// The claims that all releases read in the same way.
const UNCHANGED_CLAIMS: [&str; 6] = ["amr", "aud", "azp", "iss", "oaud", "sub"];

impl Explainer<'_> {
    /// Builds the report. Access keys older than `older_than_ms` count as old.
    pub fn report(&self, older_than_ms: u64) -> proto::ReportResponse {
        let now = UnixMillis(clock::now().0.max(self.view.clock().0));
        let mut report = proto::ReportResponse {
            index: self.view.applied_index(),
            old_session_names: self.old_session_names(),
            vault_versions: Some(self.vault_versions_report()),
            changed_claims: self.changed_claims(),
            policies_with_review_conditions: self.policies_with_review_conditions(),
            expiring: expiring_material(self.region, usize::MAX),
            ..Default::default()
        };
        let analysis = self.analysis();
        for account in self.view.accounts() {
            let keys = self.view.keys_of(account.id, None);
            report.open_keys.extend(keys.flat_map(|key| self.public_statements(&analysis, key)));
            report.publishing_aliases.extend(self.publishing_aliases(account.id));
            report.tang_machines.extend(self.tang_machines(account.id));
            report.tested_claims.extend(self.tested_claims(account.id));
            let found = self.access_keys(account, now);
            let (old, root) = (&mut report.old_access_keys, &mut report.root_access_keys);
            old.extend(found.iter().filter(|key| key.age_ms > older_than_ms).cloned());
            root.extend(found.into_iter().filter(|key| key.root));
        }
        let corrected = reinterpreted_statements(self.view).into_iter();
        report.corrected = corrected.map(Into::into).collect();
        report.unsafe_settings = self.unsafe_settings();
        report
    }

    fn publishing_aliases(&self, account: AccountId) -> Vec<proto::PublishingAlias> {
        let aliases = published_keys::jwks_aliases(self.view, account).map(|alias| {
            let key = KeyArn { region: self.region.name().clone(), account, id: alias.target };
            let (name, updated_ms) = (alias.name.to_string(), alias.updated.0);
            proto::PublishingAlias { name, key: key.to_string(), updated_ms }
        });
        aliases.collect()
    }

    fn tang_machines(&self, account: AccountId) -> Vec<proto::TangMachine> {
        let enabled = self.view.keys_of(account, None).filter(|key| key.state == KeyState::Enabled);
        let machines = enabled.filter_map(|key| {
            let current = tang::current_key(self.view, key).filter(|it| it.id == key.id)?;
            Some(proto::TangMachine {
                name: tang::machine_of(current)?.to_owned(),
                key: key_arn(self.region.name(), current).to_string(),
                addresses: tang::addresses_of(current).map(str::to_owned),
            })
        });
        machines.collect()
    }

    /// Only a token shows whether a claim is a list, a boolean or a number. So this names them all.
    fn tested_claims(&self, account: AccountId) -> Vec<proto::TestedClaim> {
        let providers = self.view.oidc_providers_of(account);
        let issuers = BTreeSet::from_iter(providers.map(|one| one.issuer.as_str().to_lowercase()));
        let may_differ = |key: &String| {
            key.rsplit_once(':').is_some_and(|(issuer, claim)| {
                issuers.contains(issuer) && !UNCHANGED_CLAIMS.contains(&claim)
            })
        };
        let roles = self.view.roles_of(account, None).filter(|role| may_predate_claims(role));
        let tested = roles.flat_map(|role| {
            let keys = role.trust_policy.document.context_keys().filter(may_differ);
            BTreeSet::from_iter(keys).into_iter().map(|condition_key| proto::TestedClaim {
                role: role.arn().to_string(),
                condition_key,
            })
        });
        tested.collect()
    }

    fn unsafe_settings(&self) -> Vec<proto::UnsafeSetting> {
        // A development node has no `[security]` section in which to enable the checks.
        if self.region.settings.development.is_some() {
            return Vec::new();
        }
        let settings = self.region.settings.security.unsafe_settings();
        settings
            .map(|off| proto::UnsafeSetting { setting: off.setting.into(), risk: off.risk.into() })
            .collect()
    }

    fn public_statements(&self, analysis: &Analysis<'_>, key: &Arc<Key>) -> Vec<proto::OpenKey> {
        let open = analysis.public_statements(key).into_iter().map(|statement| proto::OpenKey {
            key: key_arn(self.region.name(), key).to_string(),
            statement: to_proto::statement_number(statement.index),
            sid: statement.sid,
        });
        open.collect()
    }

    fn access_keys(&self, account: &Account, now: UnixMillis) -> Vec<proto::AccessKey> {
        let root = Principal::Root(account.id).to_string();
        let of_root = self.view.access_keys_of(account.id, None);
        let mut found: Vec<_> =
            of_root.map(|credential| access_key_to_proto(credential, root.clone(), now)).collect();
        for user in self.view.users_of(account.id, None) {
            let of_user = self.view.access_keys_of(account.id, Some(&user.id));
            found.extend(
                of_user.map(|credential| access_key_to_proto(credential, user_arn(user), now)),
            );
        }
        found
    }
}

impl From<ReinterpretedStatement> for proto::CorrectedStatement {
    fn from(found: ReinterpretedStatement) -> Self {
        let ReinterpretedStatement { policy, statement, sid, change, principals } = found;
        Self { policy, statement, sid, change: change.to_owned(), principals }
    }
}

fn user_arn(user: &User) -> String {
    user.arn().to_string()
}

fn access_key_to_proto(credential: &AccessKey, owner: String, now: UnixMillis) -> proto::AccessKey {
    proto::AccessKey {
        id: credential.id.to_string(),
        owner,
        created_ms: credential.created.0,
        age_ms: now.0.saturating_sub(credential.created.0),
        active: credential.active,
        root: credential.user.is_none(),
    }
}
