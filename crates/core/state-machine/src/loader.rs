//! Builds a View from stored rows.
//!
//! ```text
//! rows ─► RowParser (any number, side by side) ─► ViewLoader (in the order of the rows) ─► View
//! ```
//!
//! Keys, aliases and grants are most of a large state. A parser does nearly all their work, and the
//! loader builds their indexes in one step.

use std::mem::take;
use std::ops::RangeInclusive;
use std::sync::Arc;

use rpds::HashTrieMapSync;

use crate::digest::RowHash;
use crate::grant_index::SharedPrincipals;
use crate::model::{Alias, Grant};
use crate::records::{self, UnreadableState};
use crate::stored::{Load, decode, kind_of};
use crate::transition::Transition;
use crate::view::{InternedPolicy, KeyEntry, View};
use crate::{CLUSTER_VERSION, ROW_TAGS, proto, rows};

/// The tags of the rows in each phase. A phase needs a parser that was made after the phase before
/// it was loaded, because keys refer to policies.
pub const LOAD_PHASES: [RangeInclusive<u8>; 2] =
    [*ROW_TAGS.start()..=rows::KEY - 1, rows::KEY..=*ROW_TAGS.end()];

#[derive(Clone)]
pub struct RowParser {
    policies: HashTrieMapSync<[u8; 32], InternedPolicy>,
    principals: SharedPrincipals,
}

pub struct ParsedRow {
    tag: u8,
    record: Record,
}

enum Record {
    Key(KeyEntry),
    Alias(Alias, RowHash),
    Grant(Arc<Grant>, RowHash),
    Other { load: Load, name: &'static str, row: Vec<u8>, value: Vec<u8> },
}

impl RowParser {
    /// # Errors
    /// This version does not understand the row or its record.
    pub fn parse(&mut self, row: Vec<u8>, value: Vec<u8>) -> Result<ParsedRow, UnreadableState> {
        let kind = kind_of(&row).ok_or(UnreadableState::CorruptRecord("unknown"))?;
        let (tag, name) = (row[0], kind.name);
        // The cluster's row comes first, so before any row that only a newer version knows.
        if tag == rows::CLUSTER
            && let Some(proto::ClusterRecord { version, .. }) = decode(&value)
            && version > CLUSTER_VERSION
        {
            return Err(UnreadableState::TooNew { needed: version, supported: CLUSTER_VERSION });
        }
        let record = match kind.load {
            Some(load) => Record::Other { load, name, row, value },
            None => self.parse_in_bulk(tag, &value).ok_or(UnreadableState::CorruptRecord(name))?,
        };
        Ok(ParsedRow { tag, record })
    }

    fn parse_in_bulk(&mut self, tag: u8, value: &[u8]) -> Option<Record> {
        match tag {
            rows::KEY => {
                let record: proto::KeyRecord = decode(value)?;
                let policy = self.policies.get(&<[u8; 32]>::try_from(&*record.policy_id).ok()?)?;
                let key = records::read_key(record, policy.policy.clone())?;
                let hash = RowHash::of(&rows::key(&key.id), &records::encode_key(&key));
                Some(Record::Key(KeyEntry { key: Arc::new(key), hash }))
            }
            rows::ALIAS => {
                let alias = records::read_alias(&decode(value)?)?;
                let row = rows::alias(alias.account, &alias.name);
                let hash = RowHash::of(&row, &records::encode_alias(&alias));
                Some(Record::Alias(alias, hash))
            }
            rows::GRANT => {
                let grant = records::read_grant(decode(value)?)?;
                let row = rows::grant(&grant.key, &grant.id);
                let hash = RowHash::of(&row, &records::encode_grant(&grant));
                Some(Record::Grant(self.principals.share(grant), hash))
            }
            _ => None,
        }
    }
}

#[derive(Default)]
pub struct ViewLoader {
    view: View,
    /// The kind of the last row. Only records of that kind wait for their indexes.
    tag: u8,
    keys: Vec<KeyEntry>,
    aliases: Vec<Alias>,
    grants: Vec<Arc<Grant>>,
}

impl ViewLoader {
    /// Starts a View that includes the log up to the index `applied`.
    pub fn new(applied: u64) -> Self {
        Self { view: View::empty().with_applied_index(applied), ..Self::default() }
    }

    pub fn parser(&self) -> RowParser {
        RowParser { policies: self.view.policies.clone(), principals: SharedPrincipals::default() }
    }

    /// # Errors
    /// The record is malformed, or refers to one that is missing.
    pub fn add(&mut self, ParsedRow { tag, record }: ParsedRow) -> Result<(), UnreadableState> {
        if tag != self.tag {
            self.index_waiting_records();
            self.tag = tag;
        }
        match record {
            Record::Key(entry) => {
                self.view.digest.add(entry.hash);
                self.keys.push(entry);
            }
            Record::Alias(alias, hash) => {
                self.view.digest.add(hash);
                self.aliases.push(alias);
            }
            Record::Grant(grant, hash) => {
                self.view.digest.add(hash);
                self.grants.push(grant);
            }
            Record::Other { load, name, row, value } => {
                load(&mut self.transition(), &row, &value)
                    .ok_or(UnreadableState::CorruptRecord(name))?;
            }
        }
        Ok(())
    }

    /// The rows that this would write are discarded: they are already stored.
    fn transition(&mut self) -> Transition<'_> {
        let applied = self.view.applied_index;
        Transition::new(&mut self.view, applied)
    }

    fn index_waiting_records(&mut self) {
        let (keys, aliases) = (take(&mut self.keys), take(&mut self.aliases));
        self.transition().load_keys(keys);
        self.transition().load_aliases(aliases);
        self.view.grants.extend(take(&mut self.grants));
    }

    /// # Errors
    /// An entity of IAM refers to one that is missing.
    pub fn finish(mut self) -> Result<View, UnreadableState> {
        self.index_waiting_records();
        if !self.view.iam.is_consistent() {
            return Err(UnreadableState::CorruptRecord("incomplete IAM"));
        }
        Ok(self.view)
    }
}

impl View {
    /// Builds a View from stored rows, on one thread.
    ///
    /// # Errors
    /// Fails if this version does not understand a row or record.
    pub fn from_rows(
        rows: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>,
        applied: u64,
    ) -> Result<Self, UnreadableState> {
        let mut loader = ViewLoader::new(applied);
        let mut parser = loader.parser();
        for (row, value) in rows {
            if row.first() != Some(&loader.tag) {
                parser = loader.parser();
            }
            loader.add(parser.parse(row, value)?)?;
        }
        loader.finish()
    }
}
