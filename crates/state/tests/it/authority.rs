//! The members' certificate authority is replaced in steps, so that no member is locked out.

use keystead_state::proto::command::Operation;
use keystead_state::proto::{self, Reason};

use crate::common::{TestNode, create_authority, done, rejected};

fn rotate(number: u8) -> Operation {
    let (certificate, sealed_key) = (vec![number; 40], vec![number; 40]);
    Operation::RotateAuthority(proto::RotateAuthority { certificate, sealed_key })
}

fn advance(step: u64) -> Operation {
    Operation::AdvanceAuthority(proto::AdvanceAuthority { step })
}

/// Returns the replacement step and the trusted certificates, starting with the one that signs.
fn authority_state(replica: &mut TestNode) -> (u64, Vec<u8>) {
    replica.reload();
    let authority = replica.view.authority().unwrap();
    assert_eq!(authority.certificate, authority.sealed_key, "it has its own key");
    (
        authority.step,
        authority.trusted_cas().into_iter().map(|certificate| certificate[0]).collect(),
    )
}

#[test]
fn ca_rotation_steps_are_idempotent() {
    let mut replica = TestNode::initialised();
    assert_eq!(replica.run(rotate(1)), rejected(Reason::NotInitialised));
    assert_eq!(replica.run(create_authority(1)), done());
    assert_eq!(replica.run(advance(0)), done());
    assert_eq!(authority_state(&mut replica), (0, vec![1]));
    // Repeated commands, as from a second operator or leader, change nothing.
    for operation in [rotate(2), rotate(3), advance(0)] {
        assert_eq!(replica.run(operation), done());
        assert_eq!(authority_state(&mut replica), (1, vec![1, 2]));
    }
    for _ in 0..2 {
        assert_eq!(replica.run(advance(1)), done());
        assert_eq!(authority_state(&mut replica), (2, vec![2, 1]));
    }
    assert_eq!(replica.run(advance(2)), done());
    assert_eq!(authority_state(&mut replica), (3, vec![2]));
    assert_eq!(replica.run(rotate(4)), done());
    assert_eq!(authority_state(&mut replica), (4, vec![2, 4]));
}
