//! Runs the script `compile`, and shows the linker its result.

use std::error::Error;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs};

/// The value that `.cargo/config.toml` gives `ROCKSDB_LIB_DIR`, unless the user has set another.
const PLACEHOLDER: &str = "provided-by-keystead-rocksdb-library";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=compile");
    println!("cargo:rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!("cargo:rerun-if-env-changed=ROCKSDB_COMPILE");
    // With this variable, librocksdb-sys compiles the library in any case.
    let compiles_itself = env::var("ROCKSDB_COMPILE")
        .is_ok_and(|value| value == "1" || value.eq_ignore_ascii_case("true"));
    if compiles_itself || env::var_os("ROCKSDB_LIB_DIR").is_none_or(|folder| folder != PLACEHOLDER)
    {
        return Ok(());
    }
    let is_optimised = env::var("PROFILE")? == "release" || env::var("OPT_LEVEL")? != "0";
    // These are the compiler and the flags for the target. The script chooses the optimisation.
    let mut build = cc::Build::new();
    let compiler = build.cpp(true).opt_level(0).debug(false).warnings(false).try_get_compiler()?;
    let output = Command::new("bash")
        .arg("compile")
        .arg(if is_optimised { "optimised" } else { "quick" })
        .arg(env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR")?)
        .args(compiler.args())
        .env("CXX", compiler.path())
        .env("AR", build.try_get_archiver()?.get_program())
        .stderr(Stdio::inherit())
        .output()?;
    if !output.status.success() {
        return Err("RocksDB was not compiled; the cause stands above".into());
    }
    // The link keeps the target directory usable after the cache is deleted.
    let cached = Path::new(str::from_utf8(&output.stdout)?.trim_end()).join("librocksdb.a");
    let out_dir = env::var("OUT_DIR")?;
    let library = Path::new(&out_dir).join("librocksdb.a");
    if library.exists() {
        fs::remove_file(&library)?;
    }
    fs::hard_link(&cached, &library).or_else(|_| fs::copy(&cached, &library).map(drop))?;
    println!("cargo:rustc-link-search=native={out_dir}");
    Ok(())
}
