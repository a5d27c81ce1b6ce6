//! The operations of the small services in the protocol AWS JSON: CloudTrail, the tagging API, and
//! Keystead's own APIs for reviews, credentials and stored keys.

use serde::Serialize;
use serde::de::DeserializeOwned;

#[derive(Debug, PartialEq, Eq)]
pub struct JsonService {
    /// What stands before the operation in the header `x-amz-target`.
    pub target_prefix: &'static str,
    /// The service's name in the scope of a signature.
    pub signing_name: &'static str,
    /// The `eventSource` of its audit records.
    pub event_source: &'static str,
}

/// What a call does. This decides its request quota, and whether its audit record is read-only.
///
/// Sign-in and the changes of stored keys share their code with other protocols, and choose the same
/// quota there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// It counts as a list.
    Read,
    /// A read that evaluates the policies of many principals or keys, so only a few run at once.
    LongRead,
    /// It finds out what a change would do, and counts like that change.
    Check,
    /// It counts as an operation of IAM.
    Change,
    /// A change of one stored key, which counts as an operation on keys.
    StoredKeyChange,
}

/// The properties of a [`JsonOperation`], for code that selects the operation at run time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Declaration {
    pub service: &'static JsonService,
    /// The name in `x-amz-target`, and the `eventName` of the audit record.
    pub name: &'static str,
    pub work: Work,
}

impl Declaration {
    pub fn find(operations: &[Self], name: &str) -> Option<Self> {
        operations.iter().copied().find(|operation| operation.name == name)
    }

    /// Returns the value of the header `x-amz-target`.
    pub fn target(self) -> String {
        format!("{}{}", self.service.target_prefix, self.name)
    }

    pub fn is_change(self) -> bool {
        matches!(self.work, Work::Change | Work::StoredKeyChange)
    }
}

/// The input of an operation. Implement it with [`json_operations!`](crate::json_operations).
pub trait JsonOperation: Serialize + DeserializeOwned {
    const DECLARATION: Declaration;
    const NAME: &'static str = Self::DECLARATION.name;
    type Output: Serialize + DeserializeOwned;
}

/// Declares operations of a service as `Input -> Output: Work;`, and a constant that lists them.
/// An operation has the name of its input.
#[macro_export]
macro_rules! json_operations {
    (
        $(#[$attribute:meta])* $visibility:vis const $list:ident of $service:ident;
        $($input:ident -> $output:ty: $work:ident;)*
    ) => {
        $(impl $crate::JsonOperation for $input {
            const DECLARATION: $crate::json_operation::Declaration =
                $crate::json_operation::Declaration {
                    service: &$service,
                    name: stringify!($input),
                    work: $crate::json_operation::Work::$work,
                };
            type Output = $output;
        })*

        $(#[$attribute])*
        $visibility const $list: &[$crate::json_operation::Declaration] =
            &[$(<$input as $crate::JsonOperation>::DECLARATION),*];
    };
}
