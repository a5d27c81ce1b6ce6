//! Histories that an operator has given up, and drills.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ChooseHistory, IncarnationCause};

use super::cluster::{
    Cluster, idle_node, listed_revocations, plan_for, proposal, serving_node, survey_of_archives,
};
use crate::{Action, Caution, History, SourceKind, Survey};

fn drill() -> Cluster {
    Cluster::new().begin(9, IncarnationCause::Drill, ChooseHistory::default())
}

#[test]
fn what_a_restore_to_an_earlier_time_gave_up_counts_again_only_if_it_goes_on() {
    let earlier = Cluster::new();
    let abandoned = earlier.revoke(1).add_account(3).add_account(4).add_account(5);
    let choice = survey_of_archives(&[&abandoned]).choice_for_successor_of(&earlier.view);
    let restored = earlier.begin(9, IncarnationCause::EarlierTime, choice);

    let survey = survey_of_archives(&[&abandoned, &restored]);
    assert!(!proposal(&survey, &restored).needs_choice());
    assert!(plan_for(&survey, &abandoned).needs_choice());

    let survey = survey_of_archives(&[&abandoned.revoke(2), &restored]);
    assert!(listed_revocations(&proposal(&survey, &restored)).contains(&"AK2"));
}

#[test]
fn a_cluster_that_serves_asks_once_about_a_clone() {
    let clone = Cluster::new().under_leader(2).revoke(1);
    let original = Cluster::new();
    let mut survey = survey_of_archives(&[&clone]);
    original.add_to(&mut survey, serving_node(1));
    let plan = proposal(&survey, &original);
    assert_eq!(plan.action, Action::Keep);
    assert!(plan.needs_choice());

    let decided = original.after(Operation::ChooseHistory(survey.choice_for(&original.view)));
    let mut survey = survey_of_archives(&[&clone]);
    decided.add_to(&mut survey, serving_node(1));
    assert_eq!(proposal(&survey, &decided).action, Action::Nothing);
}

#[test]
fn the_history_of_a_survivor_is_proposed_before_that_of_a_busier_clone() {
    let original = Cluster::new().add_account(3);
    let clone = Cluster::new().under_leader(2).revoke(1).revoke(2);
    let mut survey = Survey::default();
    original.add_to(&mut survey, idle_node(2));
    for branch in [&clone, &original] {
        survey.add(History { shares_folder: true, ..branch.found_in(SourceKind::Archive) });
    }
    assert_eq!(listed_revocations(&proposal(&survey, &original)), ["AK1", "AK2"]);
}

#[test]
fn the_changes_of_a_drill_count_only_if_the_operator_names_it() {
    for is_named in [false, true] {
        let mut survey = survey_of_archives(&[&Cluster::new()]);
        let mut backup = drill().revoke(1).found_in(SourceKind::Backup);
        backup.sources[0].is_named = is_named;
        survey.add(backup);
        assert_eq!(proposal(&survey, &Cluster::new()).needs_choice(), is_named);
    }
}

#[test]
fn a_drill_that_serves_is_not_advised_to_replace_the_real_cluster() {
    let real = Cluster::new().revoke(1);
    let mut survey = survey_of_archives(&[&real]);
    drill().add_to(&mut survey, serving_node(1));
    assert_eq!(proposal(&survey, &drill()).action, Action::Nothing);

    real.add_to(&mut survey, serving_node(2));
    assert!(plan_for(&survey, &drill()).must_stop.is_empty());
}

#[test]
fn a_stopped_drill_takes_the_real_history_only_by_choice() {
    let real = Cluster::new().revoke(1);
    let mut survey = survey_of_archives(&[&real]);
    drill().add_to(&mut survey, idle_node(1));
    assert!(matches!(plan_for(&survey, &real).cautions[..], [Caution::EndsDrill]));
}

#[test]
fn an_empty_machine_beside_replaced_members_is_warned_of_their_successor() {
    let old = Cluster::new();
    let choice = survey_of_archives(&[&old]).choice_for_successor_of(&old.view);
    let successor = old.begin(9, IncarnationCause::Restore, choice);
    let mut survey = survey_of_archives(&[&successor]);
    old.add_to(&mut survey, idle_node(2));
    assert!(matches!(proposal(&survey, &successor).cautions[..], [Caution::MayServeElsewhere(_)]));
}

#[test]
fn a_revocation_in_a_dead_history_does_not_outrank_the_one_that_went_on() {
    let dead = Cluster::new().under_leader(2).revoke(1);
    let living = Cluster::new().add_account(3).add_account(4);
    assert!(proposal(&survey_of_archives(&[&dead, &living]), &living).needs_choice());
}
