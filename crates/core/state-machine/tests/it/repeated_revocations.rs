//! Tests for repeating the revocations of another history.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::revoke_credentials::Target;
use keystead_state_machine::proto::{self, CredentialLink, LinkKind, Reason, RevokeCredentials};
use keystead_state_machine::salvage::{Cause, RepetitionPlan, repeating_command};
use keystead_state_machine::{CLUSTER_VERSION, Command, View};
use keystead_types::{ClientCertificate, CredentialId, UnixMillis};

use crate::common::iam::OWNER;
use crate::common::*;

const SESSION: &str = "ASIA0000000000000001";
const ISSUER: &str = "login.example.com";
const VERSIONS: [u32; 2] = [13, CLUSTER_VERSION];

/// A cluster whose changes belong to a tenure of its own.
struct History {
    node: TestNode,
    tenure: u64,
}

impl History {
    /// Has a key, a role, and the users ann (with the access key `ANN`), bob and eve.
    fn new(version: u32) -> Self {
        let mut history = Self { node: TestNode::initialised(), tenure: 1 };
        let raise = Operation::RaiseVersion(proto::RaiseVersion { version });
        assert_eq!(history.node.apply_command(&Command { version, ..command(0, raise) }), done());
        for (number, name) in [(0, "ann"), (1, "bob"), (2, "eve")] {
            history.run(iam::create_user(number, name));
        }
        history.run(iam::create_role(0, "db"));
        history.run(create_key(1));
        history.run(iam::create_access_key("ann", "ANN"));
        history
    }

    fn fork(&self, tenure: u64) -> Self {
        Self { node: TestNode::with_state(self.view()), tenure }
    }

    /// Goes on from this state, after all that the other history has done.
    fn restore(&self) -> Self {
        let mut restored = self.fork(3);
        restored.try_at(self.view().clock().0 + DAY / 2, &[], iam::create_user(3, "later"));
        restored
    }

    fn view(&self) -> &View {
        &self.node.view
    }

    fn try_at(&mut self, time_ms: u64, makers: &[&str], operation: Operation) -> OutcomeResult {
        let links = makers.iter().map(|id| CredentialLink::credential(Some(OWNER), *id));
        self.node.apply_command(&Command {
            author_links: links.collect(),
            authorised_at: self.view().applied_index(),
            tenure: self.tenure,
            ..command(time_ms, operation)
        })
    }

    fn make(&mut self, makers: &[&str], operation: Operation) {
        let result = self.try_at(self.view().clock().0 + MINUTE, makers, operation);
        let is_refused = matches!(result, OutcomeResult::Stale(_) | OutcomeResult::Rejected(_));
        assert!(!is_refused, "{result:?}");
    }

    fn run(&mut self, operation: Operation) {
        self.make(&[], operation);
    }

    fn revoke(&mut self, target: Target, spared: &[&str]) {
        self.run(Operation::RevokeCredentials(RevokeCredentials {
            account: Some(OWNER),
            target: Some(target),
            with_descendants: true,
            spared: spared.iter().map(ToString::to_string).collect(),
            ..Default::default()
        }));
    }

    fn carry_out(&mut self, plan: &RepetitionPlan, other: &Self) -> RepetitionPlan {
        for operation in plan.commands(self.view(), other.view()) {
            assert!(
                keystead_state_machine::required_version(&operation)
                    <= self.view().cluster_version()
            );
            self.run(operation);
        }
        self.view().plan_rest_of_repetition(other.view(), plan)
    }

    /// Returns what could not be repeated.
    fn repeat(&mut self, other: &Self) -> Vec<String> {
        let plan = self.view().plan_repetition(other.view());
        names(&self.carry_out(&plan, other))
    }

    fn has_key(&self, id: &str) -> bool {
        self.view().access_key_by_text(id).is_some()
    }
}

fn names(plan: &RepetitionPlan) -> Vec<String> {
    plan.repetitions.iter().map(|one| one.subject.name.clone()).collect()
}

fn credential(id: &str) -> Target {
    Target::CredentialId(id.into())
}

fn person() -> proto::Person {
    proto::Person { issuer: ISSUER.into(), subject: "dora".into() }
}

fn enrol(number: u8) -> Operation {
    let client = Some(proto::KmipClientRecord {
        account: OWNER,
        fingerprint: vec![number; 32],
        role_id: iam::role_id(0),
        key: key_ref(1),
        ..Default::default()
    });
    Operation::AddKmipClient(proto::AddKmipClient { client })
}

fn remove_enrolment(number: u8) -> Operation {
    let fingerprint = vec![number; 32];
    Operation::RemoveKmipClient(proto::RemoveKmipClient { account: OWNER, fingerprint })
}

#[test]
fn descendants_end_unless_the_other_history_has_spared_their_maker() {
    for version in VERSIONS {
        let mut backup = History::new(version);
        backup.make(&["ANN"], iam::create_access_key("bob", "SPARED"));
        backup.make(&["ANN"], enrol(1));
        let mut lost = backup.fork(2);
        lost.revoke(credential("ANN"), &["SPARED"]);
        lost.revoke(credential(SESSION), &[]);
        let mut ours = backup.restore();
        ours.make(&["ANN"], iam::create_access_key("eve", "STOLEN"));
        ours.make(&["SPARED"], iam::create_access_key("bob", "ROTATED"));
        ours.make(&[ACCESS_KEYS[0]], iam::create_access_key("ann", "NEW"));

        let plan = ours.view().plan_repetition(lost.view());
        assert_eq!(plan.repetitions[0].cause, Cause::Descendant);
        let mut kept = Vec::from_iter(plan.kept.iter().map(|one| one.credential.id.as_str()));
        kept.sort_unstable();
        assert_eq!(kept, ["ROTATED", "SPARED"]);
        ours.make(&["ANN"], iam::create_access_key("eve", "MEANWHILE"));
        let rest = ours.carry_out(&plan, &lost);
        assert_eq!(names(&rest), ["MEANWHILE"]);
        assert!(ours.carry_out(&rest, &lost).repetitions.is_empty());

        assert!(["ANN", "STOLEN", "MEANWHILE"].iter().all(|id| !ours.has_key(id)));
        assert!(["SPARED", "ROTATED", "NEW"].iter().all(|id| ours.has_key(id)));
        assert!(ours.view().are_descendants_revoked(account(OWNER), SESSION));
        assert_eq!(ours.try_at(0, &[], enrol(1)), rejected(Reason::CredentialRevoked));
    }
}

#[test]
fn a_revocation_that_is_here_keeps_what_it_has_spared() {
    let backup = History::new(CLUSTER_VERSION);
    let mut lost = backup.fork(2);
    lost.revoke(credential("ANN"), &[]);
    let mut ours = backup.restore();
    ours.make(&["ANN"], iam::create_access_key("bob", "SPARED"));
    ours.revoke(credential("ANN"), &["SPARED"]);
    assert!(ours.view().plan_repetition(lost.view()).repetitions.is_empty());
}

#[test]
fn a_user_keeps_the_credentials_from_after_the_revocation() {
    for version in VERSIONS {
        let backup = History::new(version);
        let mut lost = backup.fork(2);
        lost.revoke(Target::User("ann".into()), &[]);
        let mut ours = backup.restore();
        ours.make(&[ACCESS_KEYS[0]], iam::create_access_key("ann", "NEW"));
        ours.make(&["NEW"], iam::create_access_key("bob", "BYNEW"));
        let begins = ours.view().clock();
        let id = CredentialId::of_certificate(&[7; 32]);
        let later =
            ClientCertificate { id, public_key: "key".into(), begins, expires: begins.plus(DAY) };
        let record = proto::CertificateRecord::new(&later, Some(OWNER), &iam::user_id(0));
        let identities = vec![proto::IdentityUseRecord {
            sign_in: None,
            id: later.id.to_string(),
            at_ms: begins.0,
            service: "kms".into(),
            certificate: Some(record),
        }];
        ours.run(Operation::RecordKeyUses(proto::RecordKeyUses {
            identities,
            ..Default::default()
        }));

        // Version 13 could revoke the user only together with the later certificate.
        assert_eq!(ours.repeat(&lost).len(), if version == 13 { 2 } else { 0 });
        assert!(!ours.has_key("ANN") && ours.has_key("NEW") && ours.has_key("BYNEW"));
        let user = iam::user_id(0).parse().unwrap();
        let is_refused = |certificate: &ClientCertificate| {
            ours.view().is_certificate_revoked(Some(account(OWNER)), Some(&user), certificate)
        };
        assert!(!is_refused(&later));
        let earlier = ClientCertificate { begins: UnixMillis(START_MS), ..later };
        assert_eq!(is_refused(&earlier), version > 13);
    }
}

#[test]
fn a_readmitted_person_loses_only_the_earlier_sessions() {
    let backup = History::new(CLUSTER_VERSION);
    let valid_after = |history: &History| {
        history.view().person_valid_after(account(OWNER), &ISSUER.parse().unwrap(), "dora")
    };
    let mut revoked = backup.fork(2);
    revoked.revoke(Target::Person(person()), &[]);
    let mut readmitted = revoked.fork(2);
    let readmission = proto::ReadmitPerson { account: OWNER, person: Some(person()) };
    readmitted.run(Operation::ReadmitPerson(readmission));

    let mut ours = backup.restore();
    let plan = ours.view().plan_repetition(readmitted.view());
    assert!(ours.carry_out(&plan, &readmitted).repetitions.is_empty());
    assert_eq!(valid_after(&ours), valid_after(&readmitted));

    let mut ours = backup.restore();
    assert!(ours.repeat(&revoked).is_empty());
    ours.carry_out(&plan, &readmitted);
    assert_eq!(valid_after(&ours), None, "a repetition readmits nobody");
}

#[test]
fn what_a_revoked_person_has_made_after_a_sign_in_to_another_account_ends() {
    let backup = History::new(CLUSTER_VERSION);
    let mut lost = backup.fork(2);
    lost.revoke(Target::Person(person()), &[]);
    let mut ours = backup.restore();
    let sign_in = CredentialLink::person(ACCOUNTS[1], ISSUER, "dora");
    ours.node.apply_command(&Command {
        author_links: vec![sign_in, CredentialLink::credential(Some(OWNER), SESSION)],
        authorised_at: ours.view().applied_index(),
        tenure: ours.tenure,
        ..command(ours.view().clock().0 + MINUTE, iam::create_access_key("bob", "BYDORA"))
    });
    assert!(ours.has_key("BYDORA"));
    assert!(ours.repeat(&lost).is_empty());
    assert!(!ours.has_key("BYDORA"));
}

#[test]
fn a_change_is_stale_after_any_account_of_its_chain_has_revoked_its_person() {
    let mut history = History::new(CLUSTER_VERSION);
    let authorised_at = history.view().applied_index();
    history.revoke(Target::Person(person()), &[]);
    let other = ACCOUNTS[1];
    let author_links = vec![
        CredentialLink::person(other, ISSUER, "dora"),
        CredentialLink::credential(Some(OWNER), SESSION),
        CredentialLink::credential(Some(other), "ASIA0000000000000002"),
    ];
    let creation = command(history.view().clock().0, iam::create_access_key("bob", "LATE"));
    let result = history.node.apply_command(&Command { author_links, authorised_at, ..creation });
    assert!(matches!(result, OutcomeResult::Stale(_)), "{result:?}");
}

#[test]
fn a_revocation_at_a_time_that_was_reset_leaves_later_replacements() {
    let backup = History::new(CLUSTER_VERSION);
    let mut lost = backup.fork(2);
    let now_ms = lost.view().clock().0;
    lost.try_at(now_ms + 3650 * DAY, &[], iam::create_user(4, "ahead"));
    lost.revoke(Target::User("ann".into()), &[]);
    lost.run(Operation::ResetTime(proto::ResetTime { to_ms: now_ms + MINUTE }));
    let mut ours = backup.restore();
    ours.make(&[ACCESS_KEYS[0]], iam::create_access_key("ann", "NEW"));
    assert!(ours.repeat(&lost).is_empty());
    assert!(!ours.has_key("ANN") && ours.has_key("NEW"));
    assert!(ours.view().plan_repetition(lost.view()).repetitions.is_empty());
}

#[test]
fn only_what_both_histories_had_counts_as_deleted() {
    for version in VERSIONS {
        let mut backup = History::new(version);
        backup.run(enrol(1));
        backup.run(iam::create_access_key("bob", "LAST"));
        let mut ours = backup.fork(3);
        ours.run(iam::create_access_key("eve", "HERE"));
        ours.run(enrol(2));
        let mut other = backup.fork(2);
        other.try_at(START_MS + DAY, &[], remove_enrolment(1));
        other.run(iam::delete_access_key("bob", "LAST"));

        assert!(ours.repeat(&other).is_empty());
        assert!(!ours.has_key("LAST") && ours.has_key("HERE") && ours.has_key("ANN"));
        assert!(ours.view().kmip_client(account(OWNER), [2; 32]).is_some());
        // As after `kmip remove`, the certificate can be enrolled again.
        ours.run(enrol(1));
        assert!(ours.view().plan_repetition(other.view()).repetitions.is_empty());
        assert!(ours.view().plan_repetition(backup.view()).repetitions.is_empty());
    }
}

#[test]
fn a_malformed_record_changes_nothing() {
    let mut ours = History::new(CLUSTER_VERSION);
    let subject = Some(CredentialLink::new(LinkKind::User, None, iam::user_id(0)));
    let command = proto::RepeatRevocations {
        records: vec![proto::RevocationRecord { subject, ..Default::default() }],
        removed: vec![CredentialLink::credential(Some(OWNER), "ANN")],
        people: Vec::new(),
    };
    let result = ours.try_at(0, &[], Operation::RepeatRevocations(command));
    assert_eq!(result, rejected(Reason::Malformed));
    assert!(ours.has_key("ANN"));
}

#[test]
fn only_the_same_or_a_later_state_settles_the_advice() {
    let backup = History::new(CLUSTER_VERSION);
    let mut lost = backup.fork(2);
    lost.revoke(credential("ANN"), &[]);
    let left = proto::LeftRevocations::new("-it's", lost.view(), 1);
    assert!(left.are_in(lost.restore().view()) && !left.are_in(backup.restore().view()));
    assert_eq!(
        repeating_command(&left.source, &[]),
        r"keystead cluster salvage './-it'\''s' --repeat-revocations"
    );
}

#[test]
fn removed_enrolments_are_remembered_from_version_14() {
    for version in VERSIONS {
        let mut history = History::new(version);
        history.run(enrol(1));
        history.run(enrol(2));
        history.run(remove_enrolment(1));
        history.run(iam::delete_entity(iam::role("db")));
        let had = |number| history.view().had_kmip_client(account(OWNER), [number; 32]);
        assert_eq!([had(1), had(2), had(3)], [version > 13, version > 13, false]);
    }
}
