//! Passes the module's options to the linker.

fn main() {
    // The module's threads and the destructors of its thread-local values may outlive `dlclose`.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
    println!("cargo::rustc-cdylib-link-arg=-Wl,-soname,libkeystead-pkcs11.so");
    println!("cargo::rerun-if-changed=build.rs");
}
