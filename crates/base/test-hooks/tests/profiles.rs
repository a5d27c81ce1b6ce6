//! Builds the hooks with the workspace's real profiles, and tries all of them.
#![cfg(test)]

use std::fs;
use std::path::Path;
use std::process::Command;

const NO_EFFECT: &str = "(0, 0, None) (None, None) false\n(false, false, false) None\nsurvived\n";

/// Returns what the example `try_hooks` prints when the variable of each hook is set.
fn try_hooks(folder_name: &str, cargo_options: &[&str]) -> String {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(folder_name);
    fs::create_dir_all(&folder).unwrap();
    let offset_file = folder.join("offset");
    fs::write(&offset_file, "5").unwrap();
    for fault in ["Example.panic", "Example.hang", "Example.seconds"] {
        fs::write(folder.join(fault), "7").unwrap();
    }
    let output = Command::new(env!("CARGO"))
        .args(["run", "--offline", "--all-features", "--example=try_hooks", "--target-dir=."])
        .arg(concat!("--manifest-path=", env!("CARGO_MANIFEST_PATH")))
        .args(cargo_options)
        .current_dir(&folder)
        .env("KEYSTEAD_TEST_CLOCK", &offset_file)
        .env("KEYSTEAD_TEST_CLOCK_OFFSET", &offset_file)
        .env("KEYSTEAD_TEST_TREND_UPTIME", &offset_file)
        .env("KEYSTEAD_TEST_UNDERSTANDS", "8")
        .env("KEYSTEAD_TEST_SNAPSHOT_EVERY", "9")
        .env("KEYSTEAD_TEST_TLS_KEYS", "1")
        .env("KEYSTEAD_TEST_TASK_FAULTS", &folder)
        .env("KEYSTEAD_CRASH_AT", "example:1")
        .output()
        .unwrap();
    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
    fs::remove_dir_all(folder).unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_development_build_has_every_hook() {
    let effects = "(5000, 5000, Some(5s)) (Some(8), Some(9)) true\n(true, true, true) Some(7s)\n";
    assert_eq!(try_hooks("development", &[]), effects);
}

#[test]
fn a_release_build_has_no_hook() {
    assert_eq!(try_hooks("release", &["--release"]), NO_EFFECT);
}

#[test]
fn assertions_bring_no_hook_into_a_profile_that_inherits_from_release() {
    let options = ["--profile=measure", "--config=profile.measure.debug-assertions=true"];
    assert_eq!(try_hooks("assertions", &options), NO_EFFECT);
}
