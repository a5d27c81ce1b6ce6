//! Compares the solver with the evaluator, which judges its examples and many random requests.

use fastrand::Rng;
use keystead_policy::symbolic::{
    Assignment, Domain, Failure, Formula, Space, Unknowns, Values, allowed_requests, find_request,
};
use keystead_policy::{
    Caller, Context, Document, Grant, Kind, NamedPrincipal, Policies, Query, RulesVersion, decide,
};
use serde_json::{Value, json};

const PAIR: &str = "kms:EncryptionContext:";
const TEXTS: [&str; 14] =
    ["", "a", "A", "b", "ab", "ba", "aa", "aba", "c", "1", "1.5", "2", "true", "arn:a:b:::a:b"];
const ADDRESSES: [&str; 5] = ["10.0.0.0", "10.0.1.1", "10.255.255.255", "11.0.0.0", "::1"];
const CONSTRAINTS: [&[(&str, &str)]; 3] = [&[("a", "a")], &[("b", "a")], &[("a", "b"), ("b", "a")]];

fn domain(key: &str) -> Option<Domain> {
    match key {
        "aws:sourceip" => Some(Values::Address.required()),
        "aws:useragent" => Some(Values::Text.optional()),
        _ => key.starts_with("kms:encryptioncontext").then(|| Values::Text.any_number()),
    }
}

fn random_condition(rng: &mut Rng) -> (String, Value) {
    let families: [(&[&str], &[&str]); 8] = [
        (&["StringEquals", "StringNotEquals"], &["a", "b", "ab", "A", "${aws:UserAgent}"]),
        (&["StringEquals", "StringNotEquals"], &["a", "b", "${aws:username}", "${aws:userid}"]),
        (&["StringLike", "StringNotLike"], &["a*", "*a", "?", "*", "*b*", "a?a", "??*"]),
        (&["StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase"], &["a", "B"]),
        (&["NumericLessThan", "NumericGreaterThan", "NumericNotEquals"], &["1", "2"]),
        (&["ArnLike", "ArnNotLike"], &["*", "arn:*:b:*:*:a*", "arn:a:*:::a:b"]),
        (&["Null", "Null", "Bool"], &["true", "false"]),
        (&["IpAddress", "NotIpAddress"], &["10.0.0.0/8", "10.0.0.0/24", "0.0.0.0/0", "::/0"]),
    ];
    let (operators, values) = rng.choice(families).unwrap();
    let mut operator = (*rng.choice(operators).unwrap()).to_owned();
    let keys = ["kms:EncryptionContext:a", "kms:EncryptionContext:b", "kms:EncryptionContextKeys"];
    let key = match rng.u8(..8) {
        _ if operator.contains("Ip") => "aws:SourceIp",
        0 => "aws:username",
        1 | 2 => "aws:UserAgent",
        _ => rng.choice(keys).unwrap(),
    };
    if operator != "Null" {
        let all = if key.starts_with(PAIR) { "" } else { "ForAllValues:" };
        operator.insert_str(0, rng.choice(["", "", "ForAnyValue:", all]).unwrap());
        operator.push_str(rng.choice(["", "", "", "IfExists"]).unwrap());
    }
    let count = rng.usize(1..3);
    (operator, json!({ key: rng.choose_multiple(values, count) }))
}

/// A key policy, and the constraint of a grant with whether it demands an equal encryption context.
#[derive(Debug)]
struct Key(Value, Option<(&'static [(&'static str, &'static str)], bool)>);

fn statement(effect: &str, condition: &Value) -> Value {
    json!({ "Effect": effect, "Principal": "*", "Action": "*", "Resource": "*", "Condition": condition })
}

impl Key {
    fn random(rng: &mut Rng) -> Self {
        let statements = (0..rng.usize(1..4)).map(|_| {
            let condition = (0..rng.usize(1..3)).map(|_| random_condition(rng)).collect();
            statement(rng.choice(["Allow", "Allow", "Deny"]).unwrap(), &condition)
        });
        Self(
            statements.collect(),
            rng.bool().then(|| (rng.choice(CONSTRAINTS).unwrap(), rng.bool())),
        )
    }

    fn document(&self) -> Document {
        let text = json!({ "Version": "2012-10-17", "Statement": self.0 }).to_string();
        Document::parse(Kind::Key, &text).unwrap()
    }

    fn ask<T>(
        &self,
        document: &Document,
        request: &Assignment,
        answer: impl Fn(&Query<'_>, &Policies<'_>) -> T,
    ) -> T {
        let (mut context, mut pairs) = (usual(), Vec::new());
        for (key, values) in request {
            values.iter().for_each(|value| context.add(key, value));
            if let Some(name) = key.strip_prefix(PAIR) {
                context.add("kms:EncryptionContextKeys", name);
                pairs.push((name, values[0].as_str()));
            }
        }
        let grant = self.1.map(|(pairs, is_equal)| Grant {
            id: "",
            grantee: &NamedPrincipal::Wildcard,
            operations: &["Encrypt"],
            encryption_context_equals: is_equal.then_some(pairs),
            encryption_context_subset: (!is_equal).then_some(pairs),
            source_arn: None,
        });
        let owner = "111122223333".parse().unwrap();
        let query = Query {
            caller: &Caller::user(owner, "ab"),
            action: "kms:Encrypt",
            resource: "*",
            owner,
            context: &context,
            encryption_context: &pairs,
            rules: RulesVersion::Current,
        };
        let (resource, grants) = (Some(document), grant.as_slice());
        answer(&query, &Policies { resource, grants, ..Policies::default() })
    }

    fn formula(&self) -> Formula {
        let unknowns = Unknowns {
            is_open: &|key| domain(key).is_some(),
            unknown_in: &|_| None,
            identity_allows: Formula::ALWAYS,
            session_allows: Formula::ALWAYS,
        };
        self.ask(&self.document(), &Vec::new(), |query, policies| {
            allowed_requests(query, policies, &unknowns).requests
        })
    }

    fn evaluator(&self) -> impl Fn(&Assignment) -> bool {
        let document = self.document();
        move |request| self.ask(&document, request, |query, all| decide(query, all).is_allow())
    }
}

fn usual() -> Context {
    let mut context = Context::new();
    context.add("aws:username", "ab");
    context
}

fn random_request(rng: &mut Rng) -> Assignment {
    let count = rng.usize(..4);
    let names = rng.choose_multiple(["a", "A", "b", "B", "ab", "1"], count);
    let keys = names.iter().map(|name| format!("{PAIR}{name}"));
    let keys = keys.chain(rng.bool().then(|| "aws:UserAgent".to_owned()));
    let mut request: Assignment =
        keys.map(|key| (key, vec![rng.choice(TEXTS).unwrap().to_owned()])).collect();
    request.push(("aws:SourceIp".to_owned(), vec![rng.choice(ADDRESSES).unwrap().to_owned()]));
    request
}

fn gain(old: &Key, new: &Key) -> Result<Assignment, Failure> {
    let space = Space { usual: &usual(), domain: &domain };
    find_request(&(new.formula() & !old.formula()), space, &|request| Some(request.clone()))
}

#[test]
fn examples_are_true_and_proofs_have_no_counterexample() {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let (seed, cases) = (number("KEYSTEAD_SEED", 1), number("KEYSTEAD_FORMULAS", 1500));
    let (mut rng, mut counts) = (Rng::with_seed(seed), [0; 3]);
    let requests = Vec::from_iter((0..2000).map(|_| random_request(&mut rng)));
    for _ in 0..cases {
        let (old, new) = (Key::random(&mut rng), Key::random(&mut rng));
        let (before, after) = (old.evaluator(), new.evaluator());
        let is_gain = |request: &&Assignment| after(request) && !before(request);
        let (kind, wrong) = match gain(&old, &new) {
            Ok(example) => (0, (!is_gain(&&example)).then_some(example)),
            Err(Failure::Impossible) => (1, requests.iter().find(is_gain).cloned()),
            Err(Failure::Undecided) => (2, None),
        };
        assert_eq!(wrong, None, "seed {seed}: {} {:?} to {} {:?}", old.0, old.1, new.0, new.1);
        counts[kind] += 1;
    }
    println!("examples, proofs, undecided: {counts:?}");
    assert!(counts[0] > cases / 4 && counts[1] > cases / 8 && counts[2] < cases / 20, "{counts:?}");
}

#[test]
fn many_statements_in_another_order_are_proved_equal() {
    let pairs =
        |n| json!({ format!("{PAIR}a"): format!("a{n}"), format!("{PAIR}b"): format!("b{n}") });
    let statements = || (0..150).map(|n| statement("Allow", &json!({ "StringEquals": pairs(n) })));
    let (old, new) = (Key(statements().collect(), None), Key(statements().rev().collect(), None));
    assert_eq!(gain(&old, &new), Err(Failure::Impossible));
    assert!(gain(&Key(statements().skip(1).collect(), None), &new).is_ok());
}

#[test]
fn too_much_work_is_undecided() {
    let like = |patterns: Vec<String>| {
        Key(statement("Allow", &json!({ "StringLike": { "aws:UserAgent": patterns } })), None)
    };
    let patterns = || ('a'..='z').map(|letter| format!("*{letter}*{letter}*"));
    assert_eq!(
        gain(&like(patterns().collect()), &like(patterns().rev().collect())),
        Err(Failure::Undecided)
    );
}
