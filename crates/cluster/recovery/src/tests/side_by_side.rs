//! Restores beside a cluster that still runs.

use std::collections::BTreeSet;

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{IncarnationCause, RaiseVersion, RevokeSessions, Tick};
use keystead_state_machine::{CLUSTER_VERSION, LINEAGE_VERSION};
use keystead_types::UnixMillis;

use super::cluster::{
    Cluster, listed_revocations, plan_for, proposal, serving_node, survey_of_archives,
};
use crate::{Action, SourceKind, Survey};

/// Restores the first of the archives.
fn restore(id: u64, archives: &[&Cluster], running: &[&Cluster]) -> Cluster {
    let running = BTreeSet::from_iter(running.iter().map(|one| one.view.incarnation()));
    let choice = survey_of_archives(archives).choice_sparing(&archives[0].view, &running);
    archives[0].begin(id, IncarnationCause::Restore, choice)
}

fn replaces(one: &Cluster, other: &Cluster) -> bool {
    one.view.lineage().ancestry().replacement_of(other.view.incarnation()).is_some()
}

fn count_contenders(survey: &Survey) -> usize {
    survey.contenders(&survey.plan(survey.propose(|_| true).unwrap())).len()
}

fn idle_for(minutes: u64, cluster: &Cluster) -> Cluster {
    (0..60 * minutes).fold(cluster.clone(), |cluster, _| cluster.after(Operation::Tick(Tick {})))
}

fn demands_name(named: &[&Cluster], others: &[&Cluster], is_accepted: bool) -> bool {
    let mut survey = survey_of_archives(others);
    for cluster in named {
        let mut history = cluster.found_in(SourceKind::Archive);
        history.sources[0].is_named = true;
        survey.add(history);
    }
    let best = survey.propose(|history| history.is_named()).unwrap();
    !survey.named_alternatives(best, is_accepted).is_empty()
}

#[test]
fn a_copy_does_not_stand_for_its_idle_original() {
    let original = Cluster::new();
    let copy = restore(9, &[&original], &[&original]).add_account(3);
    let recovered_copy = restore(10, &[&copy, &original], &[&original]);
    for copy in [&copy, &recovered_copy] {
        assert!(!replaces(copy, &original));
        for archives in [[&original, copy], [copy, &original]] {
            let survey = survey_of_archives(&archives);
            assert!(proposal(&survey, &original).needs_choice());
            assert_eq!(count_contenders(&survey), 2);
        }
    }
}

#[test]
fn a_successor_is_not_proposed_if_the_original_made_changes_beside_it() {
    let original = Cluster::new();
    let successor = restore(9, &[&original], &[]).revoke(2);
    assert_eq!(count_contenders(&survey_of_archives(&[&original, &successor])), 0);

    let original = original.add_account(3).revoke(1);
    let survey = survey_of_archives(&[&original, &successor]);
    assert_eq!(count_contenders(&survey), 2);
    assert!(listed_revocations(&plan_for(&survey, &successor)).contains(&"AK1"));
    assert!(listed_revocations(&plan_for(&survey, &original)).contains(&"AK2"));
}

#[test]
fn only_an_original_is_contested_only_by_copies() {
    let original = Cluster::new();
    let copy = restore(9, &[&original], &[&original]).revoke(2);
    let survey = survey_of_archives(&[&original, &copy]);
    assert!(survey.is_contested_only_by_copies(&plan_for(&survey, &original)));
    assert!(!survey.is_contested_only_by_copies(&plan_for(&survey, &copy)));

    let successor = restore(10, &[&original], &[]).revoke(2);
    let original = original.add_account(3).revoke(1);
    let survey = survey_of_archives(&[&original, &successor]);
    for cluster in [&original, &successor] {
        assert!(!survey.is_contested_only_by_copies(&plan_for(&survey, cluster)));
    }
}

#[test]
fn a_choice_on_either_cluster_ends_the_question() {
    let original = Cluster::new();
    let copy = restore(9, &[&original], &[&original]);
    for (kept, other, contenders) in [(&original, &copy, 0), (&copy, &original, 2)] {
        let mut survey = survey_of_archives(&[other]);
        kept.add_to(&mut survey, serving_node(1));
        let plan = plan_for(&survey, kept);
        assert_eq!((plan.action, plan.needs_choice()), (Action::Keep, true));
        assert_eq!(count_contenders(&survey), contenders);

        let decided = kept.after(Operation::ChooseHistory(survey.choice_for(&kept.view)));
        assert!(replaces(&decided, other));
        assert!(!proposal(&survey_of_archives(&[other, &decided]), &decided).needs_choice());
    }
}

#[test]
fn a_running_copy_does_not_keep_a_lost_original_from_being_replaced() {
    let original = Cluster::new();
    let copy = restore(9, &[&original], &[&original]);
    let successor = restore(10, &[&original, &copy], &[&copy]);
    assert!(replaces(&successor, &original) && !replaces(&successor, &copy));
}

#[test]
fn a_backup_of_an_earlier_timeline_does_not_replace_the_one_that_runs() {
    let first = Cluster::new();
    let second = restore(9, &[&first], &[]).revoke(1);
    let copy = restore(10, &[&first, &second], &[&second]).add_account(3);
    assert!(!replaces(&copy, &second));
    assert!(proposal(&survey_of_archives(&[&copy, &second]), &second).needs_choice());
}

#[test]
fn a_copy_without_changes_demands_no_choice_after_a_loss() {
    for version in [LINEAGE_VERSION, CLUSTER_VERSION] {
        let idle = Cluster::with(7, version);
        let mut copy = restore(9, &[&idle], &[&idle]);
        if version < CLUSTER_VERSION {
            copy = copy.after(Operation::RaiseVersion(RaiseVersion { version: CLUSTER_VERSION }));
        }
        for original in [&idle, &idle.revoke(1)] {
            let survey = survey_of_archives(&[&copy, original]);
            assert!(!proposal(&survey, original).needs_choice());
            assert!(plan_for(&survey, &copy).needs_choice());
            assert_eq!(count_contenders(&survey_of_archives(&[&copy.revoke(2), original])), 2);
        }
    }
}

#[test]
fn a_copy_without_changes_counts_if_the_archive_of_its_original_has_lost_its_end() {
    let (shortened, original) = (Cluster::new(), Cluster::new().revoke(1));
    let copy = restore(9, &[&original], &[&original]);
    let survey = survey_of_archives(&[&copy, &shortened]);
    assert_eq!(listed_revocations(&plan_for(&survey, &shortened)), ["AK1"]);
}

#[test]
fn a_copy_of_an_earlier_state_counts_if_it_outlasted_its_original() {
    let earlier = Cluster::new();
    let copy = idle_for(3, &restore(9, &[&earlier], &[&earlier]));
    assert_eq!(count_contenders(&survey_of_archives(&[&copy, &earlier])), 0);
    assert_eq!(count_contenders(&survey_of_archives(&[&copy, &earlier.add_account(3)])), 2);
}

#[test]
fn a_choice_against_an_unreadable_copy_stands_but_gives_up_no_change() {
    let original = Cluster::new();
    let unused = restore(9, &[&original], &[&original]);
    for (copy, is_used) in [(&unused, false), (&unused.revoke(2), true)] {
        let mut survey = survey_of_archives(&[&original]);
        survey.archive_ends.push(copy.claim());
        let choice = Operation::ChooseHistory(survey.choice_for(&original.view));
        let decided = original.revoke(1).after(choice);

        let survey = survey_of_archives(&[copy, &decided]);
        assert_eq!(count_contenders(&survey), 0);
        assert_eq!(proposal(&survey, &decided).needs_choice(), is_used);
        assert_eq!(count_contenders(&survey_of_archives(&[&copy.add_account(3), &decided])), 2);
    }
}

#[test]
fn the_sessions_that_a_test_restore_ends_are_no_revocations() {
    let original = Cluster::new();
    let revoke = RevokeSessions { account: 1, ..Default::default() };
    for test in [restore(9, &[&original], &[&original]), restore(9, &[&original], &[])] {
        let revoked = test.after(Operation::RevokeSessions(revoke.clone()));
        for (test, expected) in [(test.add_account(3), 0), (revoked, 1)] {
            let mut survey = survey_of_archives(&[&test]);
            original.add_to(&mut survey, serving_node(1));
            assert_eq!(plan_for(&survey, &original).shortfalls[0].revocations.len(), expected);
        }
    }
}

#[test]
fn a_claim_to_replace_an_original_that_went_on_demands_a_name() {
    let claimant = restore(9, &[&Cluster::new()], &[]);
    let original = Cluster::new().add_account(3).revoke(1);
    for is_accepted in [false, true] {
        assert!(demands_name(&[&original, &claimant], &[], is_accepted));
        assert!(demands_name(&[&idle_for(3, &original), &claimant], &[], is_accepted));
        assert!(!demands_name(&[&original], &[&claimant], is_accepted));
        assert!(!demands_name(&[&Cluster::new(), &claimant], &[], is_accepted));
        let successor = idle_for(1, &claimant);
        for minutes in 0..3 {
            let old_site = idle_for(minutes, &original);
            assert_eq!(demands_name(&[&old_site, &successor], &[], is_accepted), !is_accepted);
        }
        assert!(demands_name(&[&idle_for(4, &original), &successor], &[], is_accepted));
    }
}

#[test]
fn an_accepted_loss_does_not_drop_a_copy_that_outlasted_its_original() {
    let original = Cluster::new();
    let copy = restore(9, &[&original], &[&original]).revoke(1);
    assert!(demands_name(&[&original, &copy], &[], false));
    assert!(!demands_name(&[&original, &copy], &[], true));
    assert!(demands_name(&[&original, &idle_for(3, &copy)], &[], true));
}

#[test]
fn an_idle_original_that_outlasted_its_successor_is_noticed() {
    let successor = restore(9, &[&Cluster::new()], &[]);
    for (minutes, is_noticed) in [(1, false), (3, true)] {
        let survey = survey_of_archives(&[&idle_for(minutes, &Cluster::new()), &successor]);
        assert_eq!(survey.outlasting_original(&successor.view).is_some(), is_noticed);
    }
}

#[test]
fn a_copy_that_ended_long_ago_is_not_asked_but_an_original_always_is() {
    let is_long_gone_at = |other: &Cluster, chosen: &Cluster, now: UnixMillis| {
        let mut survey = survey_of_archives(&[other, chosen]);
        survey.archive_ends.push(other.claim());
        survey.is_long_gone(other.view.incarnation(), &chosen.view, now)
    };
    let is_long_gone =
        |other: &Cluster, chosen: &Cluster| is_long_gone_at(other, chosen, chosen.view.clock());
    let original = Cluster::new();
    let copy = restore(9, &[&original], &[&original]);
    assert!(is_long_gone(&copy, &idle_for(16, &original)));
    assert!(!is_long_gone_at(&copy, &idle_for(16, &original), copy.view.clock()));
    assert!(!is_long_gone(&copy, &idle_for(3, &original)));
    assert!(!is_long_gone(&original, &idle_for(16, &copy)));
    assert!(!is_long_gone(&original, &idle_for(16, &original)));
}
