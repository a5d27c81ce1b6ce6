//! Tells whether a revocation ends the last way in for an account's administrators.

use std::collections::{BTreeMap, BTreeSet};

use keystead_access::authorise::Authoriser;
use keystead_access::conditions::{ConditionInputs, RequestSource, Simulation};
use keystead_access::resource::Resource;
use keystead_access::role_session::holder_and_principal;
use keystead_policy::{Action, NamedPrincipal, action};
use keystead_state::proto::CredentialLink;
use keystead_state::{Credential, CredentialStatus, Role};
use keystead_types::{AccountId, CredentialKind, Principal};

use super::Call;
use super::planned::{Planned, Selected};

/// Whoever may do these can give anybody else any access.
const ADMINISTRATION: [Action; 2] =
    [action!("iam:CreateAccessKey"), action!("iam:AttachUserPolicy")];
const LASTING_KINDS: [CredentialKind; 2] =
    [CredentialKind::AccessKey, CredentialKind::UserCertificate];

fn is_way_in(credential: &Credential) -> bool {
    LASTING_KINDS.contains(&credential.kind) && credential.status == CredentialStatus::Active
}

impl Call<'_> {
    pub(super) fn leaves_no_administrator(&self, planned: &Planned<'_>) -> bool {
        let ended = planned.plan.ended.iter().filter(|one| is_way_in(one) && self.can_see(one));
        // The unique ids of the users and roles that lose a way in, in each account.
        let mut affected: BTreeMap<AccountId, BTreeSet<&str>> = BTreeMap::new();
        for credential in ended {
            if let Some(account) = credential.account {
                affected.entry(account).or_default().insert(&credential.owner);
            }
        }
        let mut revoked_person = None;
        if let Selected::Person(person) = &planned.target {
            let record = self.view.people().get(&person.link());
            let role_ids = record.iter().flat_map(|record| &record.role_ids);
            affected.entry(person.account).or_default().extend(role_ids.map(String::as_str));
            revoked_person = Some(person.link());
        }
        affected.into_iter().any(|(account, owners)| {
            owners.iter().any(|owner| self.is_administrator(account, owner))
                && !self.keeps_lasting_administrator(account, planned)
                && !self.keeps_administrator_who_signs_in(account, revoked_person.as_ref())
        })
    }

    fn keeps_lasting_administrator(&self, account: AccountId, planned: &Planned<'_>) -> bool {
        let ended = BTreeSet::from_iter(planned.plan.ended.iter().map(|one| &one.id));
        let kinds = LASTING_KINDS.into_iter();
        let mut all =
            kinds.flat_map(|kind| self.view.credentials(Some(account), None, Some(kind), None));
        all.any(|credential| {
            is_way_in(&credential)
                && !ended.contains(&credential.id)
                && self.is_administrator(account, &credential.owner)
        })
    }

    fn keeps_administrator_who_signs_in(
        &self,
        account: AccountId,
        revoked_person: Option<&CredentialLink>,
    ) -> bool {
        self.view.roles_of(account, None).any(|role| {
            let may_sign_in = |link: &CredentialLink| {
                Some(link) != revoked_person
                    && !self.view.is_person_link_revoked(link)
                    && self.trusts_provider_of(role, link)
            };
            let mut people =
                self.view.people().with_role(role.id.to_string()).map(|one| one.link());
            people.any(|link| may_sign_in(&link))
                && self.is_administrator(account, &role.id.to_string())
        })
    }

    /// The conditions of the trust are not tested, because they need the claims of a token.
    fn trusts_provider_of(&self, role: &Role, person: &CredentialLink) -> bool {
        let issuer = person.issuer_and_subject().and_then(|(issuer, _)| issuer.parse().ok());
        let provider =
            issuer.and_then(|issuer| self.view.oidc_provider_by_issuer(role.account, &issuer));
        provider.is_some_and(|provider| {
            let trusted = NamedPrincipal::Federated(provider.arn().to_string());
            role.trust_policy.document.principals().any(|named| *named == trusted)
        })
    }

    /// `owner` is the unique id of a user or a role, or empty for the root.
    fn is_administrator(&self, account: AccountId, owner: &str) -> bool {
        let Some(principal) = self.principal_of(account, owner) else { return false };
        let simulation = Simulation { time: self.view.clock(), overrides: Vec::new() };
        let inputs = ConditionInputs {
            view: self.view,
            region: self.region.name(),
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
