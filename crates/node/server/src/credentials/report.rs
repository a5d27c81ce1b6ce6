//! Says what a revocation has found, and what it ends. It names only what the caller may see.

use keystead_api::Error;
use keystead_audit::Parameters;
use keystead_auth::administrators::Ending;
use keystead_auth::sessions::is_temporary_key_of;
use keystead_review_api::credentials as api;
use keystead_state_machine::{Credential, PEOPLE_VERSION};
use keystead_types::{AccountId, CredentialId, CredentialKind, OidcProviderArn, UserId, UserName};

use super::people::{SelectedPerson, person_parameters};
use super::planned::{Planned, Selected};
use super::request::CredentialTarget;
use super::{Call, not_found};

/// So many credentials are named in each list of an answer, and in its audit record.
const MAX_SHOWN: usize = 1000;
const MAX_RECORDED: usize = 100;

impl Call<'_> {
    pub(super) fn report(&self, planned: &Planned<'_>) -> Result<api::Revocation, Error> {
        let mut output = self.describe_plan(planned);
        let is_found = match &planned.target {
            Selected::Credential(target) => self.find_credential(target, planned, &mut output)?,
            Selected::User(name) => self.find_user(name, planned, &mut output),
            Selected::Person(person) => self.find_person(person, planned, &mut output)?,
        };
        let cannot_know_people =
            output.person.is_some() && self.view.cluster_version() < PEOPLE_VERSION;
        output.is_target_found = (is_found || !cannot_know_people).then_some(is_found);
        output.still_works = self.remaining_access(planned, is_found);
        let checked = output.still_works.iter().filter(|entry| entry.is_checked);
        output.notes.extend(checked.map(|entry| entry.what.clone()));
        output.leaves_no_administrator = self.leaves_no_administrator(planned);
        Ok(output)
    }

    /// Reports a revocation that stores nothing, because its target is `missing`.
    pub(super) fn report_skipped(&self, planned: &Planned<'_>, missing: String) -> api::Revocation {
        let still_works = match &planned.target {
            Selected::Person(person) => self.person_in_other_accounts(person, planned),
            Selected::Credential(_) | Selected::User(_) => Vec::new(),
        };
        api::Revocation {
            notes: vec![missing],
            is_target_found: Some(false),
            is_skipped: true,
            still_works,
            ..Default::default()
        }
    }

    fn leaves_no_administrator(&self, planned: &Planned<'_>) -> bool {
        let person = match &planned.target {
            Selected::Person(person) => Some(person.link()),
            Selected::Credential(_) | Selected::User(_) => None,
        };
        let ending = Ending {
            view: self.view,
            region: self.region.name(),
            credentials: &planned.plan.ended,
            persons: person.as_slice(),
        };
        let is_visible = |account| self.rights.is_none() || Some(account) == self.account;
        ending.accounts_without_administrator().into_iter().any(is_visible)
    }

    fn describe_plan(&self, planned: &Planned<'_>) -> api::Revocation {
        let Planned { plan, reasons, target, .. } = planned;
        let ended = self.shown(&plan.ended);
        let kept = self.shown(&plan.kept);
        let not_ended = plan.spared.iter().take(MAX_SHOWN).map(|credential| api::NotEnded {
            credential: self.describe(credential),
            reason: reasons.get(credential.id.as_str()).cloned().unwrap_or_default(),
        });
        let target_id = match target {
            Selected::Credential(credential) => Some(credential.id.as_str()),
            Selected::User(_) | Selected::Person(_) => None,
        };
        let spared = kept.iter().map(|credential| api::Spared {
            credential: self.describe(credential),
            is_secret_seen: self.view.has_target_seen(plan, target_id, credential),
        });
        let mut output = api::Revocation {
            ended: ended.iter().map(|credential| self.describe(credential)).collect(),
            not_ended: not_ended.collect(),
            not_ended_count: plan.spared.len() + plan.in_other_accounts.len(),
            spared: spared.collect(),
            account: self.account.map(|account| account.to_string()),
            ..Default::default()
        };
        let counts = [
            ("Further credentials that are revoked", plan.ended.len() - ended.len()),
            ("Further credentials that are spared", plan.kept.len() - kept.len()),
            (
                "Credentials in other accounts, which an operator can revoke",
                plan.in_other_accounts.len(),
            ),
        ];
        let counts = counts.into_iter().filter(|(_, count)| *count > 0);
        output.notes.extend(counts.map(|(title, count)| format!("{title}: {count}.")));
        if plan.ended.iter().any(|credential| self.own_id.as_ref() == Some(&credential.id)) {
            output.notes.push("This revokes the credential that you are using.".into());
        }
        // A gap in the past hides at most a last use. One with an open end may hide a sign-in.
        let gaps = planned.evidence.gaps.after(self.view.clock()).descriptions();
        output
            .notes
            .extend(gaps.iter().map(|gap| format!("Uses and sign-ins may be missing: {gap}.")));
        output
    }

    fn shown<'c>(&self, credentials: &'c [Credential]) -> Vec<&'c Credential> {
        let mut shown = Vec::from_iter(credentials.iter().filter(|one| self.can_see(one)));
        // A thief must not be able to hide an access key behind many tokens.
        shown.sort_by_key(|credential| {
            (credential.kind == CredentialKind::Token, credential.created)
        });
        shown.truncate(MAX_SHOWN);
        shown
    }

    /// Returns whether the credential was found. Adds one that is not stored, and so is in no plan.
    fn find_credential(
        &self,
        target: &CredentialTarget,
        planned: &Planned<'_>,
        output: &mut api::Revocation,
    ) -> Result<bool, Error> {
        let id = &target.id;
        if planned.plan.ended.iter().any(|credential| credential.id == *id) {
            return Ok(true);
        }
        let mut row = api::Credential { id: id.to_string(), ..Default::default() };
        let mut is_listed = true;
        let is_found = if id.is_temporary() {
            let account = self.account_of_session(id).ok_or_else(|| {
                not_found(format!("{id} is misspelt, or it is a session of another account."))
            })?;
            row.kind = Some(CredentialKind::Session.to_string());
            row.account = Some(account.to_string());
            let records = &planned.evidence.session;
            let is_found = records.starter.is_some() || self.own_id.as_ref() == Some(id);
            is_listed = is_found || !records.is_complete;
            output.notes.extend((!is_found).then(|| self.note_on_missing_session(id, is_listed)));
            is_found
        } else if id.fingerprint().is_some() {
            row.account = self.account.map(|account| account.to_string());
            let doubt = self.doubt_about_certificate(target, planned);
            is_listed = doubt.is_none();
            output.notes.extend(doubt);
            is_listed
        } else {
            true
        };
        if is_found && (id.is_access_key() || self.view.is_credential_revoked(self.account, id)) {
            output.notes.push(format!("{id} is already revoked or deleted."));
        } else if is_listed {
            output.ended.insert(0, row);
        }
        Ok(is_found)
    }

    fn note_on_missing_session(&self, id: &CredentialId, may_be_here: bool) -> String {
        let region = self.region.name();
        if may_be_here {
            format!(
                "Region {region} refuses {id} from now on. Its audit trail could not confirm that the \
                 session is of this Region, and a session of another Region still works."
            )
        } else {
            format!(
                "Region {region} has started no session {id} in the last 36 hours. The session has \
                 expired, or it still works in another Region."
            )
        }
    }

    /// Returns a sentence if the revocation may miss a certificate that the state does not have.
    fn doubt_about_certificate(
        &self,
        target: &CredentialTarget,
        planned: &Planned<'_>,
    ) -> Option<String> {
        let Some(given) = &target.certificate else {
            return planned.plan.ended.is_empty().then(|| {
                "No certificate with this fingerprint is known, so check its spelling. Only the \
                 certificate or the public key with this hash is refused from now on; \
                 `--certificate FILE` revokes every certificate with the same key."
                    .to_owned()
            });
        };
        let (own, named) = self.account.zip(given.account).filter(|(own, named)| own != named)?;
        Some(format!(
            "The certificate is for account {named}, where it still works. This revocation holds \
             only in account {own}."
        ))
    }

    /// An id has a checksum of its session's account.
    fn account_of_session(&self, id: &CredentialId) -> Option<AccountId> {
        let mut accounts = self.view.accounts().map(|account| account.id);
        accounts.find(|account| {
            self.account.is_none_or(|named| named == *account)
                && is_temporary_key_of(id.as_str(), *account)
        })
    }

    /// Returns the account of a target that is a session.
    pub(super) fn account_of_target(&self, planned: &Planned<'_>) -> Option<AccountId> {
        let Selected::Credential(target) = &planned.target else { return None };
        self.account_of_session(&target.id)
    }

    fn find_user(
        &self,
        name: &UserName,
        planned: &Planned<'_>,
        output: &mut api::Revocation,
    ) -> bool {
        let is_id_of_no_user = name.as_str().parse::<UserId>().is_ok_and(|id| {
            self.view.user(&id).is_none_or(|user| Some(user.account) != self.account)
        });
        let user = self.account.and_then(|account| self.view.user_named(account, name));
        let user_id = user.map_or(name.to_string(), |user| user.id.to_string());
        let keeps_own_key = planned.plan.kept.iter().any(|credential| credential.owner == user_id);
        output.notes.push(String::from(if is_id_of_no_user {
            "No user has this id now, so check its spelling. Certificates that the cluster has not \
             seen would work for a new user of the former name."
        } else if keeps_own_key {
            "The user's tokens and sessions are revoked, and so are all certificates for this name \
             that have begun by now. A spared access key keeps only its non-expiring token, which \
             works as long as that key, and the sessions of the roles that it has assumed."
        } else {
            "All sessions of the user are revoked, and so are all certificates for this name that \
             have begun by now."
        }));
        !is_id_of_no_user || has_descendants(output)
    }

    fn find_person(
        &self,
        person: &SelectedPerson,
        planned: &Planned<'_>,
        output: &mut api::Revocation,
    ) -> Result<bool, Error> {
        let provider = OidcProviderArn { account: person.account, issuer: person.issuer.clone() };
        let is_known = self.view.people().get(&person.link()).is_some();
        let is_found = is_known || has_descendants(output) || !planned.plan.ended.is_empty();
        if !is_found && self.view.oidc_provider_by_arn(&provider).is_none() {
            return Err(not_found(format!("There is no identity provider {provider}.")));
        }
        output.person = self.describe_person(&person.link());
        output.was_revoked = Some(self.view.is_person_link_revoked(&person.link()));
        let subject = &person.subject;
        output.notes.push(if is_found {
            format!(
                "All sessions of {} in account {} are revoked, and no new one begins until \
                 `keystead credentials readmit`.",
                output.person.clone().unwrap_or_default(),
                person.account
            )
        } else if self.view.cluster_version() < PEOPLE_VERSION {
            format!(
                "The subject {subject:?} of {provider} is refused until `keystead credentials \
                 readmit`. Before cluster version {PEOPLE_VERSION}, the cluster cannot tell whether \
                 anybody has this subject."
            )
        } else {
            format!(
                "The subject {subject:?} of {provider} matches no known person, and the cluster \
                 knows only the sign-ins since cluster version {PEOPLE_VERSION}. Anyone who has \
                 this subject is refused until `keystead credentials readmit`."
            )
        });
        Ok(is_found)
    }
}

fn has_descendants(output: &api::Revocation) -> bool {
    !output.ended.is_empty() || !output.spared.is_empty() || output.not_ended_count > 0
}

/// Returns the `responseElements` of the audit record.
pub(super) fn recorded(output: &api::Revocation) -> Parameters {
    let ended = Vec::from_iter(output.ended.iter().map(|credential| credential.id.clone()));
    let not_ended = Vec::from_iter(output.not_ended.iter().map(|row| row.credential.id.clone()));
    let spared = Vec::from_iter(output.spared.iter().map(|row| row.credential.id.clone()));
    let first = |ids: &[String]| Vec::from(&ids[..ids.len().min(MAX_RECORDED)]);
    let longest = ended.len().max(not_ended.len()).max(spared.len());
    let mut elements = output.person.as_ref().map_or_else(Parameters::new, person_parameters);
    if !spared.is_empty() {
        elements = elements.text_list("spared", &first(&spared));
    }
    elements
        .text_list("ended", &first(&ended))
        .text_list("notEnded", &first(&not_ended))
        .flag("isTargetFound", output.is_target_found.filter(|is_found| !is_found))
        .flag("isSkipped", output.is_skipped.then_some(true))
        .flag("wasRevoked", output.was_revoked)
        .flag("isTruncated", Some(longest > MAX_RECORDED))
}
