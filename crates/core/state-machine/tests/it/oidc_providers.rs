//! Tests for OIDC providers and the sessions that depend on them.

use crate::common::iam::*;
use crate::common::*;
use keystead_state_machine::Command;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Reason};
use keystead_types::Issuer;

const IDP: &str = "idp.example.com/a";

fn issuer(text: &str) -> Issuer {
    text.parse().unwrap()
}

/// Returns a state with a provider, a role for its sessions, and key 1.
fn node_with_provider() -> TestNode {
    let mut replica = TestNode::initialised();
    for operation in [create_provider(0, IDP), create_role(0, "app"), create_key(1)] {
        replica.run(operation);
    }
    replica
}

fn client_ids(replica: &TestNode) -> Vec<String> {
    let provider = replica.view.oidc_provider_by_issuer(account(OWNER), &issuer(IDP));
    provider.unwrap().client_ids.clone()
}

#[test]
fn provider_settings_are_stored_and_survive_a_reload() {
    let mut replica = node_with_provider();
    let tags = [("Team".to_owned(), "a".to_owned())].into();
    let more = proto::CreateOidcProvider {
        client_ids: vec!["a".into(), "b".into(), "a".into()],
        thumbprints: vec!["00".into()],
        tags,
        ..new_provider(1, "idp.example.com:8443")
    };
    assert_eq!(replica.run(Operation::CreateOidcProvider(more)), done());
    for _ in 0..2 {
        let view = replica.view.clone();
        let mut all = view.oidc_providers_of(account(OWNER));
        let (first, second) = (all.next().unwrap(), all.next().unwrap());
        assert!(all.next().is_none());
        assert_eq!(
            first.arn().to_string(),
            format!("arn:aws:iam::111122223333:oidc-provider/{IDP}")
        );
        assert_eq!(second.id.to_string(), provider_id(1));
        assert_eq!(second.client_ids, ["a", "b"]);
        assert_eq!((second.thumbprints.as_slice(), second.tags.len()), (&["00".to_owned()][..], 1));
        assert_eq!(view.oidc_provider_by_arn(&first.arn()), Some(first));
        assert!(view.oidc_provider_by_issuer(account(ACCOUNTS[1]), &first.issuer).is_none());
        let rows = replica.rows();
        replica.reload();
        assert_eq!(replica.rows(), rows);
    }
}

#[test]
fn an_issuer_has_one_provider_per_account() {
    let mut replica = node_with_provider();
    assert_eq!(replica.run(create_provider(1, IDP)), rejected(Reason::OidcProviderExists));
    assert_eq!(replica.run(create_provider(0, "b")), rejected(Reason::UniqueIdExists));
    // Issuers that differ in case or in a trailing slash are distinct.
    for (number, name) in [(1, "idp.example.com/A"), (2, "idp.example.com/a/")] {
        assert_eq!(replica.run(create_provider(number, name)), done());
    }
    let elsewhere = proto::CreateOidcProvider { account: ACCOUNTS[1], ..new_provider(3, IDP) };
    assert_eq!(replica.run(Operation::CreateOidcProvider(elsewhere)), done());
    for odd in ["", "https://a", "a?b", "a b"] {
        assert_eq!(replica.run(create_provider(4, odd)), rejected(Reason::Malformed), "{odd}");
    }
    let nobody = proto::CreateOidcProvider { account: 7, ..new_provider(4, IDP) };
    let nobody = replica.run(Operation::CreateOidcProvider(nobody));
    assert_eq!(nobody, rejected(Reason::AccountNotFound));
}

#[test]
fn client_ids_can_be_added_and_removed_up_to_the_limit() {
    let mut replica = node_with_provider();
    assert_eq!(replica.run(add_client_id(IDP, "two")), done());
    assert_eq!(replica.run(add_client_id(IDP, "two")), done());
    assert_eq!(client_ids(&replica), ["one", "two"]);
    assert_eq!(replica.run(remove_client_id(IDP, "one")), done());
    assert_eq!(replica.run(remove_client_id(IDP, "one")), done());
    assert_eq!(client_ids(&replica), ["two"]);
    assert_eq!(replica.run(add_client_id(IDP, "")), rejected(Reason::Malformed));
    for at in 1..100 {
        assert_eq!(replica.run(add_client_id(IDP, &format!("client-{at}"))), done());
    }
    assert_eq!(replica.run(add_client_id(IDP, "more")), rejected(Reason::ClientIdLimit));
    assert_eq!(replica.run(add_client_id(IDP, "two")), done());
    let client_ids: Vec<String> = (0..101).map(|at| at.to_string()).collect();
    let many = proto::CreateOidcProvider { client_ids, ..new_provider(1, "b") };
    let many = replica.run(Operation::CreateOidcProvider(many));
    assert_eq!(many, rejected(Reason::ClientIdLimit));
    for operation in [
        add_client_id("b", "x"),
        remove_client_id("b", "x"),
        put_thumbprints("b", &[]),
        delete_entity(provider("b")),
        tag_entity(provider("b"), &[]),
    ] {
        assert_eq!(replica.run(operation), rejected(Reason::OidcProviderNotFound));
    }
}

#[test]
fn an_account_has_at_most_a_hundred_providers() {
    let mut replica = TestNode::initialised();
    for number in 0..100 {
        assert_eq!(replica.run(create_provider(number, &format!("idp-{number}"))), done());
    }
    assert_eq!(replica.run(create_provider(100, "more")), rejected(Reason::OidcProviderLimit));
    replica.run(delete_entity(provider("idp-7")));
    assert_eq!(replica.run(create_provider(100, "more")), done());
}

#[test]
fn commands_on_a_provider_are_stale_after_it_changes() {
    for change in [
        add_client_id(IDP, "two"),
        remove_client_id(IDP, "one"),
        put_thumbprints(IDP, &["00"]),
        tag_entity(provider(IDP), &[("a", "b")]),
    ] {
        let mut replica = node_with_provider();
        let before = replica.view.applied_index();
        assert_eq!(replica.run(change.clone()), done());
        for later in [change, delete_entity(provider(IDP))] {
            assert_eq!(replica.run_authorised_at(before, later), stale());
        }
    }
}

#[test]
fn session_commands_are_stale_after_the_provider_is_deleted() {
    let mut replica = node_with_provider();
    let author = Author::Session(OWNER, 0, START_MS - 1);
    let in_session = |replica: &mut TestNode| {
        let command = author.command(u64::MAX, set_description(1, "x"));
        replica.apply_command(&Command { provider_id: provider_id(0), ..command })
    };
    assert_eq!(in_session(&mut replica), done());
    // Client ids only affect new sessions.
    replica.run(remove_client_id(IDP, "one"));
    assert_eq!(in_session(&mut replica), done());
    replica.run(delete_entity(provider(IDP)));
    assert_eq!(in_session(&mut replica), stale());
    assert_eq!(replica.run(create_provider(1, IDP)), done());
    assert_eq!(in_session(&mut replica), stale());
    let odd = author.command(u64::MAX, set_description(1, "x"));
    let odd = replica.apply_command(&Command { provider_id: "AOIP".into(), ..odd });
    assert_eq!(odd, rejected(Reason::Malformed));
}
