//! `libkeystead-pkcs11.so`: a PKCS#11 module that signs with the keys of a cluster.
//!
//! The module is a guest in another program's process, which this crate calls the host. A signature
//! passes through these files:
//!
//! 1. `ffi/mod.rs` turns the host's pointers into Rust values. Only that module has unsafe code.
//! 2. `library.rs` holds the state between `C_Initialize` and `C_Finalize`, and `sessions.rs` finds
//!    the session.
//! 3. `signing.rs` turns the mechanism and the data into a message for Sign.
//! 4. `network_thread.rs` calls the cluster, unless `shortcut.rs` has an open connection.
//! 5. `sign_request.rs` checks the signature, and encodes it for the host.
//!
//! `fork.rs` explains how the child of a `fork` goes on.

mod credential_process;
mod descriptions;
mod failure;
mod ffi;
mod fork;
mod function_list;
mod library;
mod log;
mod mechanism;
mod network_thread;
mod objects;
mod sessions;
mod shortcut;
mod sign_request;
mod signing;
mod token;

use keystead_crypto::allocator::ZeroingAllocator;

/// Erases freed memory, which may have held credentials. It serves only the module, and takes its
/// blocks from the host's `malloc`.
#[global_allocator]
static ALLOCATOR: ZeroingAllocator = ZeroingAllocator::new();
