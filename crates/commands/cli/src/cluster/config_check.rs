//! `keystead config check`.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use clap::Subcommand;
use keystead_config::Config;
use keystead_install::ConfigArguments;
use keystead_install::packaged_service::ServiceUser;
use keystead_node::config_files::{check_named_files, check_optional_files};
use keystead_node::setup::read_join_credential;
use keystead_terminal::output::print_result;
use keystead_terminal::prompt::{eprint_line, warn};
use serde_json::json;

/// `keystead config`
#[derive(Subcommand)]
pub enum ConfigCommand {
    /// Validate a configuration file.
    Check(ConfigArguments),
}

pub fn run(ConfigCommand::Check(arguments): ConfigCommand) -> Result<()> {
    let config = Config::load(arguments.path())?;
    config.fips.enforce()?;
    switch_to_service_user(&config);
    let missing = |path: &&Path| !path.exists();
    let files = config.seals.files.iter().map(PathBuf::as_path);
    for path in files.chain(config.cluster.join_secret_file.as_deref()).filter(missing) {
        eprint_line(&format!(
            "{} does not exist yet; `keystead cluster init` creates it, or copy it from a \
            member",
            path.display()
        ));
    }
    check_optional_files(&config)?;
    check_named_files(&config)?;
    let secret = config.cluster.join_secret_file.as_deref().filter(|path| path.exists());
    secret.map(read_join_credential).transpose()?;
    let (path, warnings) = (arguments.path().display().to_string(), config.warnings());
    warn(&warnings);
    print_result(&format!("{path} is valid"), &json!({ "File": path, "Warnings": warnings }))
}

/// If run as root, re-executes this command as the owner of the data directory, or else of a seal
/// file. The service runs as that user, so the check then has the same access to files.
fn switch_to_service_user(config: &Config) {
    let is_root = std::fs::metadata("/proc/self").is_ok_and(|own| own.uid() == 0);
    let paths = std::iter::once(&config.data_dir).chain(&config.seals.files);
    let owned = paths.filter_map(|path| std::fs::metadata(path).ok()).find(|file| file.uid() != 0);
    let Some(owned) = owned.filter(|_| is_root) else { return };
    let user = owned.uid().to_string();
    let has_name = Command::new("id").arg(&user).output().is_ok_and(|said| said.status.success());
    let mut again = ServiceUser { uid: owned.uid(), gid: owned.gid() }.setpriv();
    again.arg(if has_name { "--init-groups" } else { "--clear-groups" });
    let program = std::env::current_exe().unwrap_or_else(|_| "keystead".into());
    let failed = again.arg(program).args(std::env::args_os().skip(1)).exec();
    eprint_line(&format!("cannot check as user {user}, only as root: setpriv: {failed}"));
}
