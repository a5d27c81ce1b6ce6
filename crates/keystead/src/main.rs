//! The program. Link-time optimisation takes its level from this crate, so the commands, which are
//! optimised for size, are in another one.

use keystead_crypto::allocator::ZeroingAllocator;
use mimalloc::MiMalloc;

/// Memory is erased when it is given back.
#[global_allocator]
static ALLOCATOR: ZeroingAllocator<MiMalloc> = ZeroingAllocator::over(MiMalloc);

fn main() -> std::process::ExitCode {
    keystead::run(env!("KEYSTEAD_BUILT_FROM"))
}
