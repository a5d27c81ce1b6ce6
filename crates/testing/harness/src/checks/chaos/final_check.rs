//! The final check of a chaos run: queries every node for every key and every ciphertext.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use fastrand::Rng;
use keystead_api::Wire;
use tokio::task::JoinHandle;

use super::recording_client::{Ciphertext, ClientLog, ClientSettings, RecordingClient};
use crate::cluster::{Cluster, NODES};
use crate::history::{KeyState, ObservedResult, Operation, OperationKind};

const CLIENTS_PER_NODE: usize = 8;

const SETTINGS: ClientSettings = ClientSettings {
    wire: Wire::Proto,
    request_timeout: Duration::from_secs(10),
    retry_timeout: Duration::from_secs(30),
};

#[derive(Default)]
pub(super) struct FinalCheckResult {
    pub(super) log: ClientLog,
    /// The DescribeKey results from all nodes, read before this check enables the disabled keys.
    pub(super) final_reads: Vec<Operation>,
    pub(super) key_count: usize,
    /// The number of successful decryptions, summed over all nodes.
    pub(super) decryption_count: usize,
    pub(super) violations: Vec<String>,
}

pub(super) struct FinalChecker<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) run_start: Instant,
    pub(super) next_client_number: usize,
}

type KeyIds = BTreeSet<Arc<str>>;

impl FinalChecker<'_> {
    /// Lists and describes all keys on all nodes, enables them, and decrypts all ciphertexts on all
    /// nodes.
    pub(super) async fn run(mut self, before: &ClientLog) -> Result<FinalCheckResult> {
        let mut final_check = FinalCheckResult::default();
        let made =
            before.history.iter().filter(|operation| operation.kind == OperationKind::Create);
        let made = made.filter(|operation| operation.observed == ObservedResult::Success);
        let acknowledged: KeyIds = made.map(|operation| operation.key.clone()).collect();

        let all = self.list_keys(&acknowledged, &mut final_check).await;
        self.describe_keys(&all, &acknowledged, &mut final_check).await?;
        let disabled = |final_reads: &&Operation| {
            final_reads.observed == ObservedResult::State(KeyState::Disabled)
        };
        let disabled = final_check.final_reads.iter().filter(disabled);
        let disabled: KeyIds = disabled.map(|final_reads| final_reads.key.clone()).collect();
        self.enable_keys(disabled, &mut final_check).await?;
        self.decrypt_all(&before.ciphertexts, &mut final_check).await?;
        final_check.key_count = all.len();
        Ok(final_check)
    }

    /// Returns all listed keys. The nodes' lists must be equal and include every acknowledged key.
    async fn list_keys(
        &mut self,
        acknowledged: &KeyIds,
        final_check: &mut FinalCheckResult,
    ) -> KeyIds {
        let mut lists = Vec::<KeyIds>::new();
        for node in 0..NODES {
            let mut caller = self.new_client([node]);
            let listed = caller.list_keys().await;
            final_check.log.merge(caller.log);
            let Some(listed) = listed else {
                final_check.violations.push(format!("node {node} does not list its keys"));
                continue;
            };
            let listed = listed.into_iter().collect();
            for lost in acknowledged.difference(&listed) {
                final_check.violations.push(format!("node {node} does not list {lost}"));
            }
            lists.push(listed);
        }
        if lists.iter().any(|list| *list != lists[0]) {
            final_check.violations.push("the nodes list different keys".into());
        }
        lists.into_iter().flatten().collect()
    }

    /// Describes each key on each node. Each CreateKey used a unique description, so two keys with
    /// the same description mean that a retry created a second key. The history keeps only the
    /// reads of keys whose creation was acknowledged.
    async fn describe_keys(
        &mut self,
        keys: &KeyIds,
        acknowledged: &KeyIds,
        final_check: &mut FinalCheckResult,
    ) -> Result<()> {
        let keys: Vec<_> = keys.iter().cloned().collect();
        let mut tasks = Vec::new();
        for (node, part) in chunks_per_node(&keys) {
            let mut caller = self.new_client([node]);
            tasks.push(tokio::spawn(async move {
                let mut descriptions = Vec::new();
                for key in part {
                    let description = caller.describe_with_retries(&key).await;
                    descriptions.extend(description.map(|description| (description, key)));
                }
                (caller.log, descriptions)
            }));
        }
        let mut made = BTreeMap::<String, KeyIds>::new();
        for (mut log, descriptions) in join_tasks(tasks).await? {
            log.history.retain(|operation| acknowledged.contains(&operation.key));
            final_check.final_reads.extend(log.history.iter().cloned());
            final_check.log.merge(log);
            for (description, key) in descriptions {
                made.entry(description).or_default().insert(key);
            }
        }
        for (description, keys) in made.iter().filter(|(_, keys)| keys.len() > 1) {
            let text = format!("{description:?} was made {} times: {keys:?}", keys.len());
            final_check.violations.push(text);
        }
        Ok(())
    }

    async fn enable_keys(
        &mut self,
        keys: KeyIds,
        final_check: &mut FinalCheckResult,
    ) -> Result<()> {
        let keys: Vec<_> = keys.into_iter().collect();
        let mut tasks = Vec::new();
        for part in keys.chunks(keys.len().div_ceil(CLIENTS_PER_NODE).max(1)) {
            let (mut caller, part) = (self.new_client(0..NODES), part.to_vec());
            tasks.push(tokio::spawn(async move {
                let mut failed = Vec::new();
                for key in part {
                    if !caller.enable(&key).await {
                        failed.push(format!("{key} cannot be enabled in the end"));
                    }
                }
                (caller.log, failed)
            }));
        }
        for (log, failed) in join_tasks(tasks).await? {
            final_check.log.merge(log);
            final_check.violations.extend(failed);
        }
        Ok(())
    }

    async fn decrypt_all(
        &mut self,
        encrypted: &[Arc<Ciphertext>],
        final_check: &mut FinalCheckResult,
    ) -> Result<()> {
        let mut tasks = Vec::new();
        for (node, part) in chunks_per_node(encrypted) {
            let mut caller = self.new_client([node]);
            tasks.push(tokio::spawn(async move {
                let (mut decrypted, mut failed) = (0, Vec::new());
                for encrypted in part {
                    if caller.decrypt_with_retries(&encrypted).await {
                        decrypted += 1;
                    } else {
                        let key = &encrypted.key;
                        failed.push(format!("node {node} does not open a ciphertext of {key}"));
                    }
                }
                (caller.log, (decrypted, failed))
            }));
        }
        for (log, (decrypted, failed)) in join_tasks(tasks).await? {
            final_check.log.merge(log);
            final_check.decryption_count += decrypted;
            final_check.violations.extend(failed);
        }
        Ok(())
    }

    fn new_client(&mut self, nodes: impl IntoIterator<Item = usize>) -> RecordingClient {
        let number = self.next_client_number;
        self.next_client_number += 1;
        let rng = Rng::with_seed(number as u64);
        RecordingClient::new(self.cluster, nodes, number, SETTINGS, self.run_start, rng)
    }
}

/// Splits `items` into one chunk per client, and repeats the chunks for each node.
fn chunks_per_node<T: Clone>(items: &[T]) -> impl Iterator<Item = (usize, Vec<T>)> {
    let size = items.len().div_ceil(CLIENTS_PER_NODE).max(1);
    (0..NODES).flat_map(move |node| items.chunks(size).map(move |part| (node, part.to_vec())))
}

async fn join_tasks<T>(tasks: Vec<JoinHandle<T>>) -> Result<Vec<T>> {
    let mut results = Vec::new();
    for task in tasks {
        results.push(task.await?);
    }
    Ok(results)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_cover_all_items_for_each_node() {
        for count in [0, 1, 7, 8, 9, 100] {
            let items: Vec<_> = (0..count).collect();
            for node in 0..NODES {
                let got = chunks_per_node(&items)
                    .filter(|(of, _)| *of == node)
                    .flat_map(|(_, part)| part);
                assert_eq!(got.collect::<Vec<_>>(), items);
            }
        }
    }
}
