//! Generates random Region states: three accounts (the third may be suspended) with users, groups,
//! policies of all kinds, one key and its grants.

use std::collections::BTreeMap;

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{self, EntityKind, EntityRef};
use keystead_state_machine::{Command, View, apply};
use keystead_types::{AccountId, GrantOperation, KeyId, KeySpec, KeyUsage, Origin, Principal};

pub(super) const REGION: &str = "us-east-1";

pub(super) const ACCOUNTS: [u64; 3] = [111_122_223_333, 444_455_556_666, 777_788_889_999];

pub(super) const SERVICE: &str = "logs.amazonaws.com";

const USERS: [&str; 3] = ["alice", "bob", "carol"];

const GROUPS: [&str; 2] = ["devs", "ops"];

const POLICIES: [&str; 3] = ["read", "write", "all"];

const ACTIONS: [&str; 3] = ["kms:Encrypt", "kms:Decrypt", "kms:DescribeKey"];

pub(super) struct Rng(u64);

impl Rng {
    pub(super) fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 >> 8
    }

    fn below(&mut self, end: u64) -> u64 {
        self.next() % end
    }

    pub(super) fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    pub(super) fn pick<T: Clone>(&mut self, of: &[T]) -> T {
        let at = self.below(of.len() as u64);
        of[usize::try_from(at).unwrap()].clone()
    }
}

/// A random View, and the test's own record of what the View should contain.
pub(super) struct TestState {
    pub(super) view: View,
    pub(super) key: KeyId,
    /// The root users and IAM users of all accounts.
    pub(super) principals: Vec<Principal>,
    pub(super) suspended: Vec<AccountId>,
    index: u64,
}

impl TestState {
    pub(super) fn random(rng: &mut Rng) -> Self {
        let mut world = Self {
            view: View::empty(),
            key: KeyId::new([1; 16], false),
            principals: Vec::new(),
            suspended: Vec::new(),
            index: 0,
        };
        world.must_apply(Operation::Initialise(proto::Initialise {
            cluster_id: vec![7; 16],
            region: REGION.into(),
            sealed_roots: Vec::new(),
            domain_key: Some(proto::DomainKeyRecord {
                epoch: 1,
                wrapped: vec![3; 64],
                created_ms: 1,
                index: 0,
            }),
        }));
        for account in ACCOUNTS {
            world.add_account(rng, account);
        }
        world.add_key(rng);
        for number in 0..rng.below(4) {
            world.add_grant(rng, u8::try_from(number).unwrap());
        }
        world
    }

    fn add_account(&mut self, rng: &mut Rng, account: u64) {
        let id = AccountId::from_number(account).unwrap();
        self.must_apply(Operation::CreateAccount(proto::CreateAccount {
            account,
            access_key_id: format!("ACCESS{account}"),
            sealed_secret: vec![4; 60],
            service: String::new(),
        }));
        self.principals.push(Principal::Root(id));
        for (at, name) in POLICIES.into_iter().enumerate() {
            self.must_apply(Operation::CreateManagedPolicy(proto::CreateManagedPolicy {
                policy_id: format!("ANPA{:017}", account + at as u64),
                account,
                path: "/".into(),
                name: name.into(),
                document: random_identity_policy(rng),
                ..Default::default()
            }));
        }
        for (at, name) in GROUPS.into_iter().enumerate() {
            let group_id = format!("AGPA{:017}", account + at as u64);
            let (path, name) = ("/".into(), name.to_owned());
            let group = proto::CreateGroup { group_id, account, path, name: name.clone() };
            self.must_apply(Operation::CreateGroup(group));
            self.add_permissions(rng, EntityKind::Group, account, &name);
        }
        for (at, name) in USERS.into_iter().enumerate() {
            if rng.chance(70) {
                self.add_user(rng, account, name, account + at as u64);
            }
        }
        if account == ACCOUNTS[2] && rng.chance(30) {
            let suspended = true;
            let change = proto::SetAccountSuspended { account, suspended };
            self.must_apply(Operation::SetAccountSuspended(change));
            self.suspended.push(id);
        }
    }

    fn add_user(&mut self, rng: &mut Rng, account: u64, name: &str, number: u64) {
        let id = format!("AIDA{number:017}");
        let path = rng.pick(&["/", "/team/"]);
        let tags = [("team".to_owned(), rng.pick(&["red", "blue"]).to_owned())];
        self.must_apply(Operation::CreateUser(proto::CreateUser {
            user_id: id.clone(),
            account,
            path: path.into(),
            name: name.into(),
            tags: BTreeMap::from(tags),
            boundary: if rng.chance(25) { rng.pick(&POLICIES).into() } else { String::new() },
        }));
        self.principals.push(Principal::User {
            account: AccountId::from_number(account).unwrap(),
            name: format!("{path}{name}").trim_start_matches('/').into(),
            id: id.into(),
        });
        self.add_permissions(rng, EntityKind::User, account, name);
        for group in GROUPS {
            if rng.chance(30) {
                let (user, group) = (name.into(), group.into());
                let joins = proto::AddUserToGroup { account, user, group };
                self.must_apply(Operation::AddUserToGroup(joins));
            }
        }
    }

    fn add_permissions(&mut self, rng: &mut Rng, kind: EntityKind, account: u64, name: &str) {
        let entity = Some(EntityRef { kind: kind.into(), account, name: name.into() });
        if rng.chance(30) {
            let (name, document) = ("mine".into(), random_identity_policy(rng));
            let put = proto::PutInlinePolicy { entity: entity.clone(), name, document };
            self.must_apply(Operation::PutInlinePolicy(put));
        }
        if rng.chance(30) {
            let policy = rng.pick(&POLICIES).into();
            self.must_apply(Operation::AttachPolicy(proto::AttachPolicy { entity, policy }));
        }
    }

    fn add_key(&mut self, rng: &mut Rng) {
        let account = ACCOUNTS[0];
        self.must_apply(Operation::CreateKey(proto::CreateKey {
            key: self.key_ref(),
            account,
            spec: KeySpec::SymmetricDefault.code().into(),
            usage: KeyUsage::EncryptDecrypt.code().into(),
            origin: Origin::AwsKms.code().into(),
            material: Some(proto::MaterialRecord {
                id: vec![1; 32],
                wrapped: vec![1; 80],
                origin: Origin::AwsKms.code().into(),
                state: proto::MaterialState::Current.into(),
                ..Default::default()
            }),
            policy: self.random_key_policy(rng),
            policy_given: true,
            ..Default::default()
        }));
        let (name, target) = ("alias/it".into(), self.key_ref());
        self.must_apply(Operation::CreateAlias(proto::CreateAlias { account, name, target }));
    }

    fn add_grant(&mut self, rng: &mut Rng, number: u8) {
        let mut names: Vec<_> = self.principals.iter().map(ToString::to_string).collect();
        names.push(SERVICE.into());
        let subset = rng.chance(30).then(|| {
            let pairs = BTreeMap::from([("dept".to_owned(), "finance".to_owned())]);
            proto::EncryptionContextRecord { pairs }
        });
        let operations = [GrantOperation::Encrypt, GrantOperation::Decrypt];
        let grant = proto::GrantRecord {
            id: vec![number; 32],
            key_id: self.key.bytes().to_vec(),
            issuing_account: ACCOUNTS[0],
            grantee: Some(proto::GrantPrincipalRecord {
                name: rng.pick(&names),
                ..Default::default()
            }),
            operations: vec![rng.pick(&operations).code().into()],
            constraints: Some(proto::GrantConstraintsRecord { subset, ..Default::default() }),
            ..Default::default()
        };
        self.must_apply(Operation::CreateGrant(proto::CreateGrant { grant: Some(grant) }));
    }

    fn random_key_policy(&self, rng: &mut Rng) -> String {
        let statements: Vec<_> = (0..1 + rng.below(3))
            .map(|at| {
                let denies = rng.chance(20);
                let principal = if denies && rng.chance(20) {
                    format!(r#""NotPrincipal": {}"#, self.random_principal_json(rng))
                } else {
                    format!(r#""Principal": {}"#, self.random_principal_json(rng))
                };
                random_statement(rng, denies, &format!(r#""Sid": "S{at}", {principal}, "#))
            })
            .collect();
        format!(r#"{{"Version": "2012-10-17", "Statement": [{}]}}"#, statements.join(", "))
    }

    fn random_principal_json(&self, rng: &mut Rng) -> String {
        let accounts = [ACCOUNTS[0], ACCOUNTS[0], ACCOUNTS[0], ACCOUNTS[1], ACCOUNTS[2]];
        match rng.below(10) {
            0 => r#""*""#.into(),
            1 => format!(r#"{{"Service": "{SERVICE}", "Federated": "sso.example.com"}}"#),
            2..5 => format!(r#"{{"AWS": "{}"}}"#, rng.pick(&self.principals)),
            5 => format!(
                r#"{{"AWS": ["{}", "{}"], "Service": "{SERVICE}"}}"#,
                rng.pick(&self.principals),
                rng.pick(&self.principals)
            ),
            _ => format!(r#"{{"AWS": "{}"}}"#, rng.pick(&accounts)),
        }
    }

    fn key_ref(&self) -> Option<proto::KeyRef> {
        Some(proto::KeyRef { id: self.key.bytes().to_vec(), multi_region: false })
    }

    pub(super) fn must_apply(&mut self, operation: Operation) {
        self.index += 1;
        let command = Command {
            time_ms: 1_700_000_000_000 + self.index,
            principal: "system".into(),
            authorised_at: self.index,
            version: 1,
            operation: Some(operation.clone()),
            ..Command::default()
        };
        let applied = apply(&mut self.view, self.index, &command).unwrap();
        let result = applied.outcome.result.unwrap();
        let refused = matches!(result, OutcomeResult::Rejected(_) | OutcomeResult::Stale(_));
        assert!(!refused, "{operation:?}: {result:?}");
    }
}

/// Returns a random action, and a random value for the encryption context key `dept`.
pub(super) fn random_request(rng: &mut Rng) -> (&'static str, Option<&'static str>) {
    (rng.pick(&ACTIONS), rng.pick(&[None, Some("finance"), Some("sales")]))
}

fn random_identity_policy(rng: &mut Rng) -> String {
    let statements: Vec<_> = (0..1 + rng.below(2))
        .map(|at| {
            let denies = rng.chance(15);
            random_statement(rng, denies, &format!(r#""Sid": "I{at}", "#))
        })
        .collect();
    format!(r#"{{"Version": "2012-10-17", "Statement": [{}]}}"#, statements.join(", "))
}

fn random_statement(rng: &mut Rng, denies: bool, more: &str) -> String {
    let effect = if denies { "Deny" } else { "Allow" };
    let actions = ["kms:*", "kms:Encrypt", "kms:De*", "kms:Sign", "*"];
    let resources = ["*", "*", "arn:aws:kms:*:111122223333:key/*", "arn:aws:kms:*:*:key/other"];
    let conditions = [
        r#"{}"#,
        r#"{}"#,
        r#"{}"#,
        r#"{"StringEquals": {"aws:username": "alice"}}"#,
        r#"{"StringEquals": {"kms:EncryptionContext:dept": "finance"}}"#,
        r#"{"StringNotEquals": {"aws:PrincipalTag/team": "red"}}"#,
        r#"{"Bool": {"aws:PrincipalIsAWSService": "false"}}"#,
        r#"{"StringEquals": {"aws:PrincipalAccount": "${aws:ResourceAccount}"}}"#,
        r#"{"ForAnyValue:StringEquals": {"kms:ResourceAliases": "alias/it"}}"#,
    ];
    let (action, resource) = (rng.pick(&actions), rng.pick(&resources));
    let condition = rng.pick(&conditions);
    format!(
        r#"{{{more}"Effect": "{effect}", "Action": "{action}", "Resource": "{resource}", "Condition": {condition}}}"#
    )
}
