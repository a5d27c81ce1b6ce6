//! Lists and revokes credentials of every kind, for an account's caller or for an operator.

mod evidence;
mod list;
mod people;
mod planned;
mod remaining_access;
mod report;
mod request;
mod revocation;
mod rights;
mod signed_api;

use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::Parameters;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::command::Operation;
use keystead_types::{AccountId, CredentialId};
use serde::Serialize;

pub use evidence::Evidence;
pub use request::Request;
use rights::Rights;

/// One call, which is judged on one View.
pub struct Call<'a> {
    region: &'a RegionServer,
    view: &'a View,
    /// `None` for an operator who names no account.
    account: Option<AccountId>,
    /// The credential that makes the call.
    own_id: Option<CredentialId>,
    /// `None` for an operator, who may do everything.
    rights: Option<Rights<'a>>,
}

/// What a call changes, and what it answers once that is done.
pub struct Answer {
    pub json: Vec<u8>,
    pub change: Option<Operation>,
    /// The `responseElements` of the audit record.
    pub recorded: Option<Parameters>,
    /// The account whose trail gets the record of an operator's change.
    pub account: Option<AccountId>,
}

impl Answer {
    fn new(output: &impl Serialize) -> Result<Self, Error> {
        let json = serde_json::to_vec(output).map_err(|_| messages::internal())?;
        Ok(Self { json, change: None, recorded: None, account: None })
    }
}

impl<'a> Call<'a> {
    pub fn of_operator(
        (region, view): (&'a RegionServer, &'a View),
        account: Option<AccountId>,
        own_id: Option<CredentialId>,
    ) -> Self {
        Self { region, view, account, own_id, rights: None }
    }

    pub fn answer(mut self, request: &Request, evidence: &Evidence) -> Result<Answer, Error> {
        if let Some(account) = self.account.filter(|account| self.view.account(*account).is_none())
        {
            return Err(not_found(format!("There is no account {account}.")));
        }
        match request {
            Request::List(filter) => Answer::new(&self.list(filter, &evidence.gaps)?),
            Request::People(filter) => Answer::new(&self.list_people(filter, &evidence.gaps)?),
            Request::Preview(revocation) => {
                Ok(Answer { change: None, recorded: None, ..self.revoke(revocation, evidence)? })
            }
            Request::Revoke(revocation) => self.revoke(revocation, evidence),
            Request::Readmit(person) => self.readmit(person),
        }
    }

    /// Returns the account in which the name of a user or a person is meant.
    fn named_or_only_account(&self) -> Result<AccountId, Error> {
        let mut accounts = self.view.accounts().filter(|account| account.service.is_none());
        match (self.account, accounts.next(), accounts.next()) {
            (Some(named), ..) => Ok(named),
            (None, Some(only), None) => Ok(only.id),
            _ => Err(invalid("Name the account of the user or the person, with --account.")),
        }
    }
}

fn invalid(text: impl Into<String>) -> Error {
    Error::new(ErrorCode::ValidationException, text.into())
}

fn not_found(text: impl Into<String>) -> Error {
    Error::new(ErrorCode::NotFoundException, text.into())
}

fn denied(text: impl Into<String>) -> Error {
    Error::new(ErrorCode::AccessDeniedException, text.into())
}
