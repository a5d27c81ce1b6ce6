//! Tells the crate whether Cargo builds it with a development profile.

use std::env;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rustc-check-cfg=cfg(development_profile)");
    // Cargo says "release" for each profile that inherits from it, even with debug assertions.
    if env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo:rustc-cfg=development_profile");
    }
}
