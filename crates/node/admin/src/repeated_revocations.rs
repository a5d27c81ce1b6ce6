//! The admin calls that repeat the revocations of another history, and that dismiss the advice to do so.
//! Dual control never delays them, because they only take access away.

use keystead_admin_api::proto::{
    DismissRevocationsRequest, DismissRevocationsResponse, RepeatRevocationsRequest,
    RepeatRevocationsResponse,
};
use keystead_audit::Parameters;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::revoke_credentials::Target;
use keystead_state_machine::proto::{ChangeRevocationAdvice, Command, CredentialLink};
use keystead_state_machine::salvage::REPETITIONS_PER_COMMAND;
use keystead_state_machine::{View, required_version};
use keystead_types::{AccountId, lower_hex};
use prost::Message;
use tonic::{Request, Response, Status};

use crate::audited::{concerns_account, describe_result};
use crate::errors::change_failed;
use crate::service::AdminService;

impl AdminService {
    pub(crate) async fn repeat_revocations(
        &self,
        request: Request<RepeatRevocationsRequest>,
    ) -> Result<Response<RepeatRevocationsResponse>, Status> {
        let input = request.get_ref();
        let operation = Command::decode(&input.command[..]).ok().and_then(|it| it.operation);
        let name = match operation {
            Some(Operation::ChangeRevocationAdvice(_)) => "ChangeRevocationAdvice",
            _ => "RepeatRevocations",
        };
        let call = self.call(&request, &input.region).named(name).with("source", &input.source);
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            let mut operation = operation.ok_or_else(no_revocation)?;
            check_version(&view, &operation)?;
            if let Operation::ChangeRevocationAdvice(change) = &mut operation {
                complete_advice(&region, change);
            } else {
                describe_revocation(&operation)?;
            }
            // The approvals of an operator are withdrawn only if the state has that certificate.
            if may_end_operator(&operation) {
                region.learn_identities().await;
            }
            region.propose_system_checked(operation).await.map_err(change_failed)?;
            Ok(RepeatRevocationsResponse {})
        })
        .await
    }

    pub(crate) async fn dismiss_revocations(
        &self,
        request: Request<DismissRevocationsRequest>,
    ) -> Result<Response<DismissRevocationsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            let removed = view.left_revocations().to_vec();
            let sources = Vec::from_iter(removed.iter().map(|left| left.source.clone()));
            if !removed.is_empty() {
                describe_result(Parameters::new().text_list("sources", &sources));
                let change = ChangeRevocationAdvice { added: None, removed };
                let operation = Operation::ChangeRevocationAdvice(change);
                region.propose_system_checked(operation).await.map_err(change_failed)?;
            }
            Ok(DismissRevocationsResponse { sources })
        })
        .await
    }
}

fn no_revocation() -> Status {
    Status::invalid_argument("the command is no revocation")
}

fn may_end_operator(operation: &Operation) -> bool {
    match operation {
        Operation::RepeatRevocations(op) => {
            let mut subjects = op.records.iter().filter_map(|record| record.subject.as_ref());
            subjects.any(|subject| subject.account.is_none())
        }
        Operation::RevokeCredentials(op) => op.account.is_none(),
        _ => false,
    }
}

fn check_version(view: &View, operation: &Operation) -> Result<(), Status> {
    let needed = required_version(operation);
    if view.cluster_version() < needed {
        let text = format!("this needs cluster version {needed}: upgrade all members first");
        return Err(Status::failed_precondition(text));
    }
    Ok(())
}

/// Adds this member's name, because the source may be a file on its machine.
fn complete_advice(region: &RegionServer, change: &mut ChangeRevocationAdvice) {
    let settled = Vec::from_iter(change.removed.iter().map(|left| left.source.clone()));
    let mut result = Parameters::new().text_list("settledSources", &settled);
    if let Some(added) = &mut change.added {
        let members = region.node().status().members;
        let own = members.into_iter().find(|known| known.id == region.node().id());
        added.member = own.map(|known| known.member.name).unwrap_or_default();
        result = result.count("leftRevocations", added.count);
    }
    describe_result(result);
}

/// Gives the audit record what the command ends. Refuses every command that is no revocation.
fn describe_revocation(operation: &Operation) -> Result<(), Status> {
    let (account, mut ended) = match operation {
        Operation::RepeatRevocations(op) => {
            let recorded = op.records.iter().filter_map(|record| record.subject.as_ref());
            let subjects = Vec::from_iter(recorded.chain(&op.removed));
            let first = subjects.first().and_then(|subject| subject.account);
            let account = first.filter(|_| subjects.iter().all(|it| it.account == first));
            (account, Vec::from_iter(subjects.into_iter().map(recorded_name)))
        }
        Operation::RevokeCredentials(op) => {
            let name = match op.target.as_ref().ok_or_else(no_revocation)? {
                Target::CredentialId(id) => id.clone(),
                Target::User(user) => format!("user {user}"),
                Target::Person(person) => {
                    format!("person https://{} {}", person.issuer, person.subject)
                }
            };
            (op.account, vec![name])
        }
        Operation::RemoveKmipClient(op) => (Some(op.account), vec![lower_hex(&op.fingerprint)]),
        _ => return Err(no_revocation()),
    };
    ended.sort();
    ended.dedup();
    if ended.len() > REPETITIONS_PER_COMMAND {
        let text = format!("the command has more than {REPETITIONS_PER_COMMAND} revocations");
        return Err(Status::invalid_argument(text));
    }
    account.and_then(AccountId::from_number).into_iter().for_each(concerns_account);
    describe_result(Parameters::new().text_list("ended", &ended));
    Ok(())
}

/// The record names the account once, as its recipient.
fn recorded_name(subject: &CredentialLink) -> String {
    CredentialLink { account: None, ..subject.clone() }.description()
}
