//! The AWS managed policies that every account can attach.

use crate::common::TestNode;

#[test]
fn aws_managed_policies_parse_and_are_sorted_by_name() {
    let mut node = TestNode::initialised();
    node.raise_version();
    let (view, all) = (&node.view, Vec::from_iter(node.view.aws_policies()));
    assert_eq!(all.len(), 6);
    assert!(all.is_sorted_by_key(|policy| policy.name.case_folded()));
    for policy in all {
        assert_eq!(policy.default_version().policy.parse_error, None, "{}", policy.name);
        assert_eq!(view.managed_policy(&policy.id), Some(policy));
    }
}

#[test]
fn security_audit_exists_only_when_all_members_know_it() {
    let mut node = TestNode::initialised();
    let arn = "arn:aws:iam::aws:policy/securityaudit".parse().unwrap();
    assert_eq!(node.view.managed_policy_by_arn(&arn), None);
    assert_eq!(node.view.aws_policies().count(), 5);
    node.raise_version();
    assert!(node.view.managed_policy_by_arn(&arn).is_some());
}
