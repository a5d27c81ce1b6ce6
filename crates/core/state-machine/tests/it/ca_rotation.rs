//! The members' certificate authority is replaced in steps, so that no member is locked out.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Reason};

use crate::common::{TestNode, create_ca, done, rejected};

fn rotate_ca(number: u8) -> Operation {
    let (certificate, sealed_key) = (vec![number; 40], vec![number; 40]);
    Operation::RotateAuthority(proto::RotateAuthority { certificate, sealed_key })
}

fn advance_ca_rotation(step: u64) -> Operation {
    Operation::AdvanceAuthority(proto::AdvanceAuthority { step })
}

/// Returns the replacement step and the trusted certificates, starting with the one that signs.
fn ca_state(replica: &mut TestNode) -> (u64, Vec<u8>) {
    replica.reload();
    let authority = replica.view.ca().unwrap();
    assert_eq!(authority.certificate, authority.encrypted_key, "it has its own key");
    (
        authority.ca_rotation_step,
        authority.trusted_cas().into_iter().map(|certificate| certificate[0]).collect(),
    )
}

#[test]
fn ca_rotation_steps_are_idempotent() {
    let mut replica = TestNode::initialised();
    assert_eq!(replica.run(rotate_ca(1)), rejected(Reason::NotInitialised));
    assert_eq!(replica.run(create_ca(1)), done());
    assert_eq!(replica.run(advance_ca_rotation(0)), done());
    assert_eq!(ca_state(&mut replica), (0, vec![1]));
    // Repeated commands, as from a second operator or leader, change nothing.
    for operation in [rotate_ca(2), rotate_ca(3), advance_ca_rotation(0)] {
        assert_eq!(replica.run(operation), done());
        assert_eq!(ca_state(&mut replica), (1, vec![1, 2]));
    }
    for _ in 0..2 {
        assert_eq!(replica.run(advance_ca_rotation(1)), done());
        assert_eq!(ca_state(&mut replica), (2, vec![2, 1]));
    }
    assert_eq!(replica.run(advance_ca_rotation(2)), done());
    assert_eq!(ca_state(&mut replica), (3, vec![2]));
    assert_eq!(replica.run(rotate_ca(4)), done());
    assert_eq!(ca_state(&mut replica), (4, vec![2, 4]));
}
