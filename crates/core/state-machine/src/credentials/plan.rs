//! Finds what a revocation ends. `apply` uses this too, so a change of it needs a cluster version.

use std::collections::{BTreeSet, VecDeque};

use keystead_types::{
    AccountId, CredentialId, CredentialKind, Issuer, UserId, UserName, lower_hex,
};

use super::Credential;
use crate::cluster_versions::SPARING_VERSION;
use crate::proto::revoke_credentials::Target;
use crate::proto::{CredentialLink, LinkKind, Person, Reason, RevokeCredentials};
use crate::view::View;

const MAX_SUBJECT_BYTES: usize = 1024;

#[derive(Debug, Clone, Default)]
pub struct RevocationPlan {
    pub ended: Vec<Credential>,
    /// What stays because the author may not end it.
    pub spared: Vec<Credential>,
    /// What stays because the author has chosen it, or one of its ancestors.
    pub kept: Vec<Credential>,
    /// The descendants that only an operator or their own account can end.
    pub in_other_accounts: Vec<Credential>,
    /// What cannot be removed, and so needs a record of its revocation.
    pub(crate) subjects: BTreeSet<CredentialLink>,
}

impl View {
    /// Returns what the command would end in this state.
    pub fn plan_revocation(&self, command: &RevokeCredentials) -> Result<RevocationPlan, Reason> {
        let find = |number| AccountId::from_number(number).filter(|id| self.account(*id).is_some());
        let account = command.account.map(|number| find(number).ok_or(Reason::AccountNotFound));
        let mut search = Search::new(self, command);
        match (command.target.as_ref(), account.transpose()?) {
            (Some(Target::CredentialId(id)), account)
                if account.is_some() || command.is_by_operator =>
            {
                search.start_at_credential(account, &id.parse().map_err(|_| Reason::Malformed)?)?;
            }
            (Some(Target::User(name)), Some(account)) => search.start_at_user(account, name)?,
            (Some(Target::Person(person)), Some(account)) => {
                search.revoke(person.link(account.number())?);
            }
            _ => return Err(Reason::Malformed),
        }
        Ok(search.finish())
    }

    /// Returns the stored credentials that stem from a person's sign-ins, in all accounts.
    pub fn credentials_of_person(&self, person: &CredentialLink) -> Vec<Credential> {
        let everything = RevokeCredentials {
            is_by_operator: true,
            with_descendants: true,
            ..Default::default()
        };
        let mut search = Search::new(self, &everything);
        search.revoke(person.clone());
        search.finish().ended
    }

    fn is_key_of_revoked_user(&self, plan: &RevocationPlan, link: &CredentialLink) -> bool {
        let user = self.access_key_by_text(&link.name).and_then(|key| key.user);
        user.is_some_and(|id| {
            plan.subjects.contains(&CredentialLink::new(
                LinkKind::User,
                link.account,
                id.to_string(),
            ))
        })
    }

    /// Whether the target of a revocation holds this credential, or has made it and so seen its secret.
    /// `target_id` is the id of the target, if that is a credential.
    pub fn has_target_seen(
        &self,
        plan: &RevocationPlan,
        target_id: Option<&str>,
        credential: &Credential,
    ) -> bool {
        let own = credential.link();
        let is_target = |link: &CredentialLink| {
            Some(link.name.as_str()) == target_id
                || plan.subjects.contains(link)
                || (link.kind() == LinkKind::Person
                    && plan.subjects.iter().any(|subject| subject.name == link.name))
                || self.is_key_of_revoked_user(plan, link)
        };
        if is_target(&own) {
            return true;
        }
        let mut ancestors = self.registry.ancestors(&own).iter().rev();
        // Whoever holds a credential also holds the sessions that came from it.
        let Some(maker) = ancestors.find(|link| !link.is_temporary() || is_target(link)) else {
            return false;
        };
        if is_target(maker) || self.access_key_by_text(&maker.name).is_some() {
            return is_target(maker);
        }
        // A deleted access key or a certificate stands after its user.
        let holder = ancestors.find(|link| link.kind() != LinkKind::Credential);
        holder.is_some_and(is_target)
    }
}

impl Person {
    pub(crate) fn link(&self, account: u64) -> Result<CredentialLink, Reason> {
        let issuer: Issuer = self.issuer.parse().map_err(|_| Reason::Malformed)?;
        if !(1..=MAX_SUBJECT_BYTES).contains(&self.subject.len()) {
            return Err(Reason::Malformed);
        }
        Ok(CredentialLink::person(account, issuer.as_str(), &self.subject))
    }
}

struct Search<'a> {
    view: &'a View,
    command: &'a RevokeCredentials,
    spared: BTreeSet<&'a str>,
    kept: BTreeSet<&'a str>,
    seen: BTreeSet<(CredentialKind, CredentialLink)>,
    /// The links that end, and whose dependants are still to be found.
    waiting: VecDeque<CredentialLink>,
    plan: RevocationPlan,
}

impl<'a> Search<'a> {
    fn new(view: &'a View, command: &'a RevokeCredentials) -> Self {
        let spared = command.spared.iter().map(String::as_str).collect();
        let kept = command.kept.iter().map(String::as_str).collect();
        let (seen, waiting, plan) = Default::default();
        Self { view, command, spared, kept, seen, waiting, plan }
    }

    fn finish(mut self) -> RevocationPlan {
        while let Some(link) = self.waiting.pop_front() {
            self.follow(&link);
        }
        self.plan
    }

    fn start_at_credential(
        &mut self,
        account: Option<AccountId>,
        id: &CredentialId,
    ) -> Result<(), Reason> {
        let (view, command) = (self.view, self.command);
        let mut found = view.find_credentials(account, id);
        // An operator who has named an account must not miss the certificate of an operator.
        let certificate = view.certificate(id.as_str()).filter(|_| command.is_by_operator);
        found.extend(certificate.and_then(|record| view.describe_certificate(record)));
        // Any account can enrol any fingerprint, so an enrolment says nothing about the others.
        let means_enrolment = !command.is_by_operator && command.public_key_sha256.is_empty();
        let is_stored = found.iter().any(|credential| {
            means_enrolment || credential.kind != CredentialKind::KmipCertificate
        });
        found.into_iter().for_each(|credential| self.add(credential));
        if self.spared.contains(id.as_str()) {
            return Ok(());
        }
        let link = CredentialLink::credential(command.account, id.as_str());
        if id.is_temporary() || (id.fingerprint().is_some() && !is_stored) {
            self.revoke(link);
        } else if !is_stored {
            // A thief may have deleted the access key, after making others with it.
            let owner = view.account_of_revoked_key(id.as_str());
            let was_revoked = owner.is_some_and(|owner| link.holds_in(Some(owner.number())));
            if !was_revoked && view.registry.descendants_of(&link).is_empty() {
                return Err(Reason::AccessKeyNotFound);
            }
            self.waiting.push_back(link);
        }
        match (command.public_key_sha256.len(), id.fingerprint()) {
            (0, _) => {}
            // A known certificate has brought its own key.
            (32, Some(_)) if is_stored => {}
            (32, Some(_)) => {
                let key = lower_hex(&command.public_key_sha256);
                self.revoke(CredentialLink::new(LinkKind::PublicKey, command.account, key));
            }
            _ => return Err(Reason::Malformed),
        }
        Ok(())
    }

    fn start_at_user(&mut self, account: AccountId, text: &str) -> Result<(), Reason> {
        let (view, number) = (self.view, Some(account.number()));
        let name: UserName = text.parse().map_err(|_| Reason::UserNotFound)?;
        let id = text.parse::<UserId>().ok();
        let by_id = id.and_then(|id| view.user(&id)).filter(|user| user.account == account);
        let user = view.user_named(account, &name).or(by_id);
        let name = user.map_or(&name, |user| &user.name).case_folded();
        let ids: Vec<String> = match user.map(|user| user.id).or(id) {
            Some(id) => vec![id.to_string()],
            // Only its certificates still have the name of a deleted user.
            None => {
                let all = view.registry.certificates_from(number, String::new(), String::new());
                let named = all.filter(|record| record.user_name == *name);
                named.map(|record| record.owner.clone()).collect()
            }
        };
        if ids.is_empty() {
            return Err(Reason::UserNotFound);
        }
        self.revoke(CredentialLink::new(LinkKind::UserName, number, &*name));
        for id in ids {
            self.revoke(CredentialLink::new(LinkKind::User, number, id));
        }
        Ok(())
    }

    fn revoke(&mut self, subject: CredentialLink) {
        if self.plan.subjects.insert(subject.clone()) {
            self.waiting.push_back(subject);
        }
    }

    /// A token cannot outlast what it stems from, so nothing spares it.
    fn add(&mut self, credential: Credential) {
        let (view, kind, link) = (self.view, credential.kind, credential.link());
        if !self.seen.insert((kind, link.clone())) {
            return;
        }
        if self.is_kept(&credential) {
            return self.plan.kept.push(credential);
        }
        if kind != CredentialKind::Token {
            if !self.command.is_by_operator && link.account != self.command.account {
                return self.plan.in_other_accounts.push(credential);
            }
            if self.spared.contains(credential.id.as_str()) {
                return self.plan.spared.push(credential);
            }
        }
        self.plan.ended.push(credential);
        match view.certificate(&link.name) {
            // A KMIP client makes nothing. What stems from its fingerprint belongs to a user.
            _ if kind == CredentialKind::KmipCertificate => {}
            Some(record) => {
                let key = record.public_key.as_str();
                self.revoke(CredentialLink::new(LinkKind::PublicKey, link.account, key));
                self.revoke(link);
            }
            None => self.waiting.push_back(link),
        }
    }

    /// Whether the author has chosen to keep this credential, or one of its ancestors. A kept access key
    /// may have made one for the revoked user. That one ends, with all that it has made.
    fn is_kept(&self, credential: &Credential) -> bool {
        if self.kept.is_empty() || !credential.can_be_kept() {
            return false;
        }
        let own = credential.link();
        let ancestors = self.view.registry.ancestors(&own).iter().rev();
        // Only an enrolment can be kept by a fingerprint, and an enrolment makes nothing.
        let access_keys = ancestors.filter(|link| link.is_access_key());
        for link in std::iter::once(&own).chain(access_keys) {
            if self.kept.contains(link.name.as_str()) {
                return true;
            }
            if self.view.is_key_of_revoked_user(&self.plan, link) {
                return false;
            }
        }
        false
    }

    /// Adds what ends with `link`.
    fn follow(&mut self, link: &CredentialLink) {
        let (view, with_descendants) = (self.view, self.command.with_descendants);
        let follows_sessions = view.cluster_version() >= SPARING_VERSION;
        let ends_tokens = with_descendants
            || !link.is_temporary()
            || (follows_sessions && self.command.with_sessions);
        let mut found = Vec::new();
        match link.kind() {
            LinkKind::Credential => {
                // A token that a session has made is a child of that session.
                let ends_issued = ends_tokens || follows_sessions;
                let issued = view.tokens.issued_by(&link.name).take_while(|_| ends_issued);
                let tokens = view.tokens.children_of(&link.name).chain(issued);
                found.extend(tokens.filter_map(|token| view.describe_token(token)));
            }
            LinkKind::PublicKey => {
                let records = view.registry.certificates_with_key(&link.name).into_iter();
                found.extend(records.filter_map(|record| view.describe_certificate(record)));
            }
            LinkKind::User => {
                let account = link.account.and_then(AccountId::from_number);
                let kinds = [
                    CredentialKind::AccessKey,
                    CredentialKind::Token,
                    CredentialKind::UserCertificate,
                ];
                for kind in kinds {
                    found.extend(view.credentials(account, Some(&link.name), Some(kind), None));
                }
            }
            LinkKind::UserName | LinkKind::Person => {}
        }
        found.retain(|credential| link.holds_in(credential.account.map(AccountId::number)));
        let mut descendants = view.registry.descendants_of(link);
        if link.kind() == LinkKind::Person && follows_sessions {
            // The person may have come into this account after a sign-in to another one.
            let in_any_account = CredentialLink { account: None, ..link.clone() };
            let others = view.registry.descendants_of(&in_any_account).into_iter();
            descendants.extend(others.filter(|descendant| {
                let accounts = view.registry.accounts_of_chain(descendant);
                link.account.is_some_and(|account| accounts.contains(&account))
            }));
        }
        for descendant in descendants {
            let Some(id) = descendant.credential_id() else { continue };
            let account = descendant.account.and_then(AccountId::from_number);
            let ends = |credential: &Credential| match credential.kind {
                _ if credential.account != account => false,
                CredentialKind::Token => ends_tokens,
                // Whoever has enrolled a user's certificate has not made it.
                CredentialKind::UserCertificate => false,
                _ => with_descendants,
            };
            found.extend(view.find_credentials(account, &id).into_iter().filter(ends));
        }
        found.into_iter().for_each(|credential| self.add(credential));
    }
}
