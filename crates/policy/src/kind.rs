//! The kinds of policies.

/// The kind of a policy, determined by the entity to which it is attached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A key policy. Every statement names its principals.
    Key,
    /// A policy of a user, group, role, boundary or session. It applies to that entity.
    Identity,
    /// A role's trust policy. Its statements name who may assume the role, and no resources.
    Trust,
}
