//! Tests that grants created from grants allow no more than their ancestors, and who may retire a
//! grant. `KEYSTEAD_GRANT_TREES` sets the number of grant chains, and `KEYSTEAD_POLICY_SEED` the
//! first seed.

use fastrand::Rng;
use keystead_policy::{
    Caller, Context, Document, Grant, ImplicitDenyReason, Kind, NamedDocument, NamedPrincipal,
    Policies, Query, RulesVersion, Verdict, decide, decide_retirement,
};
use keystead_types::AccountId;

const OWN_ACCOUNT: &str = "111122223333";
const OTHER_ACCOUNT: &str = "444455556666";
const KEY_ARN: &str = "arn:aws:kms:us-east-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab";
const CHAIN_LEN: usize = 5;
const QUERY_COUNT: usize = 20;

const OPERATIONS: [&str; 7] =
    ["CreateGrant", "Encrypt", "Decrypt", "ReEncryptFrom", "Sign", "DescribeKey", "RetireGrant"];
const CONTEXT_PAIRS: [(&str, &str); 6] =
    [("App", "a"), ("app", "a"), ("App", "b"), ("Tier", "x"), ("Tier", "y"), ("Zone", "a")];
const SOURCE_ARNS: [&str; 2] = ["arn:aws:s3:::one", "arn:aws:s3:::two"];

type Pairs = Vec<(&'static str, &'static str)>;

/// A grant in a chain. Its position in the chain determines its grantee.
#[derive(Debug, Clone, Default)]
struct TestGrant {
    operations: Vec<&'static str>,
    context_equals: Option<Pairs>,
    context_subset: Option<Pairs>,
    source_arn: Option<&'static str>,
}

impl TestGrant {
    fn random(rng: &mut Rng) -> Self {
        let mut operations = OPERATIONS.to_vec();
        operations.retain(|_| rng.u8(..100) < 70);
        Self {
            operations,
            context_equals: (rng.u8(..100) < 15).then(|| random_pairs(rng)),
            context_subset: (rng.u8(..100) < 30).then(|| random_pairs(rng)),
            source_arn: (rng.u8(..100) < 25).then(|| SOURCE_ARNS[rng.usize(..2)]),
        }
    }

    /// Derives a similar grant, which may allow more or less than this one.
    fn child(&self, rng: &mut Rng) -> Self {
        let (mut child, other) = (self.clone(), Self::random(rng));
        for _ in 0..rng.u8(..3) {
            match rng.u8(..8) {
                0 | 1 => child.operations.retain(|operation| other.operations.contains(operation)),
                2 => child.operations.clone_from(&other.operations),
                3 => child.context_equals.clone_from(&other.context_equals),
                4 => child.context_subset.clone_from(&other.context_subset),
                5 => child.source_arn = other.source_arn,
                // Swap the two forms of the constraint, or make it stricter.
                6 => {
                    (child.context_equals, child.context_subset) =
                        (child.context_subset, child.context_equals)
                }
                _ => child
                    .context_subset
                    .get_or_insert_default()
                    .push(CONTEXT_PAIRS[rng.usize(..CONTEXT_PAIRS.len())]),
            }
        }
        for pairs in [&mut child.context_equals, &mut child.context_subset].into_iter().flatten() {
            dedup_keys(pairs);
        }
        child
    }

    fn to_grant<'a>(&'a self, grantee: &'a NamedPrincipal) -> Grant<'a> {
        Grant {
            id: "g",
            grantee,
            operations: &self.operations,
            encryption_context_equals: self.context_equals.as_deref(),
            encryption_context_subset: self.context_subset.as_deref(),
            source_arn: self.source_arn,
        }
    }
}

/// Returns a random encryption context with unique keys.
fn random_pairs(rng: &mut Rng) -> Pairs {
    let mut pairs =
        (0..rng.usize(..4)).map(|_| CONTEXT_PAIRS[rng.usize(..CONTEXT_PAIRS.len())]).collect();
    dedup_keys(&mut pairs);
    pairs
}

fn dedup_keys(pairs: &mut Pairs) {
    pairs.sort_unstable();
    pairs.dedup_by_key(|(key, _)| *key);
}

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

fn env_number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

/// The grantees of a chain of grants, and a key policy that names none of them.
struct ChainFixture {
    callers: Vec<Caller>,
    grantees: Vec<NamedPrincipal>,
    key_policy: Document,
}

impl ChainFixture {
    fn new() -> Self {
        let names = 0..=CHAIN_LEN;
        let arn = |index| format!("arn:aws:iam::{OWN_ACCOUNT}:user/{index}");
        let policy = keystead_policy::default_key_policy(account(OTHER_ACCOUNT));
        Self {
            callers: names
                .clone()
                .map(|index| Caller::user(account(OWN_ACCOUNT), &index.to_string()))
                .collect(),
            grantees: names.map(|index| NamedPrincipal::parse_aws(&arn(index)).unwrap()).collect(),
            key_policy: Document::parse(Kind::Key, &policy).unwrap(),
        }
    }

    /// Whether the grant at position `place` in the chain allows its grantee this request.
    fn allows(&self, place: usize, given: &TestGrant, asked: &TestRequest) -> bool {
        let action = format!("kms:{}", asked.operation);
        let query = Query {
            caller: &self.callers[place],
            action: &action,
            resource: KEY_ARN,
            owner: account(OWN_ACCOUNT),
            context: &asked.context,
            encryption_context: &asked.encryption_context,
            rules: RulesVersion::Current,
        };
        let grants = [given.to_grant(&self.grantees[place])];
        let policies =
            Policies { resource: Some(&self.key_policy), grants: &grants, ..Policies::default() };
        decide(&query, &policies).is_allow()
    }
}

#[derive(Debug)]
struct TestRequest {
    operation: &'static str,
    encryption_context: Pairs,
    context: Context,
}

impl TestRequest {
    /// Creates a random request that meets each constraint of the grant about half of the time.
    fn random(rng: &mut Rng, of: &TestGrant) -> Self {
        let wanted = of.context_equals.as_ref().or(of.context_subset.as_ref());
        let mut context = Context::new();
        let source = of
            .source_arn
            .filter(|_| rng.bool())
            .or(rng.bool().then(|| SOURCE_ARNS[rng.usize(..2)]));
        if let Some(source) = source {
            context.add("aws:SourceArn", source);
        }
        Self {
            operation: OPERATIONS[rng.usize(..OPERATIONS.len())],
            encryption_context: wanted
                .filter(|_| rng.bool())
                .cloned()
                .unwrap_or_else(|| random_pairs(rng)),
            context,
        }
    }
}

#[test]
fn child_grants_allow_no_more_than_their_ancestors() {
    let count = env_number("KEYSTEAD_GRANT_TREES", 100_000);
    let first = env_number("KEYSTEAD_POLICY_SEED", 0);
    let world = ChainFixture::new();
    let (mut made, mut refused, mut deepest, mut allowed) = (0, 0, 0, 0_u64);
    for seed in first..first + count {
        let rng = &mut Rng::with_seed(seed);
        let mut line = vec![TestGrant::random(rng)];
        for attempt in 0..3 * CHAIN_LEN {
            let (parent, place) = (&line[line.len() - 1], line.len());
            let child = parent.child(rng);
            let names = &world.grantees;
            let may = parent.operations.contains(&"CreateGrant")
                && parent
                    .to_grant(&names[0])
                    .includes(&child.to_grant(&names[attempt % CHAIN_LEN]));
            if may && place <= CHAIN_LEN {
                line.push(child);
                made += 1;
            } else {
                refused += 1;
            }
        }
        deepest += u64::from(line.len() > CHAIN_LEN);
        let leaf = line.len() - 1;
        for _ in 0..QUERY_COUNT {
            let asked = TestRequest::random(rng, &line[leaf]);
            if !world.allows(leaf, &line[leaf], &asked) {
                continue;
            }
            allowed += 1;
            for (place, ancestor) in line[..leaf].iter().enumerate() {
                let too = world.allows(place, ancestor, &asked);
                assert!(too, "seed {seed}: {place} does not allow {asked:?} of {line:#?}");
            }
        }
    }
    println!(
        "{made} made, {refused} refused, {deepest} lines of {CHAIN_LEN}, {allowed} uses allowed"
    );
    // The test would prove little if chains were short or their last grants allowed nothing.
    assert!(made > count && refused > count && deepest * 5 > count && allowed > count);
}

/// One test case: the caller, the grant and policies, and the expected result.
struct RetireCase {
    caller: Caller,
    retiring_principal: Option<String>,
    operations: &'static [&'static str],
    issuer: &'static str,
    policy_effect: Option<&'static str>,
    /// The only action that the boundary allows. `session` is the equivalent for a session policy.
    boundary_action: Option<&'static str>,
    session_policy_action: Option<&'static str>,
    expected: Result<(), Option<ImplicitDenyReason>>,
}

fn user_arn(account: &str, name: &str) -> String {
    format!("arn:aws:iam::{account}:user/{name}")
}

#[test]
fn only_authorised_principals_may_retire_a_grant() {
    let alice = || Caller::user(account(OWN_ACCOUNT), "alice");
    let root = |of| Caller::root(account(of));
    let nobody = None;
    let (plain, retires) = (&["Decrypt"][..], &["Decrypt", "RetireGrant"][..]);
    let (allow, deny) = (Some("Allow"), Some("Deny"));
    let no = |missing| Err(Some(missing));
    let row = |caller, retiring, operations, issuer, policy, expected| RetireCase {
        caller,
        retiring_principal: retiring,
        operations,
        issuer,
        policy_effect: policy,
        boundary_action: None,
        session_policy_action: None,
        expected,
    };
    let bounded = |row, action| RetireCase { boundary_action: Some(action), ..row };
    let in_session = |row, action| RetireCase { session_policy_action: Some(action), ..row };
    let named = || Some(user_arn(OWN_ACCOUNT, "alice"));
    let by_account = || Some(OWN_ACCOUNT.to_owned());
    let rows = [
        // The retiring principal needs no other permission, but an explicit deny wins.
        row(alice(), named(), plain, OTHER_ACCOUNT, None, Ok(())),
        row(alice(), named(), plain, OTHER_ACCOUNT, deny, Err(None)),
        row(
            Caller::user(account(OWN_ACCOUNT), "bob"),
            named(),
            plain,
            OTHER_ACCOUNT,
            allow,
            no(ImplicitDenyReason::ResourcePolicyOrGrant),
        ),
        row(
            Caller::user(account(OTHER_ACCOUNT), "alice"),
            named(),
            plain,
            OWN_ACCOUNT,
            allow,
            no(ImplicitDenyReason::ResourcePolicyOrGrant),
        ),
        // If the retiring principal is an account, its root and its permitted users may retire.
        row(root(OWN_ACCOUNT), by_account(), plain, OTHER_ACCOUNT, None, Ok(())),
        row(alice(), by_account(), plain, OTHER_ACCOUNT, None, no(ImplicitDenyReason::Identity)),
        row(alice(), by_account(), plain, OTHER_ACCOUNT, allow, Ok(())),
        row(alice(), by_account(), plain, OTHER_ACCOUNT, deny, Err(None)),
        // The grantee may retire only if the grant includes `RetireGrant`.
        row(
            Caller::user(account(OWN_ACCOUNT), "grantee"),
            nobody.clone(),
            retires,
            OTHER_ACCOUNT,
            None,
            Ok(()),
        ),
        row(
            Caller::user(account(OWN_ACCOUNT), "grantee"),
            nobody.clone(),
            plain,
            OTHER_ACCOUNT,
            allow,
            no(ImplicitDenyReason::ResourcePolicyOrGrant),
        ),
        // The issuing account's root may retire, and so may users whose policies allow it.
        row(root(OWN_ACCOUNT), nobody.clone(), plain, OWN_ACCOUNT, None, Ok(())),
        row(alice(), nobody.clone(), plain, OWN_ACCOUNT, None, no(ImplicitDenyReason::Identity)),
        row(alice(), nobody.clone(), plain, OWN_ACCOUNT, allow, Ok(())),
        row(alice(), nobody.clone(), plain, OWN_ACCOUNT, deny, Err(None)),
        // No other caller may retire, not even the account that owns the key.
        row(
            root(OWN_ACCOUNT),
            nobody.clone(),
            plain,
            OTHER_ACCOUNT,
            None,
            no(ImplicitDenyReason::ResourcePolicyOrGrant),
        ),
        row(
            root(OTHER_ACCOUNT),
            nobody.clone(),
            retires,
            OWN_ACCOUNT,
            None,
            no(ImplicitDenyReason::ResourcePolicyOrGrant),
        ),
        // Boundaries and session policies apply here too.
        bounded(row(alice(), named(), plain, OTHER_ACCOUNT, None, Ok(())), "kms:RetireGrant"),
        bounded(
            row(alice(), named(), plain, OTHER_ACCOUNT, None, no(ImplicitDenyReason::Boundary)),
            "kms:Decrypt",
        ),
        in_session(row(alice(), named(), plain, OTHER_ACCOUNT, None, Ok(())), "kms:RetireGrant"),
        in_session(
            row(alice(), named(), plain, OTHER_ACCOUNT, None, no(ImplicitDenyReason::Session)),
            "kms:Decrypt",
        ),
        in_session(
            row(alice(), nobody, plain, OWN_ACCOUNT, allow, no(ImplicitDenyReason::Identity)),
            "kms:Decrypt",
        ),
    ];
    for (index, row) in rows.iter().enumerate() {
        assert_eq!(decide_retire(row), row.expected, "row {index}");
    }
}

/// Decides whether the row's caller may retire a grant to the user `grantee` on a key of `OWN_ACCOUNT`.
fn decide_retire(row: &RetireCase) -> Result<(), Option<ImplicitDenyReason>> {
    let grantee = NamedPrincipal::parse_aws(&user_arn(OWN_ACCOUNT, "grantee")).unwrap();
    let retiring =
        row.retiring_principal.as_ref().map(|name| NamedPrincipal::parse_aws(name).unwrap());
    let given = TestGrant { operations: row.operations.to_vec(), ..TestGrant::default() };
    let document = |effect: &str, action: &str| {
        let statement =
            format!(r#"{{"Effect": "{effect}", "Action": "{action}", "Resource": "*"}}"#);
        let text = format!(r#"{{"Version": "2012-10-17", "Statement": [{statement}]}}"#);
        Document::parse(Kind::Identity, &text).unwrap()
    };
    let attached = |document| NamedDocument { name: "p", document };
    let policy = row.policy_effect.map(|effect| document(effect, "kms:RetireGrant"));
    let identity: Vec<_> = policy.iter().map(attached).collect();
    let boundary = row.boundary_action.map(|action| document("Allow", action));
    let session = row.session_policy_action.map(|action| document("Allow", action));
    let session: Vec<_> = session.iter().map(attached).collect();
    // The key policy allows the owner's account, but must have no effect.
    let key = keystead_policy::default_key_policy(account(OWN_ACCOUNT));
    let key = Document::parse(Kind::Key, &key).unwrap();
    let policies = Policies {
        resource: Some(&key),
        identity: &identity,
        boundary: boundary.as_ref().map(attached),
        session: &session,
        ..Policies::default()
    };
    let query = Query {
        caller: &row.caller,
        action: "kms:RetireGrant",
        resource: KEY_ARN,
        owner: account(OWN_ACCOUNT),
        context: &Context::new(),
        encryption_context: &[],
        rules: RulesVersion::Current,
    };
    let grant = given.to_grant(&grantee);
    match decide_retirement(&query, &policies, &grant, retiring.as_ref(), account(row.issuer)) {
        Verdict::Allow { .. } => Ok(()),
        Verdict::ExplicitDeny(_) => Err(None),
        Verdict::ImplicitDeny(missing) => Err(Some(missing)),
    }
}
