//! The kinds of policies.

/// The kind of a policy, determined by the entity to which it is attached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A key policy. Every statement names its principals.
    Key,
    /// A policy of a user, group or role, a permissions boundary, or a session policy.
    Identity,
    /// A role's trust policy. Its statements say who may assume the role, and have no `Resource`.
    Trust,
}
