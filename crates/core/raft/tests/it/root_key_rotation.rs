//! After a root key rotation, the old keys cannot decrypt newly written data.

use std::ops::Bound;
use std::sync::Arc;

use crate::common::{TestCluster, command, create_account, is_done};
use keystead_crypto::keyring::{DomainKey, Keyring, Purpose, RootKey};
use keystead_crypto::seal::{self, Seal};
use keystead_raft::traits::{Column, Order, Row, Store};
use keystead_raft::{MemStore, NodeMetadata};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{DomainKeyRecord, RotateRoot};
use keystead_state_machine::{Command, required_version};

fn state_rows(store: &MemStore) -> Vec<Row> {
    let all = (Bound::Unbounded, Bound::Unbounded);
    store.scan(Column::State, all, Order::Ascending, usize::MAX).unwrap()
}

/// Gives the keyring its next root key, and returns the command that activates this key.
fn prepare_root_key_rotation(cluster: &TestCluster, by: &Seal) -> Command {
    let next = Arc::new(cluster.keyring.generate_next_root_key().unwrap());
    let sealed = vec![by.wrap(&next, cluster.metadata.cluster_id).unwrap()];
    let keyring = Keyring::new(&next).unwrap();
    let wrapped = [&DomainKey::generate(1).unwrap(), &DomainKey::generate(2).unwrap()]
        .map(|key| keyring.wrap_domain_key(key).unwrap());
    let domain_keys = (1..).zip(wrapped);
    let operation = Operation::RotateRoot(RotateRoot {
        sealed_roots: sealed.iter().cloned().map(Into::into).collect(),
        replaced: cluster
            .metadata
            .wrapped_root_keys
            .iter()
            .map(|root| root.seal_id.clone())
            .collect(),
        domain_keys: domain_keys
            .map(|(epoch, wrapped)| DomainKeyRecord { epoch, wrapped, ..Default::default() })
            .collect(),
    });
    cluster.keyring.add_pending_root_key(next, sealed);
    Command { version: required_version(&operation), ..command(operation) }
}

#[tokio::test]
async fn old_root_key_cannot_decrypt_data_written_after_rotation() {
    let (root, [old, new]) =
        (RootKey::generate().unwrap(), [(); 2].map(|()| Seal::in_memory().unwrap()));
    let thief = Keyring::new(&root).unwrap();
    let reads = |(key, value): &Row| thief.decrypt_value(Purpose::StateValue, key, value).is_ok();
    let mut cluster = TestCluster::with_root_key(&root);
    cluster.metadata.wrapped_root_keys =
        vec![old.wrap(&root, cluster.metadata.cluster_id).unwrap()];
    let store = Arc::new(MemStore::new());
    cluster.metadata.write(&*store).unwrap();
    let node = cluster.bootstrap(store.clone()).await;
    let (_, first) = node.propose(create_account(1)).await.unwrap();
    let before = state_rows(&store);
    assert!(before.iter().any(reads));

    let (outcome, _) = node.propose(prepare_root_key_rotation(&cluster, &new)).await.unwrap();
    assert!(is_done(&outcome), "{outcome:?}");
    let (_, second) = node.propose(create_account(2)).await.unwrap();
    node.shutdown().await.unwrap();
    let written: Vec<Row> =
        state_rows(&store).into_iter().filter(|row| !before.contains(row)).collect();
    assert!(written.len() > 2 && !written.iter().any(reads));

    // The disk no longer has the wrapped form of the old root key.
    let former = &cluster.metadata.wrapped_root_keys[0].ciphertext;
    let all = (Bound::Unbounded, Bound::Unbounded);
    let identity = store.scan(Column::RaftMeta, all, Order::Ascending, usize::MAX).unwrap();
    let holds = |(_, value): &Row| value.windows(former.len()).any(|part| part == former);
    assert!(!identity.is_empty() && !identity.iter().any(holds));

    // The new seal alone unseals the node, and the old seal does not.
    let format = NodeMetadata::read(&*store).unwrap().unwrap();
    assert!(seal::unseal(&[old], &format.wrapped_root_keys, format.cluster_id).is_err());
    let root = seal::unseal(&[new], &format.wrapped_root_keys, format.cluster_id).unwrap();
    cluster.keyring = Arc::new(Keyring::new(&root).unwrap());
    let node = cluster.start(store).await.unwrap();
    let view = node.view();
    assert_eq!(crate::common::creation_index(&view, 1), Some(first));
    assert_eq!(crate::common::creation_index(&view, 2), Some(second));
}
