//! The `keystead` binary. This crate sets the level of link-time optimisation, so the commands,
//! which are optimised for size, are in a separate crate.

use keystead_crypto::allocator::ZeroingAllocator;
use mimalloc::MiMalloc;

/// Erases memory when it is freed.
#[global_allocator]
static ALLOCATOR: ZeroingAllocator<MiMalloc> = ZeroingAllocator::with_inner(MiMalloc);

fn main() -> std::process::ExitCode {
    keystead::run(env!("KEYSTEAD_BUILT_FROM"))
}
