//! Key material of asymmetric and HMAC keys, with one file for each algorithm.
//!
//! Each type holds its secret in locked memory. It also caches the key as parsed by the crypto
//! library, so that operations need not parse it. Forms that only one key usage needs are parsed on
//! first use.

mod ec;
mod ed25519;
mod hmac;
pub(crate) mod ml_dsa;
pub(crate) mod ml_kem;
mod rsa;

use std::sync::OnceLock;

pub use ec::EcKey;
pub use ed25519::Ed25519Key;
pub use hmac::HmacKey;
pub use ml_dsa::MlDsaKey;
pub use ml_kem::MlKemKey;
pub use rsa::RsaKey;

/// Implements `Debug` so that it prints only the type's name, never the secret.
macro_rules! opaque_debug {
    ($($name:ident)+) => {$(
        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(concat!(stringify!($name), "(..)"))
            }
        }
    )+};
}

opaque_debug!(EcKey Ed25519Key HmacKey MlDsaKey MlKemKey RsaKey);

/// Returns the value of `cell`, initialising it with `make` if needed. Errors are not cached.
fn get_or_try_init<T, E>(cell: &OnceLock<T>, make: impl FnOnce() -> Result<T, E>) -> Result<&T, E> {
    if let Some(value) = cell.get() {
        return Ok(value);
    }
    let value = make()?;
    Ok(cell.get_or_init(|| value))
}
