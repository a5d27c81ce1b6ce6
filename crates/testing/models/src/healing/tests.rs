use super::{Bounds, Healing, Mistake};
use super::{
    KEEPS_LAST_COPY, KEEPS_VOTE, OLD_IDS_LEAVE, ORIGINAL_STAYS, STAYS_REFUSED, VOTE_RETURNS,
};
use crate::checking::{refute, verify};

const ALONE: Bounds = Bounds { damages: 2, stops: 1, has_copy: false };
const WITH_COPY: Bounds = Bounds { damages: 1, stops: 1, has_copy: true };

fn refute_with(mistake: Mistake, bounds: Bounds, promise: &'static str) {
    refute(Healing { bounds, mistake: Some(mistake) }, promise);
}

#[test]
fn healing_does_no_harm() {
    for bounds in [ALONE, WITH_COPY] {
        verify("healing", &bounds, Healing { bounds, mistake: None });
    }
}

#[test]
#[ignore = "scripts/long models"]
fn healing_does_no_harm_within_larger_bounds() {
    let bounds = Bounds { damages: 3, stops: 3, has_copy: true };
    verify("healing", &bounds, Healing { bounds, mistake: None });
}

#[test]
fn the_copy_that_evicts_its_original_is_found_in_release_0_6_0() {
    let intact_original = Bounds { damages: 0, ..WITH_COPY };
    refute_with(Mistake::Release060, intact_original, ORIGINAL_STAYS);
    refute_with(Mistake::Release060, intact_original, STAYS_REFUSED);
}

#[test]
fn the_old_id_that_keeps_the_vote_of_a_promoted_learner_is_found_in_release_0_6_0() {
    refute_with(Mistake::Release060, ALONE, VOTE_RETURNS);
    refute_with(Mistake::Release060, ALONE, OLD_IDS_LEAVE);
}

#[test]
fn a_copy_that_forgets_its_refusal_is_found() {
    refute_with(Mistake::ForgetRefusal, WITH_COPY, STAYS_REFUSED);
}

#[test]
fn a_new_id_that_chooses_its_role_early_is_found() {
    refute_with(Mistake::ChooseRoleEarly, ALONE, VOTE_RETURNS);
}

#[test]
fn a_copy_that_leaves_on_an_old_membership_is_found() {
    refute_with(Mistake::SkipBarrier, WITH_COPY, KEEPS_VOTE);
}

#[test]
fn a_copy_that_evicts_a_healed_original_is_found() {
    refute_with(Mistake::IgnoreNamesakes, WITH_COPY, ORIGINAL_STAYS);
}

#[test]
fn a_member_that_trusts_a_lost_note_is_found() {
    refute_with(Mistake::TrustLostNote, ALONE, KEEPS_LAST_COPY);
}

#[test]
fn a_copy_without_a_database_that_evicts_its_original_is_found() {
    refute_with(Mistake::TrustMissingRefusal, WITH_COPY, ORIGINAL_STAYS);
}
