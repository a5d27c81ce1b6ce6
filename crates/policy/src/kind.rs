//! The kinds of policies.

/// What a policy is attached to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A key. Every statement names its principals.
    Key,
    /// A user, group, role, boundary or session. The policy applies to that entity.
    Identity,
    /// A role. Every statement says who may assume the role, and names no other resource.
    Trust,
}
