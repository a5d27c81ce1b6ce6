//! Tests for concurrent commands on custom key stores.

use keystead_state_machine::Backend;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Connection, Reason};
use keystead_types::{KeyState, Origin};

use crate::common::*;

const STORE_ID: &str = "cks-1";

fn settings() -> Option<proto::KeyStoreSettings> {
    let backend = Some(Backend::Proxy(proto::ProxyBackend::default()));
    Some(proto::KeyStoreSettings { name: "store".into(), sealed_secret: vec![1], backend })
}

fn set_connection(replica: &TestNode, connection: Connection) -> Operation {
    let revision = replica.view.key_stores().get(STORE_ID).unwrap().revision;
    let (id, connection) = (STORE_ID.into(), connection.into());
    Operation::SetConnection(proto::SetConnection {
        id,
        revision,
        connection,
        ..Default::default()
    })
}

fn create_key_in_store(number: u8) -> Operation {
    let stored = Some(proto::StoredKey { store_id: STORE_ID.into(), name: "external".into() });
    let origin = Origin::ExternalKeyStore.code().into();
    Operation::CreateKey(proto::CreateKey { stored, origin, ..symmetric_key(number) })
}

fn delete_store() -> Operation {
    Operation::DeleteKeyStore(proto::DeleteKeyStore { id: STORE_ID.into() })
}

fn node_with_connected_store() -> TestNode {
    let mut replica = TestNode::initialised();
    let (id, account, settings) = (STORE_ID.into(), symmetric_key(1).account, settings());
    replica.run(Operation::CreateKeyStore(proto::CreateKeyStore { id, account, settings }));
    assert_eq!(replica.run(set_connection(&replica, Connection::Connected)), done());
    replica
}

#[test]
fn commands_authorised_before_a_disconnect_are_stale() {
    let mut replica = node_with_connected_store();
    assert_eq!(replica.run(create_key_in_store(1)), key_created(1));
    let (before, reconnect) =
        (replica.view.applied_index(), set_connection(&replica, Connection::Connected));
    assert_eq!(replica.run(set_connection(&replica, Connection::Disconnecting)), done());
    let update = proto::UpdateKeyStore { id: STORE_ID.into(), settings: settings() };
    for late in [create_key_in_store(2), Operation::UpdateKeyStore(update), delete_store()] {
        assert_eq!(replica.run_authorised_at(before, late), stale());
    }
    assert_eq!(replica.run(reconnect), stale());
    let key = replica.view.key_as_of(&key_id(1), replica.view.clock()).unwrap();
    assert_eq!(key.state, KeyState::Unavailable);
}

#[test]
fn a_key_blocks_store_deletion_and_external_key_reuse_until_deleted() {
    let mut replica = node_with_connected_store();
    for key in [1, 2] {
        assert_eq!(replica.run(create_key_in_store(key)), key_created(key));
        replica.run(schedule_deletion(key, 7));
        replica.reload();
        assert_eq!(replica.run(create_key_in_store(3)), rejected(Reason::ExternalKeyInUse));
        assert_eq!(replica.run(delete_store()), rejected(Reason::KeyStoreHasKeys));
        replica.advance_clock(8 * DAY);
        replica.run(delete_due_keys(&[key]));
    }
    assert_eq!(replica.run(delete_store()), done());
    assert_eq!(replica.run(create_key_in_store(3)), stale());
}
