//! Finds statements that may rely on [`Version8`](crate::RulesVersion::Version8), because their meaning has since changed.

use keystead_types::AccountId;

use crate::caller::NamedPrincipal;
use crate::context::Context;
use crate::document::{Document, Effect, Statement};
use crate::rules::OWNER_ONLY_ACTIONS;

/// A statement's zero-based index and its `Sid`.
pub type StatementId<'a> = (usize, Option<&'a str>);

impl Document {
    /// Returns the statements whose meaning may have changed because they use a variable that has
    /// no value in `known`, the context of one principal.
    pub fn reinterpreted_statements<'a>(&'a self, known: &Context) -> Vec<StatementId<'a>> {
        let statements = self.statements.iter().enumerate();
        let differing = statements.filter(|(_, statement)| statement.has_changed_meaning(known));
        differing.map(|(place, statement)| (place, statement.sid.as_deref())).collect()
    }

    /// Returns the statements that allow an owner-only action to another account, which no longer
    /// has any effect. Each statement comes with the principals of other accounts that it names.
    pub fn ineffective_allows(
        &self,
        owner: AccountId,
    ) -> Vec<(StatementId<'_>, Vec<&NamedPrincipal>)> {
        let statements = self.statements.iter().enumerate();
        let allowing = statements.filter(|(_, statement)| {
            statement.effect == Effect::Allow && statement.has_owner_only_action()
        });
        let named = allowing.map(|(place, statement)| {
            let all = statement.principals.iter().flat_map(|principals| &principals.listed);
            let foreign = all.filter(|named| named.account().is_some_and(|own| own != owner));
            ((place, statement.sid.as_deref()), foreign.collect())
        });
        named.filter(|(_, foreign): &(_, Vec<_>)| !foreign.is_empty()).collect()
    }
}

impl Statement {
    fn has_changed_meaning(&self, known: &Context) -> bool {
        let unresolved = self.resources.as_ref().is_some_and(|resources| {
            resources.negated
                && resources.patterns.iter().any(|pattern| !pattern.all_variables_resolve(known))
        });
        unresolved || self.conditions.iter().any(|condition| condition.differs_from_version8(known))
    }

    fn has_owner_only_action(&self) -> bool {
        self.actions.as_ref().is_some_and(|actions| {
            OWNER_ONLY_ACTIONS.iter().any(|action| actions.covers_action(action))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::Kind;

    #[test]
    fn statements_changed_by_unresolved_variables_are_reported() {
        let mut known = Context::new();
        known.add("aws:username", "alice");
        for (rest, found) in [
            (r#""Resource": "*""#, false),
            (r#""NotResource": "arn:aws:kms:*:*:key/${aws:username}""#, false),
            (r#""NotResource": "arn:aws:kms:*:*:key/${aws:PrincipalTag/key}""#, true),
            (r#""NotResource": "arn:aws:kms:*:*:key/${aws:PrincipalTag/key, 'x'}""#, false),
            (r#""Resource": "arn:aws:kms:*:*:key/${aws:PrincipalTag/key}""#, false),
        ] {
            let text = format!(
                r#"{{"Version": "2012-10-17", "Statement": {{"Sid": "S", "Effect": "Deny",
                "Action": "*", {rest}}}}}"#
            );
            let document = Document::parse(Kind::Identity, &text).unwrap();
            assert_eq!(
                document.reinterpreted_statements(&known) == [(0, Some("S"))],
                found,
                "{rest}"
            );
        }
        for (operator, value, found) in [
            ("StringEquals", "${aws:PrincipalTag/team}", false),
            ("StringNotEquals", "${aws:PrincipalTag/team}", true),
            ("StringNotEquals", "${aws:username}", false),
            ("ArnNotLike", "arn:aws:iam::*:user/${aws:PrincipalTag/team}", true),
            ("StringLikeIfExists", "${aws:PrincipalTag/team}", true),
            ("StringLikeIfExists", "x", false),
        ] {
            let text = format!(
                r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "Deny", "Action": "*",
                "Resource": "*", "Condition": {{"{operator}": {{"aws:SourceArn": "{value}"}}}}}}}}"#
            );
            let document = Document::parse(Kind::Identity, &text).unwrap();
            assert_eq!(
                !document.reinterpreted_statements(&known).is_empty(),
                found,
                "{operator} {value}"
            );
        }
    }

    #[test]
    fn cross_account_allows_of_owner_only_actions_are_reported() {
        let owner = "111122223333".parse().unwrap();
        for (principal, action, found) in [
            ("444455556666", "kms:*", 1),
            ("444455556666", "kms:Put*", 1),
            ("444455556666", "kms:Decrypt", 0),
            ("111122223333", "kms:*", 0),
            ("arn:aws:iam::444455556666:role/app", "kms:DisableKey", 1),
        ] {
            let text = format!(
                r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "Allow", "Resource": "*",
                "Principal": {{"AWS": ["{principal}", "111122223333"]}}, "Action": "{action}"}}}}"#
            );
            let document = Document::parse(Kind::Key, &text).unwrap();
            assert_eq!(document.ineffective_allows(owner).len(), found, "{principal} {action}");
        }
    }
}
