//! What the list says about each task.

use std::time::Duration;

#[derive(Debug, Clone, Copy)]
pub(super) struct Declaration {
    pub name: &'static str,
    pub lifetime: Lifetime,
    /// Periodic work is reported when a run has not ended this long after it was due.
    pub late_after: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// The task runs until its owner drops it. If it returns, it has failed.
    Endless,
    /// The task returns when it has nothing left to do.
    Finite,
}

/// Defines an enum of tasks. An entry has one line of documentation, and then `Name: lifetime;`.
/// Periodic work has `, periodic(limit)` before the semicolon.
macro_rules! tasks {
    ($(#[doc = $about:literal])* pub enum $kind:ident {$(
        #[doc = $summary:literal]
        $name:ident: $lifetime:ident $(, periodic($limit:ident))?;
    )*}) => {
        $(#[doc = $about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $kind {
            $(#[doc = $summary] $name,)*
        }

        impl $kind {
            pub fn name(self) -> &'static str {
                self.declaration().name
            }

            pub(super) fn declaration(self) -> Declaration {
                match self {
                    $(Self::$name => Declaration {
                        name: stringify!($name),
                        lifetime: Lifetime::$lifetime,
                        late_after: None $(.or(Some($limit)))?,
                    },)*
                }
            }
        }
    };
}

pub(super) use tasks;
