//! Collects what a call needs besides its View: what other members know, and what the audit trail says
//! about a session.

use std::time::Duration;

use keystead_audit_api::{self as audit, Filter, Search, Searched};
use keystead_region::clock;
use keystead_region::use_source::UseGaps;
use keystead_types::{AccountId, CredentialId, Person};
use serde_json::Value;

use super::request::Request;
use crate::served_region::ServedRegion;

/// A session lasts for at most 36 hours. The rest is for clocks that differ.
const MAX_SESSION_AGE_SECONDS: u64 = 37 * 3600;
/// A revocation does not wait longer than this for the audit trail.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_RECORDS: usize = 10;
const SESSION_OPERATIONS: [&str; 4] =
    ["AssumeRole", "AssumeRoleWithWebIdentity", "GetSessionToken", "GetFederationToken"];

#[derive(Default)]
pub struct Evidence {
    pub(super) gaps: UseGaps,
    pub(super) session: SessionRecords,
}

/// Sessions are not stored, and their ids name no Region. So only the audit trail can find one.
#[derive(Default)]
pub(super) struct SessionRecords {
    /// Who has started the session, if the trail has that call.
    pub starter: Option<String>,
    /// The access key id with which that caller has signed.
    pub starter_id: Option<String>,
    /// The ids of the latest sessions that it has started.
    pub chained: Vec<String>,
    /// Whether the search has covered the whole lifetime of a session.
    pub is_complete: bool,
}

impl ServedRegion {
    /// The caller must be authenticated. The trail is searched only if `may_search`.
    pub async fn gather_evidence(
        &self,
        request: &Request,
        account: Option<AccountId>,
        may_search: bool,
    ) -> Evidence {
        let mut evidence = Evidence::default();
        if request.needs_other_members() {
            evidence.gaps = self.server.learn_identities().await;
        }
        let has_trail = self.audit.store().is_some();
        if let Some(id) = request.session_id().filter(|_| may_search && has_trail) {
            let found = tokio::time::timeout(SEARCH_TIMEOUT, self.find_session(id, account)).await;
            evidence.session = found.ok().flatten().unwrap_or_default();
        }
        evidence
    }

    async fn find_session(
        &self,
        id: &CredentialId,
        account: Option<AccountId>,
    ) -> Option<SessionRecords> {
        let starts = Filter {
            account: account.map(|account| account.to_string()),
            operations: SESSION_OPERATIONS.map(str::to_owned).into(),
            result: Some("Success".to_owned()),
            ..Filter::default()
        };
        let own_start = Filter { key: Some(id.to_string()), ..starts.clone() };
        let chained_starts = Filter { access_key_id: Some(id.to_string()), ..starts };
        let (own, chained) = tokio::join!(self.search(own_start), self.search(chained_starts));
        let (own, chained) = (own?, chained?);
        let is_whole = |searched: &Searched| {
            let has_read_all = searched.page.next.is_none() || !searched.page.records.is_empty();
            has_read_all && searched.failures.is_empty() && searched.page.gaps.is_empty()
        };
        let mut chained_ids = Vec::from_iter(
            records(&chained).filter_map(|record| started_session(&record).map(str::to_owned)),
        );
        chained_ids.sort();
        chained_ids.dedup();
        // The search also finds the sessions of a role that has this id as its name.
        let start = records(&own).find(|record| started_session(record) == Some(id.as_str()));
        let may_miss_start = start.is_none() && own.page.next.is_some();
        let signer =
            start.as_ref().and_then(|record| record["userIdentity"]["accessKeyId"].as_str());
        Some(SessionRecords {
            starter: start.as_ref().map(caller_of),
            starter_id: signer.map(str::to_owned),
            chained: chained_ids,
            is_complete: !may_miss_start && is_whole(&own) && is_whole(&chained),
        })
    }

    async fn search(&self, filter: Filter) -> Option<Searched> {
        let since = Some(clock::now().seconds().saturating_sub(MAX_SESSION_AGE_SECONDS));
        let search = Search { filter, since, limit: MAX_RECORDS, ..Search::default() };
        let json = self.cloudtrail.execute(audit::Request::Search(search), None).await.ok()?;
        serde_json::from_slice(&json).ok()
    }
}

fn records(searched: &Searched) -> impl Iterator<Item = Value> {
    searched.page.records.iter().filter_map(|found| serde_json::from_str(&found.line).ok())
}

fn started_session(record: &Value) -> Option<&str> {
    record["responseElements"]["credentials"]["accessKeyId"].as_str()
}

fn caller_of(record: &Value) -> String {
    let identity = &record["userIdentity"];
    if let Ok(person) = serde_json::from_value::<Person>(identity["keysteadPerson"].clone()) {
        return format!("the person {person}");
    }
    let name = ["arn", "principalId"].iter().find_map(|field| identity[field].as_str());
    let name = name.unwrap_or("an unknown caller");
    match identity["accessKeyId"].as_str() {
        Some(id) => format!("{name}, with {id}"),
        None => name.to_owned(),
    }
}
