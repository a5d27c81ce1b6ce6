//! Follows a credential: through the credentials that came from it, to what they all did.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Filter, Search};
use anyhow::{Context, Result};
use keystead_audit_store::{Count, Record, short_fingerprint};
use keystead_types::{AccountId, CredentialId, Person, UnixMillis};
use serde_json::Value;

use super::coverage::Coverage;
use super::search::search;
use super::transport::Transport;

const KEYS_PER_SEARCH: usize = 100;
const MAX_CREDENTIALS: usize = 10_000;
/// A session that began this long before the period can still be in use.
const MAX_SESSION_SECONDS: u64 = 36 * 3600;
const SESSION_OPERATIONS: [&str; 4] =
    ["AssumeRole", "AssumeRoleWithWebIdentity", "GetSessionToken", "GetFederationToken"];
/// These give a token of the transit API, or more time. Like the calls of STS, they change no rights.
const TOKEN_OPERATIONS: [&str; 2] = ["CreateToken", "RenewToken"];
const ENROLMENT: &str = "EnrolKmipCertificate";
/// What these give to an operator outlasts the operator's certificate.
const LASTING_RESULTS: [&str; 4] =
    ["CreateJoinToken", "IssueNodeCertificate", "CreateBackup", "CollectShare"];
const REPLICA_REGION: &str = "/requestParameters/replicaRegion";
/// Where a record says whom a new credential stands for.
const HOLDERS: [&str; 4] = [
    "/responseElements/assumedRoleUser/arn",
    "/responseElements/federatedUser/arn",
    "/responseElements/accessKey/userName",
    "/requestParameters/service",
];
/// What a change concerns, besides its resources.
const DETAILS: [&str; 7] = [
    REPLICA_REGION,
    "/requestParameters/fingerprint",
    "/requestParameters/policyName",
    "/requestParameters/granteePrincipal",
    "/requestParameters/accessKeyId",
    "/responseElements/grantId",
    "/responseElements/deletedAccessKeyId",
];

/// Where a trace begins.
pub enum Start {
    Credential(CredentialId),
    /// All calls of this caller, also those whose records name no credential.
    Principal(String),
    /// All calls that stem from the sign-ins of a person, as `Filter::person` chooses one.
    Person(String),
}

#[derive(Debug, Default)]
pub struct Trace {
    /// By id. The calls of a principal whose records name no credential are under its name.
    pub credentials: BTreeMap<String, Credential>,
    /// By key ARN, operation and result.
    pub key_uses: BTreeMap<[String; 3], Count>,
    /// Those that took effect, oldest first.
    pub changes: Vec<Change>,
    pub addresses: BTreeMap<String, Count>,
    pub coverage: Coverage,
    /// What lies beyond this trail, or beyond a revocation.
    pub notes: BTreeSet<String>,
    /// The ids of the credentials that are no part of the leak. The trace does not follow them.
    pub spared: BTreeSet<String>,
    /// The id or the name with which the trace began.
    start: String,
    is_of_principal: bool,
    sees_all_accounts: bool,
    /// The first certificate with each public key. Whoever holds it can use the others too.
    public_keys: BTreeMap<String, String>,
    /// The number of the search that has asked for each credential and public key.
    searches: BTreeMap<String, usize>,
    /// Whether all descendants are found, and further credentials are of those who were let in.
    follows_admitted: bool,
}

/// An access key, a session, a token or a certificate.
#[derive(Debug, Default)]
pub struct Credential {
    pub principal: String,
    /// The person whose sign-in has made the calls, or has created the credential.
    pub person: Option<Person>,
    /// The credential from which it came, and the operation and the event that created it.
    pub parent: String,
    pub operation: String,
    pub event_id: String,
    pub calls: Count,
    /// Of a KMIP client. Anybody can enrol a certificate that also serves somebody else.
    enrolled_in: Option<AccountId>,
    /// Whether it does not descend from the leak, but from a call that the intruder's changes allowed.
    is_admitted: bool,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Change {
    pub time: u64,
    pub event_id: String,
    pub operation: String,
    pub access_key_id: String,
    pub targets: Vec<String>,
}

/// `period` gives the times. Unless `sees_all_accounts`, a session in another account is a gap.
pub async fn trace(
    trail: &mut impl Transport,
    start: &Start,
    spared: &[CredentialId],
    period: Search,
    sees_all_accounts: bool,
) -> Result<Trace> {
    let spared = spared.iter().map(ToString::to_string).collect();
    let mut trace = Trace { sees_all_accounts, spared, ..Trace::default() };
    trace.coverage.has_start = period.since.is_some();
    match start {
        Start::Credential(id) => {
            trace.start = id.to_string();
            trace.credentials.insert(id.to_string(), Credential::default());
        }
        Start::Principal(name) | Start::Person(name) => {
            (trace.start, trace.is_of_principal) = (name.clone(), true);
            let filter = match start {
                Start::Person(_) => Filter { person: Some(name.clone()), ..Filter::default() },
                _ => Filter {
                    principal: Some(name.clone()),
                    is_one_principal: true,
                    ..Filter::default()
                },
            };
            let calls = Search { filter, oldest_first: true, ..period.clone() };
            trace.add_earlier_sessions(trail, &calls).await?;
            let end = search(trail, calls, usize::MAX, |line| trace.add_of_principal(line)).await?;
            trace.coverage.add(end.coverage);
        }
    }
    trace.follow_credentials(trail, &period).await?;
    Ok(trace)
}

fn parse(line: &str) -> Result<Record<'_>> {
    Record::parse(line.as_bytes()).context("the node sent no record")
}

/// Returns the id of the credential that a successful call made.
pub fn made_credential<'a>(operation: &str, whole: &'a Value) -> Option<&'a str> {
    // Release 0.5.0 lacks the first field.
    let places = [
        "/additionalEventData/keysteadMadeCredential",
        "/responseElements/credentials/accessKeyId",
        "/responseElements/accessKey/accessKeyId",
        match operation {
            ENROLMENT => "/requestParameters/fingerprint",
            _ => "/responseElements/accessKeyId",
        },
    ];
    places.into_iter().find_map(|place| whole.pointer(place)?.as_str())
}

impl Trace {
    /// Adds the calls of all credentials that were not searched for yet, and of those that they made.
    pub async fn follow_credentials(
        &mut self,
        trail: &mut impl Transport,
        period: &Search,
    ) -> Result<()> {
        for number in self.searches.len().. {
            let ids = self.credentials.keys().chain(self.public_keys.keys());
            let waiting = ids.filter(|id| !self.searches.contains_key(*id) && !self.is_name(id));
            let access_key_ids = Vec::from_iter(waiting.take(KEYS_PER_SEARCH).cloned());
            if access_key_ids.is_empty() {
                break;
            }
            self.searches.extend(access_key_ids.iter().map(|id| (id.clone(), number)));
            let filter = Filter { access_key_ids, ..Filter::default() };
            let calls = Search { filter, oldest_first: true, ..period.clone() };
            self.add_earlier_sessions(trail, &calls).await?;
            let end = search(trail, calls, usize::MAX, |line| self.add(line, number)).await?;
            self.coverage.add(end.coverage);
        }
        self.changes.sort();
        Ok(())
    }

    /// Adds the credential that this record has made for somebody whom the intruder let in. It has
    /// no parent, because the credential of that caller is not a part of the leak.
    pub fn add_admitted(&mut self, line: &str) -> Result<()> {
        let record = parse(line)?;
        let whole = serde_json::from_str(line)?;
        self.follows_admitted = true;
        let made = made_credential(&record.event_name, &whole);
        if let Some(id) = made.filter(|id| !self.spared.contains(*id)) {
            self.add_made(&record, &whole, id, "");
        }
        Ok(())
    }

    /// Returns the credentials that came from no other one, and then the rest, oldest first.
    pub fn credentials_in_order(&self) -> Vec<(&String, &Credential)> {
        let mut all = Vec::from_iter(&self.credentials);
        // Event ids begin with their time.
        all.sort_by_key(|&(_, credential)| (!credential.parent.is_empty(), &credential.event_id));
        all
    }

    /// Returns the commands that end the leaked credentials and their descendants. The first is not
    /// always enough, because the cluster does not know the maker of a credential from release 0.5.0.
    pub fn ending_commands(&self) -> Vec<String> {
        let commands = self.credentials_in_order().into_iter().filter_map(|(name, credential)| {
            let id = self.id_of(name)?;
            if credential.is_admitted || (id.is_temporary() && self.has_lasting_source(credential))
            {
                return None;
            }
            let account = credential.enrolled_in.map(|account| format!(" --account {account}"));
            let account = account.unwrap_or_default();
            // The cluster forgets a deleted access key, so only the trail tells it from a misspelt one.
            let is_access_key = !id.is_temporary() && id.fingerprint().is_none();
            let is_recorded = *name != self.start || !self.addresses.is_empty();
            // A spared credential is not among the descendants of each one.
            let may_miss = is_recorded && (is_access_key || !self.spared.is_empty());
            let if_exists = if may_miss { " --if-exists" } else { "" };
            let spare = String::from_iter(self.spared.iter().map(|id| format!(" --spare {id}")));
            Some(format!(
                "keystead credentials revoke {id} --with-descendants{if_exists}{spare}{account}"
            ))
        });
        commands.collect()
    }

    /// A session ends with the access key or certificate from which it came.
    fn has_lasting_source(&self, session: &Credential) -> bool {
        let chain = std::iter::successors(Some(session), |link| self.credentials.get(&link.parent));
        // The records in a file could describe a circle.
        let mut sources = chain.take(MAX_CREDENTIALS).filter_map(|link| self.id_of(&link.parent));
        sources.any(|id| !id.is_temporary())
    }

    fn is_call_of_spared(&self, record: &Record<'_>) -> bool {
        let ids =
            [&record.user_identity.access_key_id, record.source_access_key(), record.certificate()];
        ids.into_iter().any(|id| self.spared.contains(id))
    }

    fn is_name(&self, text: &str) -> bool {
        self.is_of_principal && text == self.start
    }

    fn id_of(&self, text: &str) -> Option<CredentialId> {
        text.parse().ok().filter(|_| !self.is_name(text))
    }

    /// Adds the sessions and tokens that began before the period of `calls`.
    async fn add_earlier_sessions(
        &mut self,
        trail: &mut impl Transport,
        calls: &Search,
    ) -> Result<()> {
        let Some(since) = calls.since.filter(|since| *since > 0) else { return Ok(()) };
        // A token of the transit API can be renewed for as long as a setting allows.
        let of_sessions =
            (&SESSION_OPERATIONS[..], Some(since.saturating_sub(MAX_SESSION_SECONDS)));
        for (operations, start) in [of_sessions, (&TOKEN_OPERATIONS[..1], None)] {
            let operations = operations.iter().copied().map(str::to_owned).collect();
            let result = Some("Success".to_owned());
            let filter = Filter { operations, result, ..calls.filter.clone() };
            let before = Search { filter, since: start, until: Some(since - 1), ..calls.clone() };
            let known = self.credentials.len();
            let add_session = |line: &str| {
                let record = parse(line)?;
                if self.is_call_of_spared(&record) {
                    return Ok(());
                }
                let signer = self.signer(&record).unwrap_or_else(|| self.start.clone());
                self.add_effects(&record, &serde_json::from_str(line)?, &signer, since);
                Ok(())
            };
            let end = search(trail, before, usize::MAX, add_session).await?;
            // The gaps of all earlier time matter only for a credential that creates tokens.
            if start.is_some() || self.credentials.len() > known {
                self.coverage.add(end.coverage);
            }
        }
        Ok(())
    }

    /// Returns the id of the credential that made a call, if the record tells it.
    fn signer(&self, record: &Record<'_>) -> Option<String> {
        match (&*record.user_identity.access_key_id, record.certificate()) {
            ("", "") => None,
            ("", short) if short_fingerprint(short).is_none() => {
                let (id, _) = self.credentials.range(short.to_owned()..).next()?;
                (short_fingerprint(id) == Some(short)).then(|| id.clone())
            }
            ("", id) | (id, _) => Some(id.to_owned()),
        }
    }

    /// A later search counts the calls whose records name a credential.
    fn add_of_principal(&mut self, line: &str) -> Result<()> {
        let record = parse(line)?;
        if self.is_call_of_spared(&record) {
            return Ok(());
        }
        if let Some(signer) = self.signer(&record) {
            self.credential(&signer, "");
        } else if !record.is_copy_for_owner() {
            let name = self.start.clone();
            self.notes.insert(match record.person() {
                Some(person) => format!(
                    "The person {person} can sign in again, unless `keystead credentials revoke \
                     --person` has revoked that person."
                ),
                None => format!(
                    "Some records of {name} name no credential. Revoke the certificate with \
                     `keystead credentials revoke --certificate FILE`."
                ),
            });
            self.count(&record, line, &name, "")?;
        }
        Ok(())
    }

    fn add(&mut self, line: &str, search: usize) -> Result<()> {
        let record = parse(line)?;
        let Some(signer) = self.signer(&record) else { return Ok(()) };
        // A record also matches by the credential that began its chain, and by its public key.
        let public_key = record.certificate_key();
        let sources =
            [record.source_access_key(), record.source_certificate(), record.certificate()];
        let mut names = sources.into_iter().chain([signer.as_str(), public_key]);
        if names.any(|name| self.searches.get(name).is_some_and(|earlier| *earlier < search)) {
            return Ok(());
        }
        let parent = if signer == record.certificate() && !public_key.is_empty() {
            self.public_keys.entry(public_key.to_owned()).or_insert_with(|| signer.clone()).clone()
        } else {
            sources.into_iter().find(|id| !id.is_empty()).unwrap_or_default().to_owned()
        };
        self.count(&record, line, &signer, &parent)
    }

    fn count(&mut self, record: &Record<'_>, line: &str, signer: &str, parent: &str) -> Result<()> {
        let call = Count::one(record.event_time.parse::<UnixMillis>()?.seconds());
        let is_credential = !self.is_name(signer);
        if let Some(credential) = self.credential(signer, parent) {
            credential.calls.add(call);
            // A request that was not authenticated has no account. Neither has an operator.
            if !record.user_identity.account_id.is_empty() || record.error_code.is_empty() {
                record.principal().clone_into(&mut credential.principal);
            }
            // The sign-ins of all people with a role are counted under the name of that role.
            if is_credential && let Some(person) = record.person() {
                credential.person = Some(person);
            }
        }
        self.addresses.entry(record.source_ip_address.to_string()).or_default().add(call);
        let result = if record.error_code.is_empty() { "Success" } else { &record.error_code };
        for (_, key) in
            BTreeSet::from_iter(record.resources().filter(|(_, name)| name.contains(":key/")))
        {
            self.key_uses
                .entry([key, &record.event_name, result].map(str::to_owned))
                .or_default()
                .add(call);
        }
        if record.error_code.is_empty()
            && (record.read_only != Some(true) || record.event_source == "sts.amazonaws.com")
        {
            self.add_effects(record, &serde_json::from_str(line)?, signer, call.first);
        }
        Ok(())
    }

    fn add_effects(&mut self, record: &Record<'_>, whole: &Value, signer: &str, time: u64) {
        let text = |place: &str| whole.pointer(place)?.as_str();
        let (operation, event_id) = (record.event_name.to_string(), record.event_id.to_string());
        let made = made_credential(&operation, whole);
        if made.is_some_and(|id| self.spared.contains(id)) {
            return;
        }
        // A login stores the token of its own session.
        if let Some(id) = made.filter(|id| *id != signer && *id != self.start) {
            self.add_made(record, whole, id, signer);
        }
        self.notes.extend(text(REPLICA_REGION).map(|region| {
            format!(
                "They replicated a key to {region}. This trace does not cover that Region, where the \
                 replica has its own policy. Check it there with `keystead access who-can`."
            )
        }));
        if LASTING_RESULTS.contains(&operation.as_str()) {
            self.notes.insert(format!("No revocation covers what they obtained with {operation}."));
        }
        let is_retry = whole["additionalEventData"]["keysteadRetry"] == true;
        let is_of_token = TOKEN_OPERATIONS.contains(&operation.as_str());
        let parameters = &whole["requestParameters"];
        let is_sign_out = operation == "RevokeCredentials"
            && parameters["credentialId"] == signer
            && parameters["withSessions"] == true
            && parameters["withDescendants"] != true;
        if record.event_source != "sts.amazonaws.com" && !is_of_token && !is_retry && !is_sign_out {
            let (names, mut seen) = (record.resources().map(|(_, name)| name), BTreeSet::new());
            let targets = names.chain(DETAILS.into_iter().filter_map(text)).chain(made);
            let targets = targets.filter(|name| seen.insert(*name)).map(str::to_owned).collect();
            let access_key_id = signer.to_owned();
            self.changes.push(Change { time, event_id, operation, access_key_id, targets });
        }
    }

    fn add_made(&mut self, record: &Record<'_>, whole: &Value, id: &str, maker: &str) {
        let is_enrolment = record.event_name == ENROLMENT;
        let role = record.resources().map(|(_, name)| name).find(|name| name.contains(":role/"));
        let root = format!("arn:aws:iam::{}:root", record.recipient_account_id);
        let is_root_key = whole["responseElements"]["accessKeyId"] == id;
        let holder = HOLDERS.into_iter().find_map(|place| whole.pointer(place)?.as_str());
        let holder = holder
            .or(role.filter(|_| is_enrolment))
            .or(is_root_key.then_some(root.as_str()))
            .unwrap_or(record.principal());
        if let Some(new) = self.credential(id, maker) {
            (new.parent, new.principal) = (maker.to_owned(), holder.to_owned());
            new.operation = record.event_name.to_string();
            new.person = record.person();
            new.event_id = record.event_id.to_string();
            new.enrolled_in = record.recipient_account_id.parse().ok().filter(|_| is_enrolment);
        }
        let account =
            holder.split(':').nth(4).filter(|account| *account != record.recipient_account_id);
        if let Some(account) = account.filter(|_| !self.sees_all_accounts) {
            self.coverage.add_failure(format!(
                "sessions went on in account {account}, where an operator can follow them"
            ));
        }
    }

    fn credential(&mut self, id: &str, parent: &str) -> Option<&mut Credential> {
        if self.credentials.len() >= MAX_CREDENTIALS && !self.credentials.contains_key(id) {
            self.coverage.add_failure(format!(
                "only {MAX_CREDENTIALS} credentials were followed; choose a shorter period"
            ));
            return None;
        }
        let is_admitted = self.follows_admitted;
        let new = || Credential { parent: parent.to_owned(), is_admitted, ..Credential::default() };
        Some(self.credentials.entry(id.to_owned()).or_insert_with(new))
    }
}
