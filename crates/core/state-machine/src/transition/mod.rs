//! Every change to a View goes through [`Transition`], which updates the indices and the digest and
//! records the changed rows.

mod audit;
mod credentials;
mod iam;
mod keys;
mod lineage;
mod operators;
mod regions;
mod salvage;
mod setup;
mod stored_keys;
mod strict_archive;
mod transit;

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_types::{KeyId, UnixMillis};
use prost::Message;

use crate::digest::RowHash;
use crate::erasures::{ErasureReport, MaterialDeletion};
use crate::forward_access_calls::ForwardedCall;
use crate::key_stores::KeyStore;
use crate::model::{AccessKey, Account, Cluster, DomainKey, IdentityUse, Policy, StoredCa};
use crate::records;
use crate::request_results::{RequestResult, ResultChunk, chunk_number};
use crate::rows::{self, RowChange};
use crate::view::{InternedPolicy, View};

pub(crate) use regions::change_message;

/// Most commands change no more rows than this.
const USUAL_ROWS: usize = 6;

/// The View that a command is changing, and the rows changed so far.
pub(crate) struct Transition<'v> {
    pub(crate) view: &'v mut View,
    changes: Vec<RowChange>,
    /// The command's short request id. Unlike a log index, it is not reused after a rollback.
    pub(crate) command_tag: u64,
}

impl<'v> Transition<'v> {
    /// Starts changing `view` for the log entry at `index`.
    pub(crate) fn new(view: &'v mut View, index: u64) -> Self {
        view.applied_index = index;
        Self { view, changes: Vec::with_capacity(USUAL_ROWS), command_tag: 0 }
    }

    /// The log index of the command being applied.
    pub(crate) fn index(&self) -> u64 {
        self.view.applied_index
    }

    pub(crate) fn finish(self) -> Vec<RowChange> {
        self.changes
    }

    /// Writes a row. `old` is the record that is replaced, if any.
    fn put_row(&mut self, key: Vec<u8>, old: Option<Vec<u8>>, new: Vec<u8>) {
        let old = old.map(|old| RowHash::of(&key, &old));
        self.replace_row(key, old.unwrap_or_default(), new);
    }

    /// Writes a row in place of one whose hash is known, and returns the new hash.
    fn replace_row(&mut self, key: Vec<u8>, old: RowHash, new: Vec<u8>) -> RowHash {
        let hash = RowHash::of(&key, &new);
        self.view.digest.subtract(old);
        self.view.digest.add(hash);
        self.changes.push(RowChange { key, value: Some(new) });
        hash
    }

    /// Deletes a row. `old` is the record that is deleted, if any.
    fn delete_row(&mut self, key: Vec<u8>, old: Option<Vec<u8>>) {
        if let Some(old) = old {
            self.view.digest.subtract(RowHash::of(&key, &old));
        }
        self.changes.push(RowChange { key, value: None });
    }

    pub(crate) fn put_cluster(&mut self, cluster: Cluster) {
        self.view.cluster = Some(Arc::new(cluster));
        self.write_cluster_row();
    }

    fn write_cluster_row(&mut self) {
        let Some(cluster) = self.view.cluster.as_deref() else { return };
        let record = records::encode_cluster(cluster, self.view.clock);
        self.view.cluster_hash = self.replace_row(rows::cluster(), self.view.cluster_hash, record);
    }

    /// Moves the replicated clock forward. Only an operator sets it back.
    pub(crate) fn advance_clock(&mut self, time: UnixMillis) {
        if time > self.view.clock {
            self.view.clock = time;
            self.write_cluster_row();
        }
    }

    /// Records the current time as the start of key usage tracking, unless tracking has started.
    pub(crate) fn start_usage_tracking(&mut self) {
        let Some(cluster) = self.view.cluster.as_deref() else { return };
        if cluster.usage_tracked_since.is_none() {
            let usage_tracked_since = Some(self.view.clock);
            self.put_cluster(Cluster { usage_tracked_since, ..cluster.clone() });
        }
    }

    pub(crate) fn put_domain_key(&mut self, key: DomainKey) {
        let old = self.view.domain_key(key.epoch).map(records::encode_domain_key);
        self.put_row(rows::domain_key(key.epoch), old, records::encode_domain_key(&key));
        self.view.domain_keys.insert_mut(key.epoch, Arc::new(key));
    }

    pub(crate) fn put_ca(&mut self, authority: StoredCa) {
        let old = self.view.ca().map(records::encode_ca);
        self.put_row(rows::ca(), old, records::encode_ca(&authority));
        self.view.ca = Some(Arc::new(authority));
    }

    pub(crate) fn put_account(&mut self, account: Account) {
        let old = self.view.account(account.id).map(records::encode_account);
        self.put_row(rows::account(account.id), old, records::encode_account(&account));
        self.view.accounts.insert_mut(account.id, account);
    }

    pub(crate) fn put_access_key(&mut self, credential: AccessKey) {
        if !credential.active {
            self.remove_tokens_issued_by(&credential);
        }
        let row = rows::access_key(&credential.id);
        let old = self.view.access_key(&credential.id).map(|old| records::encode_access_key(old));
        self.put_row(row, old, records::encode_access_key(&credential));
        let owner = (credential.account, credential.user, credential.id.clone());
        self.view.iam.access_keys.insert_mut(owner);
        self.view.access_keys.insert_mut(credential.id.clone(), Arc::new(credential));
    }

    /// Returns the interned policy with this text, storing it first if it is new.
    pub(crate) fn intern_policy_text(&mut self, text: &str) -> Arc<Policy> {
        let id = keystead_crypto::digest::sha256(text.as_bytes());
        match self.view.policies.get(&id) {
            Some(shared) => shared.policy.clone(),
            None => self.intern_policy(Policy::new(text, BTreeMap::new())),
        }
    }

    /// Returns the shared instance of `policy`, storing it first if it is new.
    pub(crate) fn intern_policy(&mut self, policy: Policy) -> Arc<Policy> {
        if let Some(shared) = self.view.policies.get(&policy.id) {
            return shared.policy.clone();
        }
        let policy = Arc::new(policy);
        self.put_policy(policy.clone());
        policy
    }

    /// Stores a policy that is not stored yet.
    pub(crate) fn put_policy(&mut self, policy: Arc<Policy>) {
        self.put_row(rows::policy_text(&policy.id), None, records::encode_policy(&policy));
        self.view.policies.insert_mut(policy.id, InternedPolicy { policy, refcount: 0 });
    }

    pub(crate) fn put_deleted_material(&mut self, lost: MaterialDeletion) {
        let old =
            self.view.erasures.last_deletion(&lost.key).map(|old| old.to_record().encode_to_vec());
        self.put_row(rows::deleted_material(&lost.key), old, lost.to_record().encode_to_vec());
        self.view.erasures.put_deletion(lost);
    }

    /// Removes the record that says that key material of `key` was deleted.
    pub(crate) fn remove_deleted_material(&mut self, key: &KeyId) {
        let old = self.view.erasures.last_deletion(key).map(|old| old.to_record().encode_to_vec());
        self.delete_row(rows::deleted_material(key), old);
        self.view.erasures.remove_deletion(key);
    }

    pub(crate) fn put_erasure_report(&mut self, erased: ErasureReport) {
        let old =
            self.view.erasures.stored_report(erased).map(|old| old.to_record().encode_to_vec());
        self.put_row(
            rows::erasure_report(erased.node, erased.through_index),
            old,
            erased.to_record().encode_to_vec(),
        );
        self.view.erasures.put_erasure_report(erased);
    }

    pub(crate) fn remove_erasure_report(&mut self, erased: ErasureReport) {
        let old =
            self.view.erasures.stored_report(erased).map(|old| old.to_record().encode_to_vec());
        self.delete_row(rows::erasure_report(erased.node, erased.through_index), old);
        self.view.erasures.remove_erasure_report(erased);
    }

    pub(crate) fn put_forwarded_call(&mut self, forwarding: ForwardedCall) {
        let record = forwarding.to_record().encode_to_vec();
        let old = self.view.forwarded_calls.contains(&forwarding).then(|| record.clone());
        self.put_row(rows::forwarded_call(forwarding.signed_at, &forwarding.digest), old, record);
        self.view.forwarded_calls.put(forwarding);
    }

    pub(crate) fn remove_forwarded_call(&mut self, forwarding: ForwardedCall) {
        let record = || forwarding.to_record().encode_to_vec();
        let old = self.view.forwarded_calls.contains(&forwarding).then(record);
        self.delete_row(rows::forwarded_call(forwarding.signed_at, &forwarding.digest), old);
        self.view.forwarded_calls.remove(forwarding);
    }

    pub(crate) fn put_key_store(&mut self, store: KeyStore) {
        let old =
            self.view.key_stores.by_id.get(&store.id).map(|old| old.to_record().encode_to_vec());
        self.put_row(rows::key_store(&store.id), old, store.to_record().encode_to_vec());
        self.view.key_stores.by_id.insert_mut(store.id.clone(), Arc::new(store));
    }

    pub(crate) fn remove_key_store(&mut self, id: &str) {
        let old = self.view.key_stores.by_id.get(id).map(|old| old.to_record().encode_to_vec());
        self.delete_row(rows::key_store(id), old);
        self.view.key_stores.by_id.remove_mut(id);
    }

    pub(crate) fn put_identity_use(&mut self, reported: IdentityUse) {
        let old = self
            .view
            .last_identity_uses
            .get(&reported.id)
            .map(|old| old.to_record().encode_to_vec());
        self.put_row(rows::identity_use(&reported.id), old, reported.to_record().encode_to_vec());
        self.view.last_identity_uses.insert_mut(reported.id.clone(), reported);
    }

    /// Removes the record of when an access key or role was last used, once it is deleted.
    pub(crate) fn remove_identity_use(&mut self, id: &str) {
        if let Some(old) = self.view.last_identity_uses.get(id) {
            self.delete_row(rows::identity_use(id), Some(old.to_record().encode_to_vec()));
            self.view.last_identity_uses.remove_mut(id);
        }
    }

    /// Increments or decrements a policy's reference count, and deletes the policy at zero.
    pub(crate) fn adjust_policy_refcount(&mut self, id: &[u8; 32], add: bool) {
        let Some(shared) = self.view.policies.get_mut(id) else { return };
        shared.refcount = if add { shared.refcount + 1 } else { shared.refcount.saturating_sub(1) };
        if shared.refcount == 0 {
            let record = records::encode_policy(&shared.policy);
            self.view.policies.remove_mut(id);
            self.delete_row(rows::policy_text(id), Some(record));
        }
    }

    /// Appends a command's result to its chunk (one row that holds many results). The digest adds
    /// each result separately; otherwise every command would hash the whole chunk again.
    pub(crate) fn put_request_result(&mut self, request: &RequestResult) {
        let number = chunk_number(request.index);
        if !self.view.request_chunks.contains_key(&number) {
            self.view.request_chunks.insert_mut(number, Arc::default());
        }
        let Some(chunk) = self.view.request_chunks.get_mut(&number) else { return };
        let chunk = Arc::make_mut(chunk);
        let record = chunk.push(request);
        self.view.request_log_indexes.insert(request.id, request.index);
        let key = rows::request_chunk(number);
        self.view.digest.add(RowHash::of(&key, record));
        self.changes.push(RowChange { key, value: Some(chunk.encoded_record().to_vec()) });
    }

    pub(crate) fn load_request_chunk(&mut self, number: u64, chunk: ResultChunk) {
        let key = rows::request_chunk(number);
        for request in chunk.results() {
            self.view.digest.add(RowHash::of(&key, &request.to_record().encode_to_vec()));
            self.view.request_log_indexes.insert(request.id, request.index);
        }
        self.view.request_chunks.insert_mut(number, Arc::new(chunk));
    }

    pub(crate) fn remove_request_chunk(&mut self, number: u64) {
        let Some(chunk) = self.view.request_chunks.get(&number).cloned() else { return };
        let key = rows::request_chunk(number);
        for request in chunk.results() {
            self.view.digest.subtract(RowHash::of(&key, &request.to_record().encode_to_vec()));
            // An expired request may have been sent again, and then also appears in a later chunk.
            if self.view.request_log_indexes.get(&request.id) == Some(&request.index) {
                self.view.request_log_indexes.remove(&request.id);
            }
        }
        self.view.request_chunks.remove_mut(&number);
        self.changes.push(RowChange { key, value: None });
    }
}
