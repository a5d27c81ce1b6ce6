//! The `keystead` binary. Link-time optimisation of the whole program uses this crate's
//! `opt-level`. The commands are optimised for size, so they have their own crate, `keystead-cli`.

use keystead_crypto::allocator::{MiMalloc, ZeroingAllocator};

/// Erases memory when it is freed.
#[global_allocator]
static ALLOCATOR: ZeroingAllocator<MiMalloc> = ZeroingAllocator::with_inner(MiMalloc);

fn main() -> std::process::ExitCode {
    keystead::run(env!("KEYSTEAD_BUILT_FROM"))
}
