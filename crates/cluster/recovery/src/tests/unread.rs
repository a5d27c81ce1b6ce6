//! Sources that cannot be read, and sources of several clusters.

use keystead_object_store::{ErrorKind, StorageError};
use keystead_state_machine::CLUSTER_VERSION;

use super::cluster::{Cluster, idle_node, plan_for, proposal, serving_node, survey_of_archives};
use crate::inventory::problem_of;
use crate::{Action, Caution, Claim, LocalDisk, Problem, SourceKind, Survey, Unread};

fn survivor_needs_choice(kind: SourceKind, problem: Problem, claim: Option<Claim>) -> bool {
    let mut survey = Survey::default();
    Cluster::new().add_to(&mut survey, idle_node(1));
    survey.unread.push(Unread { claim, ..Unread::new(kind, "somewhere", problem) });
    proposal(&survey, &Cluster::new()).needs_choice()
}

#[test]
fn an_unread_archive_counts_only_if_it_claims_later_changes_of_this_cluster() {
    for problem in [Problem::Locked, Problem::Damaged, Problem::Unusable, Problem::NoAnswer] {
        let counts = |end: Cluster| {
            survivor_needs_choice(SourceKind::Archive, problem(String::new()), Some(end.claim()))
        };
        assert!(counts(Cluster::new().revoke(1)));
        assert!(!counts(Cluster::new()));
        assert!(!counts(Cluster::with(8, CLUSTER_VERSION).revoke(1)));
    }
}

#[test]
fn a_member_that_withholds_its_state_counts_and_a_lost_one_does_not() {
    assert!(survivor_needs_choice(SourceKind::Member, Problem::Withheld(String::new()), None));
    assert!(!survivor_needs_choice(SourceKind::Member, Problem::NoAnswer(String::new()), None));
}

#[test]
fn a_damaged_disk_yields_to_members_that_serve_but_not_to_a_backup() {
    let cluster = Cluster::new();
    let mut survey = Survey { local_disk: LocalDisk::Unreadable, ..Survey::default() };
    survey.unread.push(Unread::new(SourceKind::ThisNode, "data", Problem::Damaged(String::new())));
    survey.add(cluster.found_in(SourceKind::Backup));
    assert!(proposal(&survey, &cluster).needs_choice());

    cluster.add_to(&mut survey, serving_node(2));
    let plan = proposal(&survey, &cluster);
    assert_eq!(plan.action, Action::Rejoin);
    assert!(!plan.needs_choice());
}

#[test]
fn of_several_clusters_only_that_of_this_node_needs_no_choice() {
    let own = Cluster::new();
    let other = Cluster::with(8, CLUSTER_VERSION).revoke(1);
    let mut survey = survey_of_archives(&[&own, &other]);
    assert!(matches!(plan_for(&survey, &own).cautions[..], [Caution::SeveralClusters]));

    own.add_to(&mut survey, idle_node(1));
    assert!(!proposal(&survey, &own).needs_choice());
    assert!(plan_for(&survey, &other).needs_choice());
    assert!(survey.choice_for(&own.view).abandoned.is_empty());
}

#[test]
fn a_place_that_refuses_counts_and_one_that_is_gone_does_not() {
    let counts = |kind| {
        let problem = problem_of(&StorageError::new(kind, "no").into());
        survivor_needs_choice(SourceKind::Place, problem, None)
    };
    assert!(counts(ErrorKind::Refused));
    assert!(counts(ErrorKind::Throttled));
    assert!(!counts(ErrorKind::NoAnswer));
}

#[test]
fn an_unread_backup_counts_if_it_is_much_newer_than_the_archive() {
    let counts = |newer_by_ms| {
        let cluster = Cluster::new();
        let time = cluster.view.clock().plus(newer_by_ms);
        let claim = Some(Claim { index: None, time, ..cluster.claim() });
        let backup = Unread::new(SourceKind::Backup, "cold", Problem::Unusable(String::new()));
        let mut survey = survey_of_archives(&[&cluster]);
        survey.unread.push(Unread { claim, ..backup });
        proposal(&survey, &cluster).needs_choice()
    };
    assert!(!counts(30_000));
    assert!(counts(3_600_000));
}
