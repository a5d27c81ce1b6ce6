//! Says what still works after a revocation, and what the node could not check.
//!
//! An entry has a command only if that command ends more of the same target, or investigates it.

use keystead_policy::action;
use keystead_review_api::credentials::StillWorks;
use keystead_state_machine::proto::{self, CredentialLink, PersonRecord};
use keystead_state_machine::{Credential, CredentialStatus};
use keystead_types::shell::quote;
use keystead_types::{AccountId, CredentialKind, UserId, lower_hex};

use super::Call;
use super::people::SelectedPerson;
use super::planned::{Planned, Selected};
use super::request::CredentialTarget;

/// An entry names at most so many credentials or people.
const MAX_NAMED: usize = 10;
const REVOKE: &str = "keystead credentials revoke";

/// Describes access that the target itself keeps.
fn of_target(what: String, command: Option<String>) -> StillWorks {
    StillWorks { is_of_target: true, command, ..checked(what) }
}

fn checked(what: String) -> StillWorks {
    StillWorks { what, is_checked: true, ..StillWorks::default() }
}

fn unchecked(what: impl Into<String>, command: Option<String>) -> StillWorks {
    StillWorks { what: what.into(), command, ..StillWorks::default() }
}

/// Writes an option for a shell, if a shell can pass its value.
fn option(name: &str, value: &str) -> Option<String> {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    Some(format!("--{name}{separator}{}", quote(value)?))
}

fn person_options(issuer_url: &str, subject: &str) -> Option<String> {
    Some(format!("{} {}", option("issuer", issuer_url)?, option("subject", subject)?))
}

/// A further command must not end what this one spares, although it may not know those ids.
fn spare_options(planned: &Planned<'_>) -> String {
    let ids = &planned.command.kept;
    let if_exists = if ids.is_empty() { "" } else { " --if-exists" };
    ids.iter().map(|id| format!(" --spare {id}")).chain([if_exists.to_owned()]).collect()
}

fn first_names(names: impl Iterator<Item = String>) -> String {
    let mut names = Vec::from_iter(names.take(MAX_NAMED + 1));
    if names.len() > MAX_NAMED {
        names[MAX_NAMED] = "and more".to_owned();
    }
    names.join(", ")
}

impl Call<'_> {
    pub(super) fn remaining_access(
        &self,
        planned: &Planned<'_>,
        is_found: bool,
    ) -> Vec<StillWorks> {
        let mut entries = Vec::new();
        match &planned.target {
            Selected::Credential(target) => {
                entries.extend(self.descendants_that_stay(target, planned));
                entries.extend(self.holder_of_credential(target, planned));
                entries.extend(self.certificate_in_other_accounts(target));
            }
            Selected::User(name) if is_found => entries.push(checked(format!(
                "The policies of user {name} stay, so a new access key or certificate would work. \
                     `keystead user delete` removes the user."
            ))),
            Selected::User(_) => {}
            Selected::Person(person) => {
                entries.extend(self.people_named_like_subject(person, planned, is_found));
                entries.extend(self.namesakes(person));
                entries.extend(self.person_in_other_accounts(person, planned));
            }
        }
        let ended = &planned.plan.ended;
        if ended.iter().any(|credential| credential.kind == CredentialKind::KmipCertificate) {
            entries.push(unchecked(
                "Other enrolments for KMIP stay, even with the same key. If an enrolled certificate \
                 also names a user, let an operator revoke its file.",
                None,
            ));
        }
        if ended.iter().any(|credential| credential.account.is_none()) {
            entries.push(unchecked(
                "Join tokens, node certificates and shares that the operator has obtained stay valid. \
                 So do certificates of this name with another key, until `keystead operator exclude`.",
                None,
            ));
        }
        if is_found && planned.command.kept.is_empty() {
            entries.push(unchecked(
                "Access that it has given to others by a policy, a grant or a role's trust stays. \
                 So does a credential whose creator is unknown.",
                self.trace_command(planned),
            ));
        }
        if is_found && !planned.command.kept.is_empty() {
            // The target has honest changes too, and only a person knows when the others began.
            entries.push(unchecked(
                "Access that it has given to others by a policy, a grant or a role's trust stays. After \
                 a leak, run `keystead audit trace` with --since, and with the same --spare.",
                None,
            ));
        }
        entries.extend(self.other_regions(planned, is_found));
        entries
    }

    /// Only an operator names an account.
    fn account_option(&self, account: Option<AccountId>) -> String {
        let named = account.filter(|_| self.rights.is_none());
        named.map(|account| format!(" --account {account}")).unwrap_or_default()
    }

    fn descendants_that_stay(
        &self,
        target: &CredentialTarget,
        planned: &Planned<'_>,
    ) -> Vec<StillWorks> {
        if target.with_descendants {
            return Vec::new();
        }
        let id = &target.id;
        let options = spare_options(planned) + &self.account_option(self.account);
        let command = format!("{REVOKE} {id} --with-descendants{options}");
        let whole = proto::RevokeCredentials {
            with_descendants: true,
            spared: Vec::new(),
            ..planned.command.clone()
        };
        let count =
            self.plan(&whole).map_or(0, |all| all.ended.len() + all.in_other_accounts.len());
        let left = count.saturating_sub(planned.plan.ended.len());
        let mut entries = Vec::new();
        if left > 0 {
            let what = format!("Stored credentials that it has created, and that stay: {left}.");
            entries.push(of_target(what, Some(command.clone())));
        }
        let records = &planned.evidence.session;
        // The sessions of an access key or a certificate end with it.
        if !id.is_temporary() || target.with_sessions {
            return entries;
        }
        if !records.chained.is_empty() {
            let ids = match self.is_allowed(action!("cloudtrail:LookupEvents")) {
                true => format!(", such as {}", records.chained.join(", ")),
                false => String::new(),
            };
            let what = format!("The sessions that it has started work until they expire{ids}.");
            entries.push(of_target(what, Some(command)));
        } else if !records.is_complete {
            let what = "If it has started further sessions, those work until they expire.";
            entries.push(unchecked(what, Some(command)));
        }
        entries
    }

    /// Names how the holder of the credential still has the access that its policies give.
    fn holder_of_credential(
        &self,
        target: &CredentialTarget,
        planned: &Planned<'_>,
    ) -> Option<StillWorks> {
        if let Some(starter) = &planned.evidence.session.starter {
            let may_see = self.is_allowed(action!("cloudtrail:LookupEvents"));
            let starter = if may_see { format!(" ({starter})") } else { String::new() };
            let what = format!(
                "The caller who started the session{starter} can start another, as long as the \
                 policies allow it."
            );
            return Some(unchecked(what, None));
        }
        let ended = &planned.plan.ended;
        let own = ended.iter().find(|credential| credential.id == target.id)?;
        let user = self.view.user(&own.owner.parse::<UserId>().ok()?)?;
        if !self.is_allowed(action!("keystead:ListPrincipals")) {
            return Some(unchecked("Other credentials of the same user keep its access.", None));
        }
        let stays = |credential: &Credential| {
            credential.status == CredentialStatus::Active
                && ended.iter().all(|other| other.id != credential.id)
        };
        let kinds = [CredentialKind::AccessKey, CredentialKind::UserCertificate].into_iter();
        let others = kinds.flat_map(|kind| {
            self.view.credentials(own.account, Some(&own.owner), Some(kind), None)
        });
        let ids = first_names(others.filter(stays).map(|credential| credential.id.to_string()));
        let what =
            format!("User {} keeps the access that its policies give, with {ids}.", user.name);
        (!ids.is_empty()).then(|| checked(what))
    }

    fn certificate_in_other_accounts(&self, target: &CredentialTarget) -> Option<StillWorks> {
        let account = self.account.filter(|_| target.id.fingerprint().is_some())?;
        let what = format!(
            "This revocation of the certificate applies only for account {account}. An operator \
             who names no account revokes it in all accounts."
        );
        Some(unchecked(what, None))
    }

    /// Somebody has given the name that a page shows in the place of the subject.
    fn people_named_like_subject(
        &self,
        person: &SelectedPerson,
        planned: &Planned<'_>,
        is_found: bool,
    ) -> Vec<StillWorks> {
        let named = self.unrevoked_people_named(&person.subject, person);
        // A command must not end a bystander whose name happens to be somebody's subject.
        let is_meant = !is_found && named.len() == 1;
        let entries = named.iter().map(|record| {
            let other = record.to_person();
            let rest = spare_options(planned) + &self.account_option(Some(person.account));
            let options = person_options(&other.issuer, &other.subject).filter(|_| is_meant);
            let what = format!(
                "{} is the name of the person {other}, who is not revoked. To revoke that person, \
                 give --person, or the subject in these brackets.",
                person.subject
            );
            let command = options.map(|options| format!("{REVOKE} {options}{rest}"));
            StillWorks { command, ..checked(what) }
        });
        entries.collect()
    }

    /// One person may sign in at two providers, or may have got a new subject.
    fn namesakes(&self, person: &SelectedPerson) -> Option<StillWorks> {
        let name = &self.view.people().get(&person.link())?.name;
        let others = self.unrevoked_people_named(name, person);
        let others = first_names(others.iter().map(|record| record.to_person().to_string()));
        let what = format!("Others with the same name are not revoked: {others}.");
        (!others.is_empty()).then(|| checked(what))
    }

    fn unrevoked_people_named(&self, name: &str, target: &SelectedPerson) -> Vec<&PersonRecord> {
        let is_other = |record: &&PersonRecord| {
            record.link() != target.link() && !self.view.is_person_link_revoked(&record.link())
        };
        let named = self.view.people().named(Some(target.account), name);
        named.filter(is_other).take(MAX_NAMED + 1).collect()
    }

    pub(super) fn person_in_other_accounts(
        &self,
        person: &SelectedPerson,
        planned: &Planned<'_>,
    ) -> Vec<StillWorks> {
        if self.rights.is_some() {
            let what = "Another account that trusts this provider still lets the person in. The same \
                        command shows such accounts to an operator.";
            return vec![unchecked(what, None)];
        }
        let SelectedPerson { issuer, subject, .. } = person;
        let accounts = self.view.accounts().map(|account| account.id);
        let others = accounts.filter(|account| {
            *account != person.account
                && self.view.oidc_provider_by_issuer(*account, issuer).is_some()
                && !self.view.is_person_revoked(*account, issuer, subject)
        });
        let entries = others.map(|account| {
            let link = CredentialLink::person(account.number(), issuer.as_str(), subject);
            let command = person_options(&issuer.url(), subject).map(|options| {
                format!("{REVOKE} {options}{} --account {account}", spare_options(planned))
            });
            if self.view.people().get(&link).is_some() {
                let what = format!(
                    "The person has signed in to account {account}, and is not revoked there."
                );
                return of_target(what, command);
            }
            let what = format!(
                "Account {account} trusts this provider too, and has not revoked the subject."
            );
            // Without a known person, there is no reason to repeat a subject that may be misspelt.
            let is_known =
                self.view.people().get(&person.link()).is_some() || !planned.plan.ended.is_empty();
            if is_known { of_target(what, command) } else { unchecked(what, command) }
        });
        entries.collect()
    }

    fn trace_command(&self, planned: &Planned<'_>) -> Option<String> {
        let words = match &planned.target {
            Selected::Credential(target) => target.id.to_string(),
            Selected::User(name) => {
                let user = self.view.user_named(self.account?, name);
                option("principal", &user.map_or(name.to_string(), |user| user.id.to_string()))?
            }
            Selected::Person(person) => {
                option("person", &self.view.people().describe(&person.link())?.id())?
            }
        };
        Some(format!("keystead audit trace {words}"))
    }

    /// Each Region has its own credentials and revocations, and this node cannot see them.
    fn other_regions(&self, planned: &Planned<'_>, is_found: bool) -> Vec<StillWorks> {
        let targets = self.targets_in_other_regions(planned, is_found);
        let account = self.account_option(self.account);
        let mut entries = Vec::new();
        for peer in self.view.region_peers() {
            entries.extend(targets.iter().map(|words| StillWorks {
                what: format!("Region {} has its own credentials and revocations.", peer.region),
                is_checked: false,
                command: Some(format!("{REVOKE} {words}{account}")),
                is_of_target: false,
                region: Some(peer.region.to_string()),
            }));
        }
        if entries.is_empty() && !targets.is_empty() {
            let what =
                format!("Other Regions than {} have their own revocations.", self.region.name());
            entries.push(unchecked(what, None));
        }
        entries
    }

    /// Returns the arguments of the revocations that would end the target in another Region.
    fn targets_in_other_regions(&self, planned: &Planned<'_>, is_found: bool) -> Vec<String> {
        let spare = spare_options(planned);
        let if_exists = if spare.is_empty() { " --if-exists" } else { &spare };
        let target = match &planned.target {
            Selected::User(name) => {
                return Vec::from_iter(option("user", name.as_str()).map(|user| user + if_exists));
            }
            Selected::Person(person) => {
                let options = person_options(&person.issuer.url(), &person.subject);
                return Vec::from_iter(options.map(|options| options + if_exists));
            }
            Selected::Credential(target) => target,
        };
        let id = &target.id;
        let descendants = if target.with_descendants { " --with-descendants" } else { "" };
        // A session works only in the Region that has started it.
        if id.is_temporary() && is_found {
            return Vec::new();
        }
        if id.is_access_key() {
            return vec![format!("{id}{descendants}{if_exists}")];
        }
        // That Region may not know the certificate, and so would miss others with the same key.
        let known = self.view.certificate(id.as_str());
        let known = known
            .filter(|record| self.rights.is_none() || record.account == planned.command.account);
        let given = target.certificate.as_ref().map(|given| lower_hex(&given.public_key_sha256));
        let public_key = given.or(known.map(|record| record.public_key.clone()));
        let ids = std::iter::once(id.to_string()).chain(public_key);
        ids.map(|id| format!("{id}{descendants}{spare}")).collect()
    }
}
