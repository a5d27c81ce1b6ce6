//! Exclusions of operators, and what `apply` rejects under dual control.

use keystead_crypto::keyring::RootKey;
use keystead_crypto::seal::shares;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as Outcome;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Command, required_version};
use keystead_types::{ClusterId, UnixMillis};

use crate::common::*;

const ID: [u8; 8] = [1; 8];

/// A cluster with a seal of two shares out of three, under dual control.
struct Site {
    node: TestNode,
    seal: String,
}

impl Site {
    fn new() -> Self {
        let mut node = TestNode::initialised();
        node.raise_version();
        assert_eq!(node.run(create_ca(1)), done());
        let root = new_seal();
        let mut site = Self { node, seal: root.seal_id.clone() };
        assert_eq!(site.approved(turn(true)), rejected(Reason::SharesNeeded));
        let only_shares = proto::ChangeSeals { add: vec![root], remove: vec!["file".into()] };
        assert_eq!(site.alone("system", Operation::ChangeSeals(only_shares)), done());
        assert_eq!(site.alone("system", turn(true)), rejected(Reason::NotApproved));
        assert_eq!(site.approved(turn(true)), done());
        assert!(site.node.view.ca().unwrap().is_rotating());
        site
    }

    /// Applies a command as a member of an earlier release would send it.
    fn alone(&mut self, principal: &str, operation: Operation) -> Outcome {
        self.node.apply_command(&system_command(principal, operation))
    }

    fn approved(&mut self, operation: Operation) -> Outcome {
        self.node
            .apply_command(&Command { is_approved: true, ..system_command("system", operation) })
    }

    fn request(&mut self, id: [u8; 8], operator: &str) -> Outcome {
        let request = proto::ApprovalRequest {
            id: id.to_vec(),
            operator: format!("operator:{operator}"),
            seals: vec![self.seal.clone()],
            // Neither of these may count.
            approvals: [1, 2].map(|share| self.approval(share)).to_vec(),
            expires_ms: u64::MAX,
            ..Default::default()
        };
        let request = proto::RequestApproval { request: Some(request) };
        self.alone("system", Operation::RequestApproval(request))
    }

    fn approval(&self, share: u32) -> proto::Approval {
        proto::Approval { seal: self.seal.clone(), share, operator: "operator:bob".into() }
    }

    fn approve(&mut self, shares: &[u32]) {
        for share in shares {
            let approve = proto::Approve { id: ID.to_vec(), approval: Some(self.approval(*share)) };
            assert_eq!(self.alone("system", Operation::Approve(approve)), done());
        }
    }

    fn use_approval(&mut self) -> Outcome {
        let usage = proto::UseApproval { id: ID.to_vec(), token_expires_ms: u64::MAX };
        self.alone("system", Operation::UseApproval(usage))
    }
}

fn system_command(principal: &str, operation: Operation) -> Command {
    let (version, principal) = (required_version(&operation), principal.to_owned());
    Command { version, principal, authorised_at: u64::MAX, ..command(0, operation) }
}

fn new_seal() -> proto::SealedRootRecord {
    let (seal, _) = shares::create(2, 3).unwrap();
    seal.wrap(&RootKey::generate().unwrap(), ClusterId::new([7; 16])).unwrap().into()
}

fn turn(on: bool) -> Operation {
    let (next_ca_certificate, next_ca_sealed_key) = (vec![9], vec![9]);
    Operation::SetDualControl(proto::SetDualControl { on, next_ca_certificate, next_ca_sealed_key })
}

fn exclude(name: &str) -> Operation {
    Operation::SetOperatorExcluded(proto::SetOperatorExcluded { name: name.into(), excluded: true })
}

fn use_token(id: [u8; 8]) -> Operation {
    let token = proto::UsedJoinToken { id: id.to_vec(), expires_ms: u64::MAX, node_id: 2 };
    Operation::UseJoinToken(proto::UseJoinToken { token: Some(token) })
}

#[test]
fn the_commands_of_an_earlier_release_offer_no_way_around() {
    let mut site = Site::new();
    let add_seal = proto::ChangeSeals { add: vec![new_seal()], remove: Vec::new() };
    for (principal, operation) in [
        ("system", Operation::ChangeSeals(add_seal.clone())),
        ("system", Operation::RotateRoot(proto::RotateRoot::default())),
        ("system", create_account(999_999_999_999, "AKIANEWACCOUNT000000")),
        ("system", Operation::CreateAccessKey(proto::CreateAccessKey::default())),
        ("system", Operation::PutKeyPolicy(proto::PutKeyPolicy::default())),
        ("system", Operation::AddRegionPeer(proto::AddRegionPeer::default())),
        ("system", use_token(ID)),
        ("operator:mallory", Operation::CreateOidcProvider(proto::CreateOidcProvider::default())),
        ("operator:mallory", Operation::AttachPolicy(proto::AttachPolicy::default())),
    ] {
        let outcome = site.alone(principal, operation.clone());
        assert_eq!(outcome, rejected(Reason::NotApproved), "{operation:?}");
    }
    assert_eq!(site.node.run(create_key(1)), key_created(1));
    assert_eq!(site.approved(Operation::ChangeSeals(add_seal)), done());
}

#[test]
fn an_approval_needs_different_shares_and_counts_once() {
    let mut site = Site::new();
    assert_eq!(site.request(ID, "alice"), done());
    site.approve(&[3, 3]);
    assert_eq!(site.use_approval(), rejected(Reason::NotApproved));
    site.approve(&[1]);
    site.node.reload();
    assert_eq!(site.use_approval(), done());
    assert_eq!(site.use_approval(), rejected(Reason::RequestNotFound));
    assert_eq!(site.alone("system", use_token([2; 8])), rejected(Reason::NotApproved));
    assert_eq!(site.alone("system", use_token(ID)), done());
}

#[test]
fn an_approval_ends_with_its_day_its_operator_its_seal_and_its_timeline() {
    type End = fn(&mut Site);
    let ends: [(End, Reason); 5] = [
        (|site| drop(site.alone("system", exclude("bob"))), Reason::NotApproved),
        (|site| site.node.advance_clock(UnixMillis::DAY_MS), Reason::RequestNotFound),
        (|site| drop(site.alone("system", exclude("Alice"))), Reason::RequestNotFound),
        (|site| drop(site.node.run(begin_incarnation(5))), Reason::RequestNotFound),
        (
            |site| {
                let change =
                    proto::ChangeSeals { add: vec![new_seal()], remove: vec![site.seal.clone()] };
                assert_eq!(site.approved(Operation::ChangeSeals(change)), done());
            },
            Reason::NotApproved,
        ),
    ];
    for (end, reason) in ends {
        let mut site = Site::new();
        site.request(ID, "alice");
        site.approve(&[1, 2]);
        end(&mut site);
        assert_eq!(site.use_approval(), rejected(reason));
        assert!(site.node.view.operators().has_dual_control());
    }
}

#[test]
fn the_last_seal_in_shares_stays() {
    let mut site = Site::new();
    let file = proto::SealedRootRecord { seal_id: "file-1".into(), ..new_seal() };
    let change = proto::ChangeSeals { add: vec![file], remove: vec![site.seal.clone()] };
    assert_eq!(site.approved(Operation::ChangeSeals(change)), rejected(Reason::SharesNeeded));
}

#[test]
fn one_operator_cannot_take_all_room_for_requests() {
    let mut site = Site::new();
    let outcomes = Vec::from_iter((0..9).map(|number| site.request([number; 8], "mallory")));
    assert_eq!(outcomes[7..], [done(), rejected(Reason::RequestLimit)]);
    assert_eq!(site.request([99; 8], "alice"), done());
}

#[test]
fn a_state_without_an_exclusion_or_dual_control_lacks_a_revocation() {
    let mut site = Site::new();
    assert_eq!(site.approved(turn(false)), done());
    assert_eq!(site.approved(turn(true)), rejected(Reason::AuthorityRotating));
    for step in [1, 2] {
        site.node.run(Operation::AdvanceAuthority(proto::AdvanceAuthority { step }));
    }
    let before = site.node.view.clone();
    site.approved(turn(true));
    site.alone("system", exclude("Mallory"));
    assert!(site.node.view.operators().is_excluded("MALLORY"));
    let revoked = before.revocations_in(&site.node.view).into_iter().map(|one| one.there);
    assert_eq!(Vec::from_iter(revoked), ["rotated", "excluded", "under dual control"]);
}

fn renewal(change: Change) -> Operation {
    Operation::ChangeRenewal(proto::ChangeRenewal { change: Some(change) })
}

fn create_issuer(number: u8) -> Operation {
    let issuer = proto::WrappedCa { certificate: vec![number], sealed_key: vec![number] };
    renewal(Change::CreateOperatorIssuer(issuer))
}

fn renew(name: &str, issuer: u8, previous_expires_ms: u64) -> Operation {
    let operator =
        proto::OperatorExpiry { name: name.into(), expires_ms: u64::MAX, ..Default::default() };
    renewal(Change::RenewOperator(proto::RenewOperator {
        operator: Some(operator),
        certificate: format!("{name} {previous_expires_ms}").into_bytes(),
        issuer_certificate: vec![issuer],
        previous_expires_ms,
    }))
}

#[test]
fn renewal_needs_approval_and_outlasts_no_revocation() {
    let (mut site, refused) = (Site::new(), rejected(Reason::RenewalRefused));
    let turn_on = || renewal(Change::SetOperatorRenewal(true));
    assert_eq!(site.alone("system", turn_on()), rejected(Reason::NotApproved));
    assert_eq!(site.alone("system", create_issuer(1)), refused);
    assert_eq!(site.approved(turn_on()), done());
    for operation in
        [create_issuer(1), create_issuer(2), exclude("bob"), renew("alice", 1, u64::MAX)]
    {
        assert_eq!(site.alone("system", operation), done());
    }
    let expired = site.node.view.clock().0 - 1;
    for operation in
        [renew("alice", 2, u64::MAX), renew("Bob", 1, u64::MAX), renew("alice", 1, expired)]
    {
        assert_eq!(site.alone("system", operation), refused);
    }

    for step in [1, 2] {
        site.alone("system", Operation::AdvanceAuthority(proto::AdvanceAuthority { step }));
    }
    assert_eq!([site.approved(turn(false)), site.approved(turn(true))], [done(), done()]);
    assert_eq!(site.alone("system", renew("alice", 1, u64::MAX)), refused);
    assert_eq!(site.alone("system", create_issuer(2)), done());

    let restore = proto::BeginIncarnation { incarnation: 7, ..Default::default() };
    assert_eq!(site.alone("system", Operation::BeginIncarnation(restore)), done());
    assert_eq!(site.alone("system", renew("alice", 2, u64::MAX)), refused);
    assert_eq!(site.alone("system", create_issuer(3)), refused);
    assert_eq!(site.approved(turn_on()), done());
    assert_eq!(site.alone("system", create_issuer(3)), done());

    // One operator's renewals do not displace the certificate of another.
    for number in 0..70 {
        assert_eq!(site.alone("system", renew("carol", 3, u64::MAX - number)), done());
    }
    let renewed = &site.node.view.operators().renewal().renewed;
    assert_eq!((renewed[0].name.as_str(), renewed.len()), ("alice", 65));
}
