//! What the list says about each condition.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Severity {
    /// A safer way to run the cluster is not in use.
    Advice,
    /// A person must act.
    Warning,
    /// Something is broken, or breaks within days.
    Critical,
}

impl Severity {
    pub fn label(self) -> &'static str {
        match self {
            Self::Advice => "advice",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// What a condition is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// One member. Unless a finding names another, it is the member that has found it.
    Member,
    /// What the members share. Each of them may find it, and an answer has it once for each subject.
    Cluster,
    /// What one member can supply for all. An answer has it only if all who answer find it.
    AllMembers,
}

/// Defines `Condition`. An entry has one line of documentation, which is its summary in the manual,
/// and then `Name: severity, scope, "page of the manual";`. Before the semicolon it may have
/// `, "alert"` if it has an alert rule of its own, and `=> "next step"` if that is always the same.
macro_rules! conditions {
    ($(
        #[doc = $summary:literal]
        $name:ident: $severity:ident, $scope:ident, $page:literal $(, $alert:literal)?
        $(=> $next:literal)?;
    )*) => {
        /// Something that an operator should know about a cluster. The names are permanent.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Condition {
            $(#[doc = $summary] $name,)*
        }

        impl Condition {
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)*
                }
            }

            pub fn summary(self) -> &'static str {
                match self {
                    $(Self::$name => $summary.trim(),)*
                }
            }

            /// Returns the usual severity. A finding may have another, as when its deadline is near.
            pub fn severity(self) -> Severity {
                match self {
                    $(Self::$name => Severity::$severity,)*
                }
            }

            pub fn scope(self) -> Scope {
                match self {
                    $(Self::$name => Scope::$scope,)*
                }
            }

            /// Returns the alert rule that watches this condition by other metrics, if there is one.
            pub fn own_alert(self) -> Option<&'static str> {
                let alert: &[&'static str] = match self {
                    $(Self::$name => &[$($alert)?],)*
                };
                alert.first().copied()
            }

            pub fn next_step(self) -> &'static str {
                let next: &[&'static str] = match self {
                    $(Self::$name => &[$($next)?],)*
                };
                next.first().copied().unwrap_or("Follow the page of the manual.")
            }

            /// Returns the page of the manual that explains the next step.
            pub fn page(self) -> &'static str {
                match self {
                    $(Self::$name => $page,)*
                }
            }
        }
    };
}

pub(crate) use conditions;
