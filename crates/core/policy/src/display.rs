//! Formats decisions as text, for audit trails and explanations.

use std::fmt;

use crate::query::{DecidedBy, ImplicitDenyReason, Mismatch, PolicySource, StatementRef, Verdict};

impl fmt::Display for PolicySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Key => "key policy",
            Self::Identity => "identity-based policy",
            Self::Boundary => "permissions boundary",
            Self::Session => "session policy",
            Self::Trust => "trust policy",
        })
    }
}

/// Formats as `identity-based policy user/alice/mine, statement 2 (Mine)`, counting from 1.
impl fmt::Display for StatementRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.fmt(f)?;
        if !self.policy_name.is_empty() {
            write!(f, " {}", self.policy_name)?;
        }
        write!(f, ", statement {}", self.index + 1)?;
        self.sid.map_or(Ok(()), |sid| write!(f, " ({sid})"))
    }
}

impl fmt::Display for DecidedBy<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Statement(statement) => statement.fmt(f),
            Self::Grant(id) => write!(f, "grant {id}"),
            Self::Root => f.write_str("being the account's root"),
        }
    }
}

impl fmt::Display for ImplicitDenyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SameAccount => "another account cannot be allowed it",
            Self::ResourcePolicyOrGrant => "neither the key policy nor a grant allows it",
            Self::Trust => "the trust policy does not allow it",
            Self::Identity => "no identity-based policy allows it",
            Self::Boundary => "the permissions boundary does not allow it",
            Self::Session => "no session policy allows it",
            Self::IamWithheld(source) => {
                return write!(f, "the {source} withholds iam:*, and does not name this action");
            }
            Self::TooExpensive => "comparing the request with the policies takes too many steps",
        })
    }
}

impl fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Allow { by, also_by: None } => write!(f, "allowed by {by}"),
            Self::Allow { by, also_by: Some(also_by) } => {
                write!(f, "allowed by {by} and {also_by}")
            }
            Self::ExplicitDeny(statement) => write!(f, "denied by {statement}"),
            Self::ImplicitDeny(missing) => write!(f, "denied: {missing}"),
        }
    }
}

impl fmt::Display for Mismatch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoActionsOrResources => f.write_str("it has no actions or no resources"),
            Self::Principal => f.write_str("it is about other principals"),
            Self::Action => f.write_str("it is about other actions"),
            Self::IamWithheld => f.write_str("it does not name the action, and iam:* is withheld"),
            Self::Resource => f.write_str("it is about other resources"),
            Self::Condition { operator, key } => {
                write!(f, "the condition {operator} on {key} does not hold")
            }
            Self::EncryptionContext => f.write_str("the encryption context is another"),
            Self::SourceArn => f.write_str("it is for another source"),
        }
    }
}
