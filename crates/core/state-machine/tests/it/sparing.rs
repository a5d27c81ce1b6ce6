//! What cluster version 14 adds to a revocation: kept credentials, a session's tokens, and shares of the room.

use keystead_state_machine::limits::REVOCATIONS_PER_ACCOUNT;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::revoke_credentials::Target;
use keystead_state_machine::proto::{self, CredentialLink, Reason, RevokeCredentials};
use keystead_state_machine::{CREDENTIALS_VERSION, Command, SPARING_VERSION, apply};

use crate::common::iam::OWNER;
use crate::common::*;
use crate::credentials::{
    SESSION, TOKEN, by, create_token, listed, make, of_id, region, revocation, revoke,
};

/// Ann has made `APP` for bob and `OTHER` for cat. `APP` has made `NEXT`, and `BACK` for ann, which has made `LATE`.
fn family() -> TestNode {
    let mut node = region();
    node.run(iam::create_user(2, "cat"));
    for (maker, user, id) in [
        ("ANN", "bob", "APP"),
        ("ANN", "cat", "OTHER"),
        ("APP", "bob", "NEXT"),
        ("APP", "ann", "BACK"),
        ("BACK", "cat", "LATE"),
    ] {
        make(&mut node, &[maker], iam::create_access_key(user, id));
    }
    node
}

fn of_ann(kept: &str) -> RevokeCredentials {
    RevokeCredentials { kept: vec![kept.into()], ..revocation(Target::User("ann".into())) }
}

#[test]
fn a_kept_key_keeps_its_descendants_but_none_of_the_revoked_user() {
    let mut node = family();
    revoke(&mut node, of_ann("APP"));
    assert_eq!(listed(&node), [ACCESS_KEYS[0], "APP", "NEXT"]);
    revoke(&mut node, revocation(Target::User("ann".into())));
    assert_eq!(listed(&node), [ACCESS_KEYS[0]], "only one revocation spares");
}

#[test]
fn the_target_has_seen_the_secrets_that_it_has_made() {
    let mut node = family();
    make(&mut node, &["ANN", SESSION], crate::credentials::enrol(1));
    node.run(iam::delete_access_key("ann", "ANN"));
    let command = RevokeCredentials { kept: vec!["APP".into(), "01".repeat(32)], ..of_ann("") };
    let plan = node.view.plan_revocation(&command).unwrap();
    let seen = plan.kept.iter().filter(|kept| node.view.has_target_seen(&plan, None, kept));
    assert_eq!(plan.kept.len(), 3);
    assert_eq!(
        Vec::from_iter(seen.map(|kept| kept.id.to_string())),
        ["01".repeat(32), "APP".into()]
    );
}

#[test]
fn the_token_of_a_session_ends_with_it_from_cluster_version_14() {
    for (version, stays) in [(CREDENTIALS_VERSION, true), (SPARING_VERSION, false)] {
        for with_sessions in [false, true] {
            let mut node = TestNode::initialised();
            let raise = Operation::RaiseVersion(proto::RaiseVersion { version });
            node.apply_command(&Command { version, ..command(0, raise) });
            make(&mut node, &[ACCESS_KEYS[0], SESSION], create_token(SESSION));
            revoke(
                &mut node,
                RevokeCredentials { with_descendants: false, with_sessions, ..of_id(SESSION) },
            );
            assert_eq!(node.view.tokens().get(TOKEN).is_some(), stays, "{version} {with_sessions}");
        }
    }
}

#[test]
fn one_principal_leaves_half_of_the_room_for_revocations() {
    let mut node = region();
    let mut sign_out = |subject: &str, number: usize| {
        let session = format!("ASIA{number:016}");
        let mut command = by(&node, &[&session], Operation::RevokeCredentials(of_id(&session)));
        command.author_links.insert(0, CredentialLink::person(OWNER, "sso.example", subject));
        let index = node.view.applied_index() + 1;
        apply(&mut node.view, index, &command).unwrap().outcome.result.unwrap()
    };
    let refused = (0..REVOCATIONS_PER_ACCOUNT).find(|number| sign_out("flood", *number) != done());
    assert_eq!(refused, Some(REVOCATIONS_PER_ACCOUNT / 2));
    let results: [OutcomeResult; 2] =
        ["flood", "colleague"].map(|who| sign_out(who, REVOCATIONS_PER_ACCOUNT));
    assert_eq!(results, [rejected(Reason::RevocationLimit), done()]);
}
