//! Finds the statements of a key policy that allow public access.

use crate::caller::Caller;
use crate::condition::Condition;
use crate::context::Context;
use crate::document::{Document, Effect, Statement};
use crate::query::{PolicySource, StatementRef};
use crate::rules::RulesVersion;

/// Condition keys that identify the caller or its origin. A caller cannot choose their values.
/// The list omits condition keys that the caller's account controls, such as user names and tags.
const CALLER_RESTRICTING_KEYS: [&str; 22] = [
    "kms:calleraccount",
    "kms:viaservice",
    "aws:calledvia",
    "aws:calledviafirst",
    "aws:calledvialast",
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalisawsservice",
    "aws:principalorgid",
    "aws:principalorgpaths",
    "aws:principalservicename",
    "aws:principalservicenameslist",
    // A policy can compare this with `${aws:PrincipalAccount}` to exclude other accounts.
    "aws:resourceaccount",
    "aws:sourceaccount",
    "aws:sourcearn",
    "aws:sourceip",
    "aws:sourceorgid",
    "aws:sourceorgpaths",
    "aws:sourcevpc",
    "aws:sourcevpce",
    "aws:userid",
    "aws:vpcsourceip",
];

impl Document {
    /// Returns the statements of a key policy that allow some action to `stranger`, a caller from
    /// an unrelated account, in any of `contexts`. Ignores Deny statements. Evaluates only
    /// conditions on the caller's identity or origin, because a caller can satisfy all others.
    pub fn public_statements(
        &self,
        stranger: &Caller,
        resource: &str,
        contexts: &[Context],
    ) -> Vec<StatementRef<'_>> {
        let statements = self.statements.iter().enumerate();
        let open = statements.filter(|(_, statement)| {
            contexts.iter().any(|context| statement.allows_outsider(stranger, resource, context))
        });
        open.map(|(index, statement)| {
            let sid = statement.sid.as_deref();
            StatementRef { source: PolicySource::Key, policy_name: "", index, sid }
        })
        .collect()
    }
}

impl Statement {
    fn allows_outsider(&self, stranger: &Caller, resource: &str, context: &Context) -> bool {
        let named =
            self.principals.as_ref().and_then(|principals| principals.match_caller(stranger));
        let about = self
            .resources
            .as_ref()
            .is_some_and(|r| r.applies_to(resource, context, RulesVersion::Current));
        let narrowing = |condition: &&Condition| {
            CALLER_RESTRICTING_KEYS.contains(&condition.key.to_ascii_lowercase().as_str())
        };
        self.effect == Effect::Allow
            && named.is_some()
            && self.actions.is_some()
            && about
            && self
                .conditions
                .iter()
                .filter(narrowing)
                .all(|condition| condition.holds(context, RulesVersion::Current))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::Kind;

    const KEY: &str = "arn:aws:kms:us-east-1:111122223333:key/k";

    /// Whether a statement with this principal and these conditions allows public access.
    fn is_public(principal: &str, conditions: &str) -> bool {
        let text = format!(
            r#"{{"Version": "2012-10-17", "Statement": [
                {{"Effect": "Deny", "Principal": "*", "Action": "kms:Sign", "Resource": "*"}},
                {{"Sid": "S", "Effect": "Allow", "Principal": {principal}, "Action": "kms:Encrypt",
                  "Resource": "*", "Condition": {{{conditions}}}}}
            ]}}"#
        );
        let document = Document::parse(Kind::Key, &text).unwrap();
        let stranger = "000000000001".parse().unwrap();
        let mut context = Context::new();
        context.add("aws:PrincipalAccount", "000000000001");
        context.add("kms:CallerAccount", "000000000001");
        context.add("aws:ResourceAccount", "111122223333");
        context.add("aws:SourceIp", "203.0.113.77");
        let open = document.public_statements(&Caller::root(stranger), KEY, &[context]);
        assert!(open.iter().all(|found| (found.index, found.sid) == (1, Some("S"))));
        !open.is_empty()
    }

    #[test]
    fn only_the_wildcard_principal_is_public() {
        assert!(is_public(r#""*""#, ""));
        assert!(is_public(r#"{"AWS": ["111122223333", "*"]}"#, ""));
        assert!(!is_public(r#"{"AWS": "111122223333"}"#, ""));
        assert!(!is_public(r#"{"Service": "logs.amazonaws.com"}"#, ""));
    }

    #[test]
    fn only_conditions_that_exclude_outsiders_prevent_public_access() {
        for (condition, narrows) in [
            (r#""StringEquals": {"kms:CallerAccount": "111122223333"}"#, true),
            (r#""StringEquals": {"aws:PrincipalOrgID": "o-1"}"#, true),
            (r#""IpAddress": {"aws:SourceIp": "10.0.0.0/8"}"#, true),
            (r#""StringEquals": {"aws:ResourceAccount": "${aws:PrincipalAccount}"}"#, true),
            (r#""Bool": {"aws:PrincipalIsAWSService": "true"}"#, true),
            // Conditions that hold for almost every caller.
            (r#""StringLike": {"kms:CallerAccount": "*"}"#, false),
            (r#""StringNotEquals": {"KMS:callerAccount": "111122223333"}"#, false),
            (r#""IpAddress": {"aws:SourceIp": "0.0.0.0/0"}"#, false),
            (r#""StringEqualsIfExists": {"aws:SourceVpc": "vpc-1"}"#, false),
            (r#""StringEquals": {"aws:ResourceAccount": "111122223333"}"#, false),
            // Conditions that any caller can satisfy.
            (r#""Bool": {"aws:SecureTransport": "true"}"#, false),
            (r#""StringEquals": {"kms:EncryptionContext:dept": "finance"}"#, false),
            (r#""StringEquals": {"aws:PrincipalTag/team": "x"}"#, false),
        ] {
            assert_eq!(is_public(r#""*""#, condition), !narrows, "{condition}");
        }
    }
}
