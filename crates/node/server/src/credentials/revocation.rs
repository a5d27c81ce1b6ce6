//! PreviewRevocation and RevokeCredentials: authorises and plans the command.
//!
//! The command names only the target, and what stays. `apply` finds the descendants again, so one that
//! is made after the plan ends too.

use std::collections::BTreeMap;

use keystead_api::{Error, ErrorCode};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Reason, revoke_credentials};
use keystead_state_machine::{CREDENTIALS_VERSION, RevocationPlan, SPARING_VERSION};
use keystead_types::{CredentialId, CredentialKind};

use super::evidence::Evidence;
use super::planned::{Planned, Selected};
use super::report::recorded;
use super::request::{CredentialTarget, Revocation, Target};
use super::rights::{ONLY_OPERATORS, REVOKE};
use super::{Answer, Call, denied, invalid, not_found};

impl Call<'_> {
    pub(super) fn revoke(
        &mut self,
        revocation: &Revocation,
        evidence: &Evidence,
    ) -> Result<Answer, Error> {
        let target = self.select_target(&revocation.target)?;
        let mut command = self.authorised_command(&target, evidence)?;
        self.check_version(revocation)?;
        if revocation.if_exists
            && let Some(missing) = self.missing_target(&target, &command)
        {
            command.kept = revocation.spare.iter().map(ToString::to_string).collect();
            let plan = RevocationPlan::default();
            let planned = Planned { target, command, plan, reasons: BTreeMap::new(), evidence };
            let output = self.report_skipped(&planned, missing);
            return Ok(Answer { recorded: Some(recorded(&output)), ..Answer::new(&output)? });
        }
        let mut plan = self.plan(&command)?;
        if !revocation.spare.is_empty() {
            for id in &revocation.spare {
                self.check_spared(id, revocation.if_exists, &target, &plan)?;
            }
            command.kept = revocation.spare.iter().map(ToString::to_string).collect();
            plan = self.plan(&command)?;
        }
        let reasons = self.reasons_to_spare(&plan)?;
        if !reasons.is_empty() {
            command.spared = reasons.keys().cloned().collect();
            plan = self.plan(&command)?;
        }
        let planned = Planned { target, command, plan, reasons, evidence };
        let output = self.report(&planned)?;
        let account_of_first = || output.ended.first()?.account.as_ref()?.parse().ok();
        Ok(Answer {
            recorded: Some(recorded(&output)),
            account: self.account.or_else(account_of_first).or(self.account_of_target(&planned)),
            change: Some(Operation::RevokeCredentials(planned.command)),
            ..Answer::new(&output)?
        })
    }

    /// For a user or a person, this also checks the permission, and settles the account.
    fn select_target<'r>(&mut self, target: &'r Target) -> Result<Selected<'r>, Error> {
        match target {
            Target::Credential(credential) => Ok(Selected::Credential(credential)),
            Target::User(name) => {
                self.require(REVOKE)?;
                self.account = Some(self.named_or_only_account()?);
                Ok(Selected::User(name))
            }
            Target::Person(choice) => {
                self.require(REVOKE)?;
                let person = self.select_person(choice)?;
                self.account = Some(person.account);
                Ok(Selected::Person(person))
            }
        }
    }

    /// Says what the Region or the account lacks, if the revocation would fail for that reason.
    fn missing_target(
        &self,
        target: &Selected<'_>,
        command: &proto::RevokeCredentials,
    ) -> Option<String> {
        match (target, self.view.plan_revocation(command)) {
            // A key that still works in another account must not pass for one that has ended.
            (Selected::Credential(CredentialTarget { id, .. }), Err(Reason::AccessKeyNotFound)) => {
                self.view
                    .access_key_by_text(id.as_str())
                    .is_none()
                    .then(|| format!("This Region has no access key {id}."))
            }
            (Selected::User(name), Err(Reason::UserNotFound)) => {
                Some(format!("Account {} has no user {name} in this Region.", self.account?))
            }
            (Selected::Person(person), Ok(plan)) => {
                let provider = self.view.oidc_provider_by_issuer(person.account, &person.issuer);
                let has_made_nothing = plan.ended.is_empty() && plan.in_other_accounts.is_empty();
                let is_unknown = self.view.people().get(&person.link()).is_none();
                (provider.is_none() && has_made_nothing && is_unknown).then(|| {
                    format!(
                        "Account {} has no identity provider {} in this Region.",
                        person.account,
                        person.issuer.url()
                    )
                })
            }
            _ => None,
        }
    }

    fn check_version(&self, revocation: &Revocation) -> Result<(), Error> {
        let version = self.view.cluster_version();
        let text = if version < CREDENTIALS_VERSION {
            format!(
                "This needs cluster version {CREDENTIALS_VERSION}. Until all members are upgraded, \
                 use `keystead access-key deactivate`, `account revoke-sessions`, `kmip remove` or \
                 `operator exclude`."
            )
        } else if version < SPARING_VERSION && !revocation.spare.is_empty() {
            format!("--spare needs cluster version {SPARING_VERSION}. Upgrade all members.")
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorCode::UnsupportedOperationException, text))
    }

    fn authorised_command(
        &mut self,
        target: &Selected<'_>,
        evidence: &Evidence,
    ) -> Result<proto::RevokeCredentials, Error> {
        let mut command = proto::RevokeCredentials {
            account: self.account.map(|account| account.number()),
            is_by_operator: self.rights.is_none(),
            with_descendants: true,
            ..Default::default()
        };
        command.target = Some(match target {
            Selected::User(name) => revoke_credentials::Target::User(name.to_string()),
            Selected::Person(person) => revoke_credentials::Target::Person(person.to_proto()),
            Selected::Credential(credential) => {
                command.public_key_sha256 = self.authorise_credential(credential, evidence)?;
                command.with_descendants = credential.with_descendants;
                command.with_sessions = credential.with_sessions;
                revoke_credentials::Target::CredentialId(credential.id.to_string())
            }
        });
        Ok(command)
    }

    /// Returns the hash of the public key that ends with the credential, or nothing.
    fn authorise_credential(
        &mut self,
        target: &CredentialTarget,
        evidence: &Evidence,
    ) -> Result<Vec<u8>, Error> {
        let is_by_operator = self.rights.is_none();
        let stored = self.view.find_credentials(self.account, &target.id);
        if !self.may_end_as_starter(evidence.session.starter_id.as_deref()) {
            self.require_to_end(&target.id, &stored)?;
        }
        let certificate = self.view.certificate(target.id.as_str());
        let is_of_operator = certificate.is_some_and(|record| record.account.is_none());
        if is_of_operator && !is_by_operator && stored.is_empty() {
            return Err(denied(ONLY_OPERATORS));
        }
        let public_key = match &target.certificate {
            // The right to end an enrolment must not end the certificates of users.
            _ if !self.is_allowed(REVOKE) => None,
            Some(given) => Some(given.public_key_sha256),
            // A salvage lists a revoked public key by its hash, which looks like a fingerprint.
            None => target.id.fingerprint().filter(|_| is_by_operator || stored.is_empty()),
        };
        Ok(public_key.map(Vec::from).unwrap_or_default())
    }

    /// After a typing error in an id, the revocation would end the application that it was to spare.
    fn check_spared(
        &self,
        id: &CredentialId,
        may_be_elsewhere: bool,
        target: &Selected<'_>,
        plan: &RevocationPlan,
    ) -> Result<(), Error> {
        if matches!(target, Selected::Credential(credential) if credential.id == *id) {
            return Err(invalid(format!("{id} is the target, so it cannot be spared.")));
        }
        let ended = plan.ended.iter().filter(|one| one.id == *id && self.can_see(one));
        match ended.map(|credential| credential.can_be_kept()).max() {
            Some(true) => Ok(()),
            None if may_be_elsewhere && !id.is_temporary() => Ok(()),
            Some(false) => Err(invalid(format!(
                "{id} cannot be spared. Only an access key or a KMIP certificate works without the \
                 credential or the user that it stems from."
            ))),
            None => Err(invalid(format!(
                "This revocation does not include {id}, so it cannot spare it. --plan shows the \
                 ids."
            ))),
        }
    }

    /// Returns why the caller may not end some credentials of the plan, by their ids.
    fn reasons_to_spare(&self, plan: &RevocationPlan) -> Result<BTreeMap<String, String>, Error> {
        let mut reasons = BTreeMap::new();
        for credential in &plan.ended {
            let Some(reason) = self.reason_to_spare(credential) else { continue };
            // A certificate ends with its key, and anybody can write that key into another file.
            if credential.kind == CredentialKind::UserCertificate {
                return Err(denied(format!("Another certificate has the same key. {reason}")));
            }
            reasons.insert(credential.id.to_string(), reason);
        }
        Ok(reasons)
    }

    pub(super) fn plan(&self, command: &proto::RevokeCredentials) -> Result<RevocationPlan, Error> {
        self.view.plan_revocation(command).map_err(|reason| match reason {
            Reason::UserNotFound => not_found(
                "The account has no such user. For a deleted one, give the unique id from the audit \
                 trail, which begins with AIDA.",
            ),
            Reason::AccessKeyNotFound => not_found(
                "There is no such access key, and nothing that it has created. `keystead \
                 credentials list` shows the ids.",
            ),
            _ => invalid(reason.to_string()),
        })
    }
}
