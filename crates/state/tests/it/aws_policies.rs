//! The AWS managed policies that every account can attach.

use crate::common::TestNode;

#[test]
fn aws_managed_policies_parse_and_are_sorted_by_name() {
    let view = TestNode::initialised().view;
    let all = view.aws_policies();
    assert_eq!(all.len(), 5);
    assert!(all.is_sorted_by_key(|policy| policy.name.case_folded()));
    for policy in all {
        assert_eq!(policy.default_version().policy.parse_error, None, "{}", policy.name);
        assert_eq!(view.managed_policy(&policy.id), Some(policy));
    }
}
