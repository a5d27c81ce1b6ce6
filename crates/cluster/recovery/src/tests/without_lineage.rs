//! States of cluster version 11, whose log indexes cannot show a fork.

use keystead_raft::{DiskVerdict, Fork};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{BeginIncarnation, IncarnationCause, Tick};

use super::cluster::{
    Cluster, idle_node, listed_revocations, plan_for, proposal, serving_node, survey_of_archives,
};
use crate::{Action, History, NodeReport, SourceKind, Survey};

fn old_cluster() -> Cluster {
    let cluster = Cluster::with(7, 11);
    assert!(cluster.view.lineage().last_tenure().is_none());
    cluster
}

fn forked_node(id: u64) -> NodeReport {
    let mut node = idle_node(id);
    node.doubts.verdict = Some(DiskVerdict::Forked(Fork::default()));
    node
}

#[test]
fn the_archive_completes_a_survivor_that_is_behind() {
    let archive = old_cluster().revoke(1);
    let mut survey = survey_of_archives(&[&archive]);
    old_cluster().add_to(&mut survey, idle_node(1));

    let plan = proposal(&survey, &archive);
    assert_eq!(plan.action, Action::Begin);
    assert!(!plan.needs_choice());
    let alone = plan_for(&survey, &old_cluster());
    assert!(alone.needs_choice());
    assert_eq!(listed_revocations(&alone), ["AK1"]);
}

#[test]
fn the_longer_side_of_a_fork_lists_the_revocations_of_the_shorter_one() {
    let shorter = old_cluster().revoke(1);
    let longer = old_cluster().add_account(3).add_account(4);
    let mut survey = Survey::default();
    longer.add_to(&mut survey, forked_node(1));
    longer.add_to(&mut survey, forked_node(2));
    shorter.add_to(&mut survey, forked_node(3));

    let plan = plan_for(&survey, &longer);
    assert!(plan.needs_choice());
    assert_eq!(listed_revocations(&plan), ["AK1"]);

    let choice = survey.choice_for_successor_of(&longer.view);
    let recovered = longer.begin(9, IncarnationCause::Recovery, choice);
    let mut survey = Survey::default();
    shorter.add_to(&mut survey, forked_node(1));
    recovered.add_to(&mut survey, serving_node(9));
    let plan = proposal(&survey, &recovered);
    assert_eq!(plan.action, Action::Rejoin);
    assert!(!plan.needs_choice());
}

#[test]
fn a_longer_clone_lists_the_revocations_of_the_original() {
    let original = old_cluster().revoke(1);
    let clone = old_cluster().add_account(3).add_account(4);
    let mut survey = Survey::default();
    for branch in [&clone, &original] {
        survey.add(History { shares_folder: true, ..branch.found_in(SourceKind::Archive) });
    }
    assert!(plan_for(&survey, &original).needs_choice());
    assert_eq!(listed_revocations(&plan_for(&survey, &clone)), ["AK1"]);
}

#[test]
fn a_restored_cluster_continues_its_parent_only_up_to_where_it_left() {
    let parent = old_cluster();
    let choice = survey_of_archives(&[&parent]).choice_for_successor_of(&parent.view);
    let restored = parent.begin(9, IncarnationCause::Restore, choice);
    assert_eq!(survey_of_archives(&[&parent, &restored]).histories.len(), 1);

    let plan = proposal(&survey_of_archives(&[&parent.revoke(1), &restored]), &restored);
    assert_eq!(listed_revocations(&plan), ["AK1"]);
}

#[test]
fn a_restore_beside_its_running_parent_may_be_a_drill() {
    let begin = BeginIncarnation { incarnation: 9, backup_time_ms: 1, ..Default::default() };
    let restored = old_cluster().after(Operation::BeginIncarnation(begin)).revoke(1);
    assert!(!proposal(&survey_of_archives(&[&old_cluster(), &restored]), &restored).needs_choice());

    let idle = (0..5).fold(old_cluster(), |cluster, _| cluster.after(Operation::Tick(Tick {})));
    let survey = survey_of_archives(&[&idle, &restored]);
    assert!(proposal(&survey, &idle).needs_choice());
    assert!(plan_for(&survey, &restored).needs_choice());
}
