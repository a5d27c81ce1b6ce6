//! A peer Region may have a newer cluster version. A cluster at version 8 must apply that peer's
//! messages exactly as the first release does.

use crate::common::*;
use crate::regions::{KEY, REGION_A, REGION_B, TwoRegions, replicate};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{FailOver, ReplicateKey};

#[test]
fn changes_discarded_by_failover_are_recorded_from_version_9() {
    for (version, is_recorded) in [(8, false), (9, true)] {
        let mut regions = TwoRegions::replicated();
        regions.region_a.raise_version_to(version);
        regions.region_b.raise_version_to(9);
        regions.region_a.run(enable_rotation(KEY, 100));
        regions
            .region_b
            .run(Operation::FailOver(FailOver { region: REGION_A.into(), keys: Vec::new() }));
        regions.deliver_all();
        let related = regions.key_in_a().multi_region.as_deref().unwrap();
        assert_eq!(related.primary.as_str(), REGION_B);
        assert_eq!(related.discarded_changes.is_some(), is_recorded, "version {version}");
    }
}

#[test]
fn a_replica_with_newer_policy_syntax_is_accepted_from_version_9() {
    let guest = r#""Principal":{"AWS":"arn:aws:sts::111122223333:federated-user/guest"}"#;
    let month = r#""Principal":"*","Condition":{"DateLessThan":{"aws:CurrentTime":"2999-01"}}"#;
    for (part, version) in [(guest, 8), (guest, 9), (month, 8), (month, 9)] {
        let mut regions = TwoRegions::connected();
        regions.region_a.raise_version_to(9);
        regions.region_b.raise_version_to(version);
        let Operation::ReplicateKey(offer) = replicate(REGION_B) else { unreachable!() };
        let rest = r#""Effect":"Allow","Action":"kms:*","Resource":"*""#;
        let policy = format!(r#"{{"Statement":{{{rest},{part}}}}}"#);
        let offer = Operation::ReplicateKey(ReplicateKey { policy, ..offer });
        assert_eq!(regions.region_a.run(offer), done());
        regions.deliver_all();
        assert_eq!(regions.region_b.view.key(&key_id(KEY)).is_some(), version == 9, "{part}");
    }
}
