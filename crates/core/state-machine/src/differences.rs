//! Lists the records in which two states differ, for an operator. The list contains no secrets.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use keystead_types::{KeyId, lower_hex};

use crate::record_id::RecordId;
use crate::stored::{self, decode};
use crate::view::View;
use crate::{proto, rows};

/// A record that only one state has, or that the states have with different contents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    pub subject: RecordId,
    /// The kind of record, for display, such as "key" or "grant".
    pub kind: &'static str,
    /// The name of the record, for display.
    pub name: String,
    pub in_first: bool,
    pub in_second: bool,
}

impl View {
    pub fn differences(&self, second: &Self) -> Vec<Difference> {
        let is_record = |(row, _): &(Vec<u8>, Vec<u8>)| rows::chunk_number(row).is_none();
        let mut firsts = self.rows().filter(is_record).peekable();
        let mut seconds = second.rows().filter(is_record).peekable();
        let mut found = Vec::new();
        loop {
            let order = match (firsts.peek(), seconds.peek()) {
                (Some((first, _)), Some((second, _))) => first.cmp(second),
                (Some(_), None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            let first = firsts.next_if(|_| order.is_le());
            let second = seconds.next_if(|_| order.is_ge());
            let Some((row, record)) = first.as_ref().or(second.as_ref()) else { break };
            if first != second {
                let name = display_name(row, record).unwrap_or_else(|| lower_hex(&row[1..]));
                let (in_first, in_second) = (first.is_some(), second.is_some());
                let (subject, kind) = (RecordId::Raw(name.clone()), stored::kind_name(row));
                found.push(Difference { subject, kind, name, in_first, in_second });
            }
        }
        found.extend(outcome_differences(self, second));
        found
    }

    /// Returns the encoded outcomes that the state keeps to answer retries, by log index.
    fn request_outcomes(&self) -> BTreeMap<u64, Vec<u8>> {
        let requests = self.request_chunks.values().flat_map(|chunk| chunk.results());
        requests.map(|request| (request.index, request.outcome)).collect()
    }
}

fn outcome_differences(first: &View, second: &View) -> Vec<Difference> {
    let (first, second) = (first.request_outcomes(), second.request_outcomes());
    let indexes: BTreeSet<&u64> = first.keys().chain(second.keys()).collect();
    let differing = indexes.into_iter().filter(|index| first.get(index) != second.get(index));
    let difference = |index: &u64| {
        let (first, second) = (first.get(index), second.get(index));
        let results: Vec<_> =
            first.into_iter().chain(second).map(|one| describe_outcome(one)).collect();
        let name = format!("log entry {index}: {}", results.join(" / "));
        Difference {
            subject: RecordId::Raw(name.clone()),
            kind: "result",
            name,
            in_first: first.is_some(),
            in_second: second.is_some(),
        }
    };
    differing.map(difference).collect()
}

fn describe_outcome(outcome: &[u8]) -> String {
    match decode::<proto::Outcome>(outcome).and_then(|outcome| outcome.result) {
        Some(proto::outcome::Result::Rejected(rejected)) => {
            format!("rejected ({})", rejected.reason())
        }
        _ => "accepted".to_owned(),
    }
}

/// Returns the name by which operators know a record, or `None` for internal records.
fn display_name(row: &[u8], record: &[u8]) -> Option<String> {
    let within = |account: u64, name: &str| format!("{name} of account {account:012}");
    Some(match *row.first()? {
        rows::KEY | rows::KEY_USE | rows::DELETED_MATERIAL => key_id(row)?.to_string(),
        rows::GRANT => format!("{} on key {}", lower_hex(row.get(18..)?), key_id(row)?),
        rows::ACCOUNT => format!("{:012}", decode::<proto::AccountRecord>(record)?.account),
        rows::ACCESS_KEY => decode::<proto::CredentialRecord>(record)?.access_key_id,
        rows::STORED_KEY => {
            format!("{} of key {}", decode::<proto::StoredKeyRecord>(record)?.id, key_id(row)?)
        }
        rows::KMIP_CLIENT => lower_hex(&decode::<proto::KmipClientRecord>(record)?.fingerprint),
        rows::ORIGIN => decode::<proto::OriginRecord>(record)?.credential?.description(),
        rows::CERTIFICATE => decode::<proto::CertificateRecord>(record)?.fingerprint,
        rows::REVOCATION => decode::<proto::RevocationRecord>(record)?.subject?.description(),
        rows::KEY_STORE => decode::<proto::KeyStoreRecord>(record)?.id,
        rows::POLICY_TEXT => {
            let text = decode::<proto::PolicyRecord>(record)?.text;
            let words = text.split(|c: char| c.is_whitespace() || c.is_control());
            words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
        }
        rows::ALIAS => decode(record).map(|r: proto::AliasRecord| within(r.account, &r.name))?,
        rows::USER => decode(record).map(|r: proto::UserRecord| within(r.account, &r.name))?,
        rows::GROUP => decode(record).map(|r: proto::GroupRecord| within(r.account, &r.name))?,
        rows::ROLE => decode(record).map(|r: proto::RoleRecord| within(r.account, &r.name))?,
        rows::MANAGED_POLICY => {
            decode(record).map(|r: proto::ManagedPolicyRecord| within(r.account, &r.name))?
        }
        rows::OIDC_PROVIDER => {
            decode(record).map(|r: proto::OidcProviderRecord| within(r.account, &r.issuer))?
        }
        _ => return None,
    })
}

/// Returns the id of the KMS key that a row belongs to. It follows the row key's kind byte.
fn key_id(row: &[u8]) -> Option<KeyId> {
    Some(KeyId::new(row.get(2..18)?.try_into().ok()?, row[1] == 1))
}
