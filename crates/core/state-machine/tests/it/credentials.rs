//! Tests for the origins, the listing and the revocation of credentials.

use keystead_state_machine::limits::{ANCESTORS_PER_CREDENTIAL, SESSION_REVOCATION_RETENTION_MS};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::revoke_credentials::Target;
use keystead_state_machine::proto::{
    self, CertificateRecord, CredentialLink, Reason, RevokeCredentials,
};
use keystead_state_machine::{Command, Credential, CredentialMarker, CredentialStatus};
use keystead_types::{ClientCertificate, CredentialId, UnixMillis};

use crate::common::iam::OWNER;
use crate::common::*;

pub(crate) const SESSION: &str = "ASIA0000000000000001";
pub(crate) const TOKEN: &str = "ASIA0000000000000002";

/// Returns a Region with a key, a role, and the users ann (with the access key `ANN`) and bob.
pub(crate) fn region() -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    let entities =
        [iam::create_user(0, "ann"), iam::create_user(1, "bob"), iam::create_role(0, "db")];
    for operation in entities {
        assert_eq!(node.run(operation), done());
    }
    node.run(create_key(1));
    node.run(iam::create_access_key("ann", "ANN"));
    node
}

pub(crate) fn by(node: &TestNode, chain: &[&str], operation: Operation) -> Command {
    let author_links =
        chain.iter().map(|id| CredentialLink::credential(Some(OWNER), *id)).collect();
    Command { author_links, authorised_at: node.view.applied_index(), ..command(0, operation) }
}

pub(crate) fn make(node: &mut TestNode, chain: &[&str], operation: Operation) {
    let command = by(node, chain, operation);
    let result = node.apply_command(&command);
    assert!(!matches!(result, OutcomeResult::Stale(_) | OutcomeResult::Rejected(_)), "{result:?}");
}

pub(crate) fn revocation(target: Target) -> RevokeCredentials {
    let (account, target) = (Some(OWNER), Some(target));
    RevokeCredentials { account, target, with_descendants: true, ..Default::default() }
}

pub(crate) fn of_id(id: &str) -> RevokeCredentials {
    revocation(Target::CredentialId(id.into()))
}

pub(crate) fn revoke(node: &mut TestNode, command: RevokeCredentials) {
    assert_eq!(node.run(Operation::RevokeCredentials(command)), done());
    node.reload();
}

fn ids(credentials: impl IntoIterator<Item = Credential>) -> Vec<String> {
    credentials.into_iter().map(|credential| credential.id.to_string()).collect()
}

pub(crate) fn listed(node: &TestNode) -> Vec<String> {
    ids(node.view.credentials(Some(account(OWNER)), None, None, None))
}

pub(crate) fn enrol(number: u8) -> Operation {
    let client = Some(proto::KmipClientRecord {
        account: OWNER,
        fingerprint: vec![number; 32],
        role_id: iam::role_id(0),
        key: key_ref(1),
        ..Default::default()
    });
    Operation::AddKmipClient(proto::AddKmipClient { client })
}

pub(crate) fn create_token(issuer: &str) -> Operation {
    let token = Some(proto::TokenRecord {
        accessor: TOKEN.into(),
        account: OWNER,
        holder: iam::role_id(0),
        issuer: issuer.into(),
        expires_ms: START_MS + DAY,
        latest_expiry_ms: START_MS + DAY,
        ..Default::default()
    });
    Operation::CreateToken(proto::CreateToken { token })
}

fn certificate(number: u8, public_key: &str) -> ClientCertificate {
    ClientCertificate {
        id: CredentialId::of_certificate(&[number; 32]),
        public_key: public_key.into(),
        begins: UnixMillis(START_MS),
        expires: UnixMillis(START_MS + DAY),
    }
}

fn report_use(id: &str, certificate: Option<CertificateRecord>) -> Operation {
    let (id, service) = (id.into(), "kms".into());
    let identities =
        vec![proto::IdentityUseRecord { id, at_ms: START_MS, service, certificate, sign_in: None }];
    Operation::RecordKeyUses(proto::RecordKeyUses { identities, ..Default::default() })
}

fn use_as_bob(node: &mut TestNode, used: &ClientCertificate) {
    let record = CertificateRecord::new(used, Some(OWNER), &iam::user_id(1));
    let record = CertificateRecord { user_name: "bob".into(), ..record };
    assert_eq!(node.run(report_use(used.id.as_str(), Some(record))), done());
}

fn is_refused(node: &TestNode, user: u8, presented: &ClientCertificate) -> bool {
    let user = iam::user_id(user).parse().unwrap();
    node.view.is_certificate_revoked(Some(account(OWNER)), Some(&user), presented)
}

#[test]
fn descendants_end_although_the_links_between_them_are_gone() {
    for command in [of_id("ANN"), of_id(SESSION), revocation(Target::User("ANN".into()))] {
        let mut node = region();
        make(&mut node, &["ANN", SESSION], iam::create_access_key("bob", "MIDDLE"));
        make(&mut node, &["ANN", SESSION], create_token(SESSION));
        make(&mut node, &["MIDDLE"], enrol(1));
        make(&mut node, &[ACCESS_KEYS[0]], iam::create_access_key("bob", "UNRELATED"));
        for (user, id) in [("bob", "MIDDLE"), ("ann", "ANN")] {
            assert_eq!(node.run(iam::delete_access_key(user, id)), done());
        }
        node.reload();
        revoke(&mut node, command);
        let all = node.view.credentials(Some(account(OWNER)), None, None, None);
        let active = ids(all.filter(|credential| credential.status == CredentialStatus::Active));
        assert_eq!(active, [ACCESS_KEYS[0], "UNRELATED"]);
        assert_eq!(node.run(enrol(1)), rejected(Reason::CredentialRevoked));
    }
}

#[test]
fn a_long_chain_keeps_its_beginning_and_the_keys_that_still_exist() {
    let (mut node, mut maker) = (region(), "ANN".to_owned());
    for number in 0..2 * ANCESTORS_PER_CREDENTIAL {
        let (user, id) = (if number == 30 { "ann" } else { "bob" }, format!("KEY{number}"));
        make(&mut node, &[&maker], iam::create_access_key(user, &id));
        node.run(iam::delete_access_key("bob", &maker));
        maker = id;
    }
    for ancestor in ["ANN", "KEY0", "KEY30", "KEY120"] {
        assert!(ids(node.view.plan_revocation(&of_id(ancestor)).unwrap().ended).contains(&maker));
    }
    assert_eq!(node.view.plan_revocation(&of_id("KEY31")).err(), Some(Reason::AccessKeyNotFound));
}

#[test]
fn only_an_operator_ends_anything_of_another_account() {
    let mut node = region();
    make(&mut node, &["ANN"], create_account(0, "ABROAD"));
    make(&mut node, &["ANN", SESSION], iam::create_access_key("bob", "SPARED"));
    let foreign = |id: &str| RevokeCredentials { account: Some(0), ..of_id(id) };
    assert_eq!(node.view.plan_revocation(&foreign("ANN")).err(), Some(Reason::AccessKeyNotFound));
    revoke(&mut node, foreign(SESSION));
    assert!(!node.view.are_descendants_revoked(account(OWNER), SESSION));

    let own = RevokeCredentials { spared: vec!["SPARED".into()], ..of_id("ANN") };
    assert_eq!(ids(node.view.plan_revocation(&own).unwrap().in_other_accounts), ["ABROAD"]);
    revoke(&mut node, own);
    assert_eq!(listed(&node), [ACCESS_KEYS[0], "SPARED"]);
    assert!(node.view.access_key_by_text("ABROAD").is_some());
    revoke(&mut node, RevokeCredentials { account: None, is_by_operator: true, ..of_id("ANN") });
    assert!(node.view.access_key_by_text("ABROAD").is_none());
}

#[test]
fn a_change_in_flight_does_not_outrun_the_revocation_of_its_author() {
    let (mut node, operator) = (region(), certificate(1, "key").id.to_string());
    let of_session = by(&node, &["ANN", SESSION], enrol(2));
    let author_links = vec![CredentialLink::credential(None, operator.as_str())];
    let of_operator = Command { author_links, authorised_at: u64::MAX, ..of_session.clone() };
    revoke(&mut node, of_id(SESSION));
    revoke(
        &mut node,
        RevokeCredentials { account: None, is_by_operator: true, ..of_id(&operator) },
    );
    assert_eq!(node.apply_command(&of_session), stale());
    assert_eq!(node.apply_command(&of_operator), rejected(Reason::CredentialRevoked));
}

#[test]
fn a_certificate_ends_with_its_key_and_does_not_return_with_a_new_user() {
    let (mut node, stolen, unseen) = (region(), certificate(1, "stolen"), certificate(2, "other"));
    use_as_bob(&mut node, &stolen);
    revoke(&mut node, of_id(stolen.id.as_str()));
    assert!(is_refused(&node, 1, &certificate(3, "stolen")));
    // The right to end an enrolment must not end the certificate of a user.
    make(&mut node, &[], enrol(2));
    revoke(&mut node, of_id(unseen.id.as_str()));
    assert!(!is_refused(&node, 1, &unseen));

    assert_eq!(node.run(iam::delete_entity(iam::user("bob"))), done());
    revoke(&mut node, revocation(Target::User("bob".into())));
    assert_eq!(node.run(iam::create_user(2, "Bob")), done());
    assert!(is_refused(&node, 2, &unseen));
    assert!(!is_refused(
        &node,
        2,
        &ClientCertificate { begins: UnixMillis(START_MS + 1), ..unseen }
    ));
}

#[test]
fn only_time_that_has_certainly_passed_drops_the_revocation_of_a_session() {
    let (mut node, stolen) = (region(), certificate(1, "stolen"));
    use_as_bob(&mut node, &stolen);
    revoke(&mut node, of_id(stolen.id.as_str()));
    revoke(&mut node, of_id(SESSION));
    // A later revocation of less takes nothing back.
    revoke(&mut node, RevokeCredentials { with_descendants: false, ..of_id(SESSION) });
    node.leap(2 * SESSION_REVOCATION_RETENTION_MS);
    assert!(node.view.are_descendants_revoked(account(OWNER), SESSION));
    node.confirm_time(node.view.clock().0);
    node.advance_clock(1);
    assert!(!node.view.are_descendants_revoked(account(OWNER), SESSION));
    assert_eq!(listed(&node), [ACCESS_KEYS[0], "ANN"]);
    assert!(node.view.last_identity_use(stolen.id.as_str()).is_none());
    assert!(is_refused(&node, 1, &stolen));
}

#[test]
fn a_salvage_keeps_revocations_and_a_comparison_names_those_that_are_missing() {
    let mut node = region();
    let mut other = TestNode::with_state(&node.view);
    other.run(create_key(3));
    let person = proto::Person { issuer: "idp.example".into(), subject: "ann smith".into() };
    let command = revocation(Target::Person(person));
    revoke(&mut node, command.clone());
    let salvage = node.view.salvage_command(&other.view, other.view.key(&key_id(3)).unwrap());
    assert_eq!(node.run(Operation::SalvageKey(salvage)), done());
    let expected = CredentialLink::person(OWNER, "idp.example", "ann smith");
    let revoked = Vec::from_iter(node.view.revoked_persons(account(OWNER), String::new()));
    assert_eq!(revoked, [expected]);

    let is_named = |other: &TestNode| {
        other.view.revocations_in(&node.view).iter().any(|found| found.name.contains("ann smith"))
    };
    assert!(is_named(&other));
    revoke(&mut other, command);
    assert!(!is_named(&other));
}

#[test]
fn each_credential_is_listed_once_and_has_a_last_use() {
    let mut node = region();
    for operation in [enrol(1), enrol(2), create_token("ANN"), iam::create_access_key("bob", "B")] {
        make(&mut node, &["ANN"], operation);
    }
    use_as_bob(&mut node, &certificate(3, "key"));
    let (owner, mut marker) = (Some(account(OWNER)), None::<CredentialMarker>);
    let all = Vec::from_iter(node.view.credentials(owner, None, None, None));
    assert_eq!(all.len(), 7);
    assert_eq!(all.iter().filter(|credential| credential.made_by == "ANN".parse().ok()).count(), 4);
    for credential in &all {
        let next = node.view.credentials(owner, None, None, marker.as_ref()).next();
        assert_eq!(next.as_ref(), Some(credential));
        marker = credential.marker().to_string().parse().ok();
        let owned = all.iter().filter(|other| other.owner == credential.owner).cloned();
        assert_eq!(
            ids(node.view.credentials(owner, Some(&credential.owner), None, None)),
            ids(owned)
        );
        node.run(report_use(&credential.use_id(), None));
        node.reload();
        assert!(node.view.last_identity_use(&credential.use_id()).is_some());
    }
    revoke(&mut node, of_id("ANN"));
    let is_tracked =
        |credential: &Credential| node.view.last_identity_use(&credential.use_id()).is_some();
    assert_eq!(ids(all.into_iter().filter(is_tracked)), listed(&node));
}

#[test]
fn an_earlier_cluster_version_stores_neither_origins_nor_further_uses() {
    let mut node = TestNode::initialised();
    make(&mut node, &[ACCESS_KEYS[0]], iam::create_access_key("", "SECOND"));
    make(&mut node, &[], create_token(""));
    node.run(report_use(TOKEN, None));
    assert!(node.view.last_identity_use(TOKEN).is_none());
    assert_eq!(node.view.find_credentials(None, &"SECOND".parse().unwrap())[0].made_by, None);
}

#[test]
fn the_end_of_an_enrolment_spares_what_a_user_has_made_with_that_certificate() {
    let (mut node, of_bob) = (region(), certificate(1, "key"));
    use_as_bob(&mut node, &of_bob);
    make(&mut node, &[of_bob.id.as_str()], iam::create_access_key("bob", "UNRELATED"));
    make(&mut node, &["ANN"], enrol(1));
    let found = node.view.find_credentials(None, &of_bob.id);
    assert_eq!(found.iter().filter(|credential| credential.made_by.is_some()).count(), 1);
    revoke(&mut node, of_id("ANN"));
    assert_eq!(listed(&node), [ACCESS_KEYS[0], "UNRELATED", of_bob.id.as_str()]);
}

#[test]
fn an_enrolment_does_not_shield_an_unseen_certificate_of_a_user() {
    for (is_by_operator, public_key_sha256) in [(true, Vec::new()), (false, vec![7; 32])] {
        let (mut node, unseen) = (region(), certificate(1, "key"));
        make(&mut node, &["ANN"], enrol(1));
        let command = of_id(unseen.id.as_str());
        revoke(&mut node, RevokeCredentials { is_by_operator, public_key_sha256, ..command });
        assert!(is_refused(&node, 1, &unseen));
    }
}

#[test]
fn the_requests_of_an_operator_end_with_the_certificate() {
    let (mut node, stolen) = (region(), certificate(1, "key"));
    let record = CertificateRecord::new(&stolen, None, "carol");
    assert_eq!(node.run(report_use(stolen.id.as_str(), Some(record))), done());
    for name in ["operator:Carol", "operator:dave"] {
        let (id, operator) = (name.as_bytes().to_vec(), name.to_owned());
        let request = Some(proto::ApprovalRequest { id, operator, ..Default::default() });
        assert_eq!(
            node.run(Operation::RequestApproval(proto::RequestApproval { request })),
            done()
        );
    }
    let command = of_id(stolen.id.as_str());
    revoke(&mut node, RevokeCredentials { account: None, is_by_operator: true, ..command });
    let open = node.view.operators().requests(node.view.clock());
    assert_eq!(Vec::from_iter(open.map(|request| request.operator.as_str())), ["operator:dave"]);
}
