//! The `keystead` binary. Link-time optimisation of the whole program uses this crate's
//! `opt-level`. The commands are optimised for size, so they have their own crate, `keystead-cli`.

use keystead_crypto::allocator::{MiMalloc, ZeroingAllocator};

/// Erases memory when it is freed.
#[global_allocator]
static ALLOCATOR: ZeroingAllocator<MiMalloc> = ZeroingAllocator::with_inner(MiMalloc);

fn main() -> std::process::ExitCode {
    #[cfg(feature = "s3")]
    keystead_aws_drivers::install_s3();
    #[cfg(feature = "kms-seal")]
    keystead_aws_drivers::install_kms();
    keystead::run(env!("KEYSTEAD_BUILT_FROM"))
}
