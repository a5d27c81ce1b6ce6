//! A failed call: the standard's return value for the host, and the cause for the log.

use cryptoki_sys::CK_RV;

pub type Result<T> = std::result::Result<T, Failure>;

#[derive(Debug)]
pub struct Failure {
    pub code: CK_RV,
    /// It is `None` for an answer that correct programs get all the time.
    pub cause: Option<String>,
}

impl Failure {
    /// Returns a failure that the log leaves out.
    pub fn routine(code: CK_RV) -> Self {
        Self { code, cause: None }
    }
}

/// Creates a [`Failure`] from the name of a return value and the arguments of `format!`.
macro_rules! failure {
    ($code:ident, $($cause:tt)+) => {
        $crate::failure::Failure {
            code: cryptoki_sys::$code,
            cause: Some(format!("{}: {}", stringify!($code), format_args!($($cause)+))),
        }
    };
}

/// Returns a [`Failure`] from the enclosing function unless the condition holds.
macro_rules! require {
    ($condition:expr, $($failure:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::failure::failure!($($failure)+));
        }
    };
}

pub(crate) use {failure, require};
