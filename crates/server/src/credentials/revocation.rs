//! PreviewRevocation, RevokeCredentials and ReadmitPerson.
//!
//! The command names only the target, and what the caller may not end. `apply` finds the
//! descendants again, so one that is made after the plan ends too.

use std::collections::BTreeMap;

use keystead_access::sessions::is_temporary_key_of;
use keystead_api::{Error, ErrorCode};
use keystead_audit::Parameters;
use keystead_policy::action;
use keystead_review_api::credentials as api;
use keystead_state::proto::command::Operation;
use keystead_state::proto::{self, Reason, revoke_credentials};
use keystead_state::{CREDENTIALS_VERSION, Credential, RevocationPlan};
use keystead_types::{CredentialId, CredentialKind, OidcProviderArn, UserId};

use super::request::{Person, Target};
use super::rights::{ONLY_OPERATORS, REVOKE};
use super::{Answer, Call, denied, invalid, not_found};

/// So many credentials are named in each list of an answer, and in its audit record.
const MAX_SHOWN: usize = 1000;
const MAX_RECORDED: usize = 100;

impl Call<'_> {
    pub(super) fn revoke(&mut self, target: &Target) -> Result<Answer, Error> {
        let mut command = self.authorised_command(target)?;
        self.check_version()?;
        // A key that still works in another account must not pass for one that has ended.
        if let Target::Credential { id, if_exists: true, .. } = target
            && self.view.access_key_by_text(id.as_str()).is_none()
            && matches!(self.view.plan_revocation(&command), Err(Reason::AccessKeyNotFound))
        {
            let notes = vec![format!("This Region has no access key {id}.")];
            return Answer::new(&api::Revocation { notes, ..Default::default() });
        }
        let mut plan = self.plan(&command)?;
        let reasons = BTreeMap::from_iter(plan.ended.iter().filter_map(|credential| {
            Some((credential.id.to_string(), self.reason_to_spare(credential)?))
        }));
        // A certificate ends with its key, and anybody can write that key into another file.
        let unsparable = plan.ended.iter().find_map(|credential| match credential.kind {
            CredentialKind::UserCertificate => self.reason_to_spare(credential),
            _ => None,
        });
        if let Some(reason) = unsparable {
            return Err(denied(format!("Another certificate has the same key. {reason}")));
        }
        if !reasons.is_empty() {
            command.spared = reasons.keys().cloned().collect();
            plan = self.plan(&command)?;
        }
        let mut output = self.describe_plan(&plan, &reasons);
        match target {
            Target::Credential { id, .. } => self.describe_target(id, &command, &mut output)?,
            Target::User(name) if self.is_id_of_no_user(name.as_str()) => output.notes.push(
                "No user has this id now, so check its spelling. Certificates that the cluster has \
                 not seen would work for a new user of the former name."
                    .into(),
            ),
            Target::User(_) => output.notes.push(
                "All sessions of the user end, and all certificates for this name that have begun by \
                 now. The user and the user's permissions stay."
                    .into(),
            ),
            Target::Person(person) => self.describe_person(person, &mut output)?,
        }
        if command.with_descendants {
            output.notes.push(
                "Sessions that came from these end too. Grants, policies, users, other Regions and \
                 credentials whose maker is unknown stay: see `keystead audit trace`."
                    .into(),
            );
        } else {
            self.describe_descendants(&command, &plan, &mut output);
        }
        Ok(Answer {
            change: Some(Operation::RevokeCredentials(command)),
            recorded: Some(recorded(&output)),
            account: self.account.or_else(|| output.ended.first()?.account.as_ref()?.parse().ok()),
            ..Answer::new(&output)?
        })
    }

    pub(super) fn readmit(&mut self, person: &Person) -> Result<Answer, Error> {
        self.require(action!("keystead:ReadmitPerson"))?;
        let account = self.named_or_only_account()?;
        if !self.view.is_person_revoked(account, &person.issuer, &person.subject) {
            return Err(not_found(
                "This person is not revoked. `keystead credentials list` names those who are.",
            ));
        }
        let command =
            proto::ReadmitPerson { account: account.number(), person: Some(person.to_proto()) };
        Ok(Answer {
            change: Some(Operation::ReadmitPerson(command)),
            account: Some(account),
            ..Answer::new(&api::Readmission {})?
        })
    }

    fn check_version(&self) -> Result<(), Error> {
        if self.view.cluster_version() >= CREDENTIALS_VERSION {
            return Ok(());
        }
        let text = format!(
            "This needs cluster version {CREDENTIALS_VERSION}. Until all members are upgraded, use \
             `keystead access-key deactivate`, `account revoke-sessions`, `kmip remove` or \
             `operator exclude`."
        );
        Err(Error::new(ErrorCode::UnsupportedOperationException, text))
    }

    fn authorised_command(&mut self, target: &Target) -> Result<proto::RevokeCredentials, Error> {
        let is_by_operator = self.rights.is_none();
        let mut command = proto::RevokeCredentials {
            is_by_operator,
            with_descendants: true,
            ..Default::default()
        };
        if !matches!(target, Target::Credential { .. }) {
            self.require(REVOKE)?;
            self.account = Some(self.named_or_only_account()?);
        }
        command.account = self.account.map(|account| account.number());
        command.target = Some(match target {
            Target::User(name) => revoke_credentials::Target::User(name.to_string()),
            Target::Person(person) => revoke_credentials::Target::Person(person.to_proto()),
            Target::Credential {
                id, with_descendants, with_sessions, public_key_sha256, ..
            } => {
                let stored = self.view.find_credentials(self.account, id);
                self.require_to_end(id, &stored)?;
                let certificate = self.view.certificate(id.as_str());
                let is_of_operator = certificate.is_some_and(|record| record.account.is_none());
                if is_of_operator && !is_by_operator && stored.is_empty() {
                    return Err(denied(ONLY_OPERATORS));
                }
                // The right to end an enrolment must not end the certificates of users.
                if self.is_allowed(REVOKE) {
                    command.public_key_sha256.clone_from(public_key_sha256);
                    // A salvage lists a revoked public key by its hash, which looks like a fingerprint.
                    if public_key_sha256.is_empty() && (is_by_operator || stored.is_empty()) {
                        command.public_key_sha256 =
                            id.fingerprint().map(Vec::from).unwrap_or_default();
                    }
                }
                (command.with_descendants, command.with_sessions) =
                    (*with_descendants, *with_sessions);
                revoke_credentials::Target::CredentialId(id.to_string())
            }
        });
        Ok(command)
    }

    fn plan(&self, command: &proto::RevokeCredentials) -> Result<RevocationPlan, Error> {
        self.view.plan_revocation(command).map_err(|reason| match reason {
            Reason::UserNotFound => not_found(
                "The account has no such user. For a deleted one, give the unique id from the audit \
                 trail, which begins with AIDA.",
            ),
            Reason::AccessKeyNotFound => not_found(
                "There is no such access key, and nothing that it has made. `keystead credentials \
                 list` shows the ids.",
            ),
            Reason::RevocationLimit => Error::new(ErrorCode::LimitExceededException, reason.to_string()),
            _ => invalid(reason.to_string()),
        })
    }

    fn is_id_of_no_user(&self, text: &str) -> bool {
        text.parse::<UserId>().is_ok_and(|id| {
            self.view.user(&id).is_none_or(|user| Some(user.account) != self.account)
        })
    }

    fn can_see(&self, credential: &Credential) -> bool {
        self.rights.is_none() || credential.account == self.account
    }

    fn describe_plan(
        &self,
        plan: &RevocationPlan,
        reasons: &BTreeMap<String, String>,
    ) -> api::Revocation {
        let mut shown =
            Vec::from_iter(plan.ended.iter().filter(|credential| self.can_see(credential)));
        // A thief must not be able to hide an access key behind many tokens.
        shown.sort_by_key(|credential| {
            (credential.kind == CredentialKind::Token, credential.created)
        });
        shown.truncate(MAX_SHOWN);
        let spared = plan.spared.iter().take(MAX_SHOWN).map(|credential| api::NotEnded {
            credential: self.describe(credential),
            reason: reasons.get(credential.id.as_str()).cloned().unwrap_or_default(),
        });
        let mut output = api::Revocation {
            ended: shown.iter().map(|credential| self.describe(credential)).collect(),
            not_ended: spared.collect(),
            not_ended_count: plan.spared.len() + plan.in_other_accounts.len(),
            notes: Vec::new(),
        };
        let counts = [
            ("Further credentials that end", plan.ended.len() - shown.len()),
            (
                "Credentials in other accounts, which an operator can end",
                plan.in_other_accounts.len(),
            ),
        ];
        let counts = counts.into_iter().filter(|(_, count)| *count > 0);
        output.notes.extend(counts.map(|(title, count)| format!("{title}: {count}.")));
        if plan.ended.iter().any(|credential| self.own_id.as_ref() == Some(&credential.id)) {
            output.notes.push("This ends the credential that you are using.".into());
        }
        if plan.ended.iter().any(|credential| credential.kind == CredentialKind::KmipCertificate) {
            output.notes.push(
                "Other enrolments for KMIP stay, even with the same key. If an enrolled certificate \
                 also names a user, let an operator revoke its file."
                    .into(),
            );
        }
        if plan.ended.iter().any(|credential| credential.account.is_none()) {
            output.notes.push(
                "Join tokens, node certificates and shares that the operator has obtained stay valid. \
                 So do certificates of this name with another key, until `keystead operator exclude`."
                    .into(),
            );
        }
        output
    }

    /// Adds a target that is not stored, and so is in no plan.
    fn describe_target(
        &self,
        id: &CredentialId,
        command: &proto::RevokeCredentials,
        output: &mut api::Revocation,
    ) -> Result<(), Error> {
        if output.ended.iter().any(|credential| credential.id == id.as_str()) {
            return Ok(());
        }
        let account = self.account.map(|account| account.to_string());
        let mut row = api::Credential { id: id.to_string(), account, ..Default::default() };
        let is_access_key = !id.is_temporary() && id.fingerprint().is_none();
        if is_access_key || self.view.is_credential_revoked(self.account, id) {
            output.notes.push(format!("{id} has already ended."));
            return Ok(());
        }
        if id.is_temporary() {
            let mut accounts = self.view.accounts().map(|account| account.id);
            let account = accounts.find(|account| {
                self.account.is_none_or(|named| named == *account)
                    && is_temporary_key_of(id.as_str(), *account)
            });
            let account = account.ok_or_else(|| {
                not_found(format!("{id} is misspelt, or it is a session of another account."))
            })?;
            (row.kind, row.account) =
                (Some(CredentialKind::Session.to_string()), Some(account.to_string()));
        } else if id.fingerprint().is_some_and(|hash| command.public_key_sha256 == hash) {
            output.notes.push(
                "No certificate with this fingerprint is known, so check its spelling. Only \
                 the certificate or the public key with this hash ends; `--certificate FILE` ends \
                 every certificate with the same key."
                    .into(),
            );
        }
        if let (Some(account), Some(_)) = (self.account, id.fingerprint()) {
            output.notes.push(format!("The certificate ends only for account {account}."));
        }
        output.ended.insert(0, row);
        Ok(())
    }

    fn describe_person(&self, person: &Person, output: &mut api::Revocation) -> Result<(), Error> {
        let provider = OidcProviderArn {
            account: self.named_or_only_account()?,
            issuer: person.issuer.clone(),
        };
        let has_made_nothing = output.ended.is_empty() && output.not_ended_count == 0;
        if has_made_nothing && self.view.oidc_provider_by_arn(&provider).is_none() {
            return Err(not_found(format!("There is no identity provider {provider}.")));
        }
        output.notes.push(format!(
            "All sessions of {:?} from {provider} end, and no new one begins until `keystead \
             credentials readmit`. The cluster cannot notice a misspelt subject.",
            person.subject
        ));
        Ok(())
    }

    /// Says what a revocation without descendants leaves working.
    fn describe_descendants(
        &self,
        command: &proto::RevokeCredentials,
        plan: &RevocationPlan,
        output: &mut api::Revocation,
    ) {
        let whole =
            self.plan(&proto::RevokeCredentials { with_descendants: true, ..command.clone() });
        let count = whole.map_or(0, |whole| whole.ended.len() + whole.in_other_accounts.len());
        let left = count.saturating_sub(plan.ended.len());
        output.notes.push(format!(
            "Stored credentials that it has made, and that stay: {left}. After a leak, add --with-descendants."
        ));
    }
}

fn recorded(output: &api::Revocation) -> Parameters {
    let ended = output.ended.iter().map(|credential| credential.id.clone());
    let not_ended = output.not_ended.iter().map(|row| row.credential.id.clone());
    Parameters::new()
        .text_list("ended", &Vec::from_iter(ended.take(MAX_RECORDED)))
        .text_list("notEnded", &Vec::from_iter(not_ended.take(MAX_RECORDED)))
        .flag("isTruncated", Some(output.ended.len().max(output.not_ended.len()) > MAX_RECORDED))
}
