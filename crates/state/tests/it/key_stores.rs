//! Tests for concurrent commands on custom key stores.

use keystead_state::Backend;
use keystead_state::proto::command::Operation;
use keystead_state::proto::{self, Connection, Reason};
use keystead_types::{KeyState, Origin};

use crate::common::*;

const ID: &str = "cks-1";

fn settings() -> Option<proto::KeyStoreSettings> {
    let backend = Some(Backend::Proxy(proto::ProxyBackend::default()));
    Some(proto::KeyStoreSettings { name: "store".into(), sealed_secret: vec![1], backend })
}

fn set_connection(replica: &TestNode, connection: Connection) -> Operation {
    let revision = replica.view.key_stores().get(ID).unwrap().revision;
    let (id, connection) = (ID.into(), connection.into());
    Operation::SetConnection(proto::SetConnection {
        id,
        revision,
        connection,
        ..Default::default()
    })
}

fn create_key_in_store(number: u8) -> Operation {
    let stored = Some(proto::StoredKey { store_id: ID.into(), name: "external".into() });
    let origin = Origin::ExternalKeyStore.code().into();
    Operation::CreateKey(proto::CreateKey { stored, origin, ..symmetric_key(number) })
}

fn delete() -> Operation {
    Operation::DeleteKeyStore(proto::DeleteKeyStore { id: ID.into() })
}

fn connected() -> TestNode {
    let mut replica = TestNode::initialised();
    let (id, account, settings) = (ID.into(), symmetric_key(1).account, settings());
    replica.run(Operation::CreateKeyStore(proto::CreateKeyStore { id, account, settings }));
    assert_eq!(replica.run(set_connection(&replica, Connection::Connected)), done());
    replica
}

#[test]
fn commands_authorised_before_a_disconnect_are_stale() {
    let mut replica = connected();
    assert_eq!(replica.run(create_key_in_store(1)), created(1));
    let (before, reconnect) =
        (replica.view.applied(), set_connection(&replica, Connection::Connected));
    assert_eq!(replica.run(set_connection(&replica, Connection::Disconnecting)), done());
    let update = proto::UpdateKeyStore { id: ID.into(), settings: settings() };
    for late in [create_key_in_store(2), Operation::UpdateKeyStore(update), delete()] {
        assert_eq!(replica.run_authorised_at(before, late), stale());
    }
    assert_eq!(replica.run(reconnect), stale());
    let key = replica.view.key_as_of(&key_id(1), replica.view.clock()).unwrap();
    assert_eq!(key.state, KeyState::Unavailable);
}

#[test]
fn a_key_blocks_store_deletion_and_external_key_reuse_until_deleted() {
    let mut replica = connected();
    for key in [1, 2] {
        assert_eq!(replica.run(create_key_in_store(key)), created(key));
        replica.run(schedule_deletion(key, 7));
        replica.reload();
        assert_eq!(replica.run(create_key_in_store(3)), rejected(Reason::ExternalKeyInUse));
        assert_eq!(replica.run(delete()), rejected(Reason::KeyStoreHasKeys));
        replica.advance_clock(8 * DAY);
        replica.run(delete_due(&[key]));
    }
    assert_eq!(replica.run(delete()), done());
    assert_eq!(replica.run(create_key_in_store(3)), stale());
}
