//! Tells which accounts lose the last way in for their administrators, if some credentials end.

use std::collections::{BTreeMap, BTreeSet};

use keystead_policy::{Action, NamedPrincipal, action};
use keystead_state_machine::proto::CredentialLink;
use keystead_state_machine::{Credential, CredentialStatus, Role, View};
use keystead_types::{AccountId, CredentialKind, Principal, Region};

use crate::authorise::Authoriser;
use crate::conditions::{ConditionInputs, RequestSource, Simulation};
use crate::resource::Resource;
use crate::role_session::holder_and_principal;

/// Whoever may do these can give anybody else any access.
const ADMINISTRATION: [Action; 2] =
    [action!("iam:CreateAccessKey"), action!("iam:AttachUserPolicy")];
const LASTING_KINDS: [CredentialKind; 2] =
    [CredentialKind::AccessKey, CredentialKind::UserCertificate];

/// What is about to end.
pub struct Ending<'a> {
    pub view: &'a View,
    pub region: &'a Region,
    pub credentials: &'a [Credential],
    pub persons: &'a [CredentialLink],
}

fn is_way_in(credential: &Credential) -> bool {
    LASTING_KINDS.contains(&credential.kind) && credential.status == CredentialStatus::Active
}

impl Ending<'_> {
    /// Returns the accounts in which an administrator loses a way in, and none keeps one.
    pub fn accounts_without_administrator(&self) -> Vec<AccountId> {
        // The unique ids of the users and roles that lose a way in, in each account.
        let mut affected: BTreeMap<AccountId, BTreeSet<&str>> = BTreeMap::new();
        for credential in self.credentials.iter().filter(|one| is_way_in(one)) {
            if let Some(account) = credential.account {
                affected.entry(account).or_default().insert(&credential.owner);
            }
        }
        for record in self.persons.iter().filter_map(|link| self.view.people().get(link)) {
            if let Some(account) = AccountId::from_number(record.account) {
                let role_ids = record.role_ids.iter().map(String::as_str);
                affected.entry(account).or_default().extend(role_ids);
            }
        }
        affected.retain(|account, owners| {
            owners.iter().any(|owner| self.is_administrator(*account, owner))
                && !self.keeps_lasting_administrator(*account)
                && !self.keeps_administrator_who_signs_in(*account)
        });
        affected.into_keys().collect()
    }

    fn keeps_lasting_administrator(&self, account: AccountId) -> bool {
        let ended = BTreeSet::from_iter(self.credentials.iter().map(|one| &one.id));
        let kinds = LASTING_KINDS.into_iter();
        let mut all =
            kinds.flat_map(|kind| self.view.credentials(Some(account), None, Some(kind), None));
        all.any(|credential| {
            is_way_in(&credential)
                && !ended.contains(&credential.id)
                && self.is_administrator(account, &credential.owner)
        })
    }

    fn keeps_administrator_who_signs_in(&self, account: AccountId) -> bool {
        self.view.roles_of(account, None).any(|role| {
            let issuers = self.trusted_issuers(role);
            let may_sign_in = |link: CredentialLink| {
                link.issuer_and_subject().is_some_and(|(issuer, _)| issuers.contains(&issuer))
                    && !self.persons.contains(&link)
                    && !self.view.is_person_link_revoked(&link)
            };
            let role_id = role.id.to_string();
            !issuers.is_empty()
                && self.is_administrator(account, &role_id)
                && self.view.people().with_role(role_id).any(|record| may_sign_in(record.link()))
        })
    }

    /// The conditions of the trust are not tested, because they need the claims of a token.
    fn trusted_issuers(&self, role: &Role) -> Vec<&str> {
        let providers = role.trust_policy.document.principals().filter_map(|named| match named {
            NamedPrincipal::Federated(arn) => self.view.oidc_provider_by_arn(&arn.parse().ok()?),
            _ => None,
        });
        providers.map(|provider| provider.issuer.as_str()).collect()
    }

    /// `owner` is the unique id of a user or a role, or empty for the root.
    fn is_administrator(&self, account: AccountId, owner: &str) -> bool {
        let Some(principal) = self.principal_of(account, owner) else { return false };
        let simulation = Simulation { time: self.view.clock(), overrides: Vec::new() };
        let inputs = ConditionInputs {
            view: self.view,
            region: self.region,
            principal: Some(&principal),
            session: None,
            source: RequestSource::Simulation(&simulation),
        };
        let authoriser = Authoriser::new(&principal, inputs);
        let is_allowed = |action| authoriser.allows(&Resource::whole_account(action, account));
        ADMINISTRATION.into_iter().all(is_allowed)
    }

    fn principal_of(&self, account: AccountId, owner: &str) -> Option<Principal> {
        if owner.is_empty() {
            return Some(Principal::Root(account));
        }
        if let Some(user) = owner.parse().ok().and_then(|id| self.view.user(&id)) {
            let name = user.arn().path_and_name().into();
            return Some(Principal::User { account, name, id: owner.into() });
        }
        let role = self.view.role(&owner.parse().ok()?)?;
        holder_and_principal(role, "administrator").ok().map(|(_, principal)| principal)
    }
}
