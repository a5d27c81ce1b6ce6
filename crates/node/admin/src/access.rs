//! The roles of operators, and the access that a call needs.

use tonic::Status;

/// What a certificate makes of its holder. An operator on the Unix socket has no role, and all rights.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Operator,
    Reader,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// The request decides. A reader is refused when the handler begins a change.
    ReadOrChange,
    /// The call changes something, or gives out a secret or a backup.
    Change,
}

/// What `calls.rs` declares about a call. Each request carries it to its handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Declaration {
    pub method: &'static str,
    pub access: Access,
}

impl Declaration {
    pub const UNKNOWN: Self = Self { method: "Unknown", access: Access::Change };
}

pub(crate) fn only_reads() -> Status {
    Status::permission_denied("this certificate is a reader's, which cannot make this call")
}
