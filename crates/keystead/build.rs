//! Finds the commit that the program is built from. No other crate knows it at compile time, so a
//! new commit rebuilds only this crate. Also chooses how the development build is linked.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

const REPO_ROOT: &str = "../..";
/// The length of the abbreviated commit. Fixed, because Git's default varies between clones.
const COMMIT_DIGITS: usize = 12;

fn main() {
    link_development_build_at_a_fixed_address();
    println!("cargo:rerun-if-env-changed=KEYSTEAD_COMMIT");
    println!("cargo:rerun-if-changed=commit");
    let given = env::var("KEYSTEAD_COMMIT").ok().filter(|given| !given.is_empty());
    let commit = match given {
        Some(given) => Some(abbreviate(&given).unwrap_or_else(|| {
            panic!(
                "KEYSTEAD_COMMIT is {given:?}; it must have at least {COMMIT_DIGITS} hexadecimal digits"
            )
        })),
        None => commit_from_archive().or_else(commit_from_checkout),
    };
    println!("cargo:rustc-env=KEYSTEAD_BUILT_FROM={}", commit.as_deref().unwrap_or("unknown"));
}

/// Without optimisation, a position-independent program has 600,000 relocations. They cause half of
/// the page faults of a short command, and the tests run many thousands of such commands.
fn link_development_build_at_a_fixed_address() {
    let is_unoptimised = env::var("OPT_LEVEL").is_ok_and(|level| level == "0");
    let is_gnu_linux = env::var("TARGET").is_ok_and(|target| target.ends_with("-linux-gnu"));
    if is_unoptimised && is_gnu_linux {
        println!("cargo:rustc-link-arg-bins=-no-pie");
    }
}

/// Reads the file `commit`, which `git archive` fills in (see `.gitattributes`).
fn commit_from_archive() -> Option<String> {
    abbreviate(fs::read_to_string("commit").ok()?.trim())
}

fn commit_from_checkout() -> Option<String> {
    // Without this check, Git could find an unrelated repository in a parent directory.
    if !Path::new(REPO_ROOT).join(".git").exists() {
        return None;
    }
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    watch_git_file("HEAD");
    watch_git_file("reftable");
    // A branch in `packed-refs` has no file until its next commit, so watch the directory.
    if branch.is_some_and(|branch| !watch_git_file(&branch)) {
        watch_git_file("refs/heads");
    }
    abbreviate(&git(&["rev-parse", "HEAD"])?)
}

/// Makes Cargo watch a Git file if it exists. Watching a missing file would rebuild every time.
fn watch_git_file(name: &str) -> bool {
    let path = git(&["rev-parse", "--git-path", name]).map(|path| Path::new(REPO_ROOT).join(path));
    let path = path.filter(|path| path.exists());
    path.inspect(|path| println!("cargo:rerun-if-changed={}", path.display())).is_some()
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").current_dir(REPO_ROOT).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn abbreviate(commit: &str) -> Option<String> {
    let is_hexadecimal = commit.bytes().all(|byte| byte.is_ascii_hexdigit());
    commit.get(..COMMIT_DIGITS).filter(|_| is_hexadecimal).map(str::to_ascii_lowercase)
}
