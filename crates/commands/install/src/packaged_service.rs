//! The user and the variables with which the package's systemd unit runs a node.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use keystead_config::SYSTEM_CONFIG;
use keystead_terminal::prompt::eprint_line;
use rustix::process::geteuid;
use zeroize::Zeroizing;

pub const CONFIG_DIR: &str = "/etc/keystead";
pub const VARIABLES_FILE: &str = "/etc/default/keystead";
/// `keystead cluster install` notes in this file of [`CONFIG_DIR`] what it has installed.
pub const RECORD_FILE: &str = "installed.json";
/// Marks the child processes of `keystead cluster install`.
const CHILD_VARIABLE: &str = "KEYSTEAD_INTERNAL_RUN_BY_INSTALL";
const USER: &str = "keystead";
const ACCESS_KEY_VARIABLES: [&str; 3] =
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

type Variables = BTreeMap<String, String>;

#[derive(Clone, Copy)]
pub struct ServiceUser {
    pub uid: u32,
    pub gid: u32,
}

impl ServiceUser {
    pub fn find() -> Result<Self> {
        let id = |option: &str| -> Result<u32> {
            let printed = Command::new("id").args([option, USER]).output().context("run `id`")?;
            String::from_utf8_lossy(&printed.stdout).trim().parse().ok().context(
                "this machine has no user keystead; install a package, as in docs/start/packages.md",
            )
        };
        Ok(Self { uid: id("-u")?, gid: id("-g")? })
    }

    /// Returns a command that runs this program as the service does. It gets none of the caller's
    /// variables for AWS or Keystead, so what works for it also works for the service.
    pub fn like_service(self) -> Result<Command> {
        let mut command = self.program()?;
        let is_setting = |name: &OsString| {
            ["AWS_", "KEYSTEAD_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix))
        };
        for name in env::vars_os().map(|(name, _)| name).filter(is_setting) {
            command.env_remove(name);
        }
        command.env("KEYSTEAD_LOG", "warn,openraft=off");
        command.envs(read_variables()?).env(CHILD_VARIABLE, "1").current_dir(CONFIG_DIR);
        Ok(command)
    }

    /// Returns `setpriv` with the options that switch to this user.
    pub fn setpriv(self) -> Command {
        let mut command = Command::new("setpriv");
        command.arg(format!("--reuid={}", self.uid)).arg(format!("--regid={}", self.gid));
        command.arg("--no-new-privs");
        command
    }

    /// The command keeps the caller's terminal, so its home is one in which the service cannot put a
    /// `credential_process`.
    fn program(self) -> Result<Command> {
        let mut command = self.setpriv();
        command.arg("--init-groups").arg(env::current_exe()?).env("HOME", "/");
        Ok(command)
    }
}

/// Whether `keystead cluster install` has set this machine up.
pub fn is_installed() -> bool {
    Path::new(CONFIG_DIR).join(RECORD_FILE).exists()
}

/// Whether `keystead cluster install` runs this command, and starts the node afterwards.
pub fn is_run_by_install() -> bool {
    env::var_os(CHILD_VARIABLE).is_some()
}

fn is_config_of_service(config: &Path) -> bool {
    fs::canonicalize(config).ok() == fs::canonicalize(SYSTEM_CONFIG).ok()
}

/// On an installed machine, a configuration in the working directory counts only if it is named.
/// The service can write one there, and a configuration can make root load a PKCS#11 module.
pub fn refuse_other_default(config: &Path) -> Result<()> {
    ensure!(
        !is_installed() || is_config_of_service(config),
        "both ./{} and {SYSTEM_CONFIG} name a node; for this machine's service, add \
         --config {SYSTEM_CONFIG}",
        config.display()
    );
    Ok(())
}

/// Starts this command again with the service's user and variables, unless it has them already.
/// That happens only on a machine that `keystead cluster install` has set up, for its configuration.
pub fn adopt_user_and_variables(config: &Path) -> Result<()> {
    if !is_installed() || !is_config_of_service(config) {
        return Ok(());
    }
    let missing = missing_variables(read_variables()?, |name| env::var_os(name).is_some());
    let mut again = if geteuid().is_root() {
        eprint_line(&format!("Running as the user {USER}, with the variables of the service."));
        ServiceUser::find()?.program()?
    } else if missing.is_empty() {
        return Ok(());
    } else {
        // A node starts test restores also after an upgrade has replaced the program's file.
        let mut own = Command::new("/proc/self/exe");
        own.arg0("keystead");
        own
    };
    let error = again.args(env::args_os().skip(1)).envs(missing).exec();
    Err(error).with_context(|| format!("run {}", again.get_program().display()))
}

/// The caller's variables come first, and the parts of two access keys are never mixed.
fn missing_variables(mut variables: Variables, is_set: impl Fn(&str) -> bool) -> Variables {
    variables.retain(|name, _| !is_set(name));
    if is_set("AWS_ACCESS_KEY_ID") || is_set("AWS_PROFILE") {
        variables.retain(|name, _| !ACCESS_KEY_VARIABLES.contains(&name.as_str()));
    }
    variables
}

/// Returns the variables that a node with this configuration gets: the service's, or else the caller's.
pub fn variables_for(config: &Path) -> Result<Variables> {
    let mut variables = if is_config_of_service(config) {
        read_variables()?
    } else {
        let own = env::vars_os().map(|(name, value)| (name.into_string(), value.into_string()));
        own.filter_map(|(name, value)| name.ok().zip(value.ok())).collect()
    };
    variables.retain(|name, value| name.starts_with("KEYSTEAD_") && !value.is_empty());
    Ok(variables)
}

fn read_variables() -> Result<Variables> {
    match keystead_files::text::read(VARIABLES_FILE).map(Zeroizing::new) {
        Ok(text) => Ok(text.lines().filter_map(parse_line).collect()),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {
            Ok(Variables::new())
        }
        Err(error) => Err(error).context(format!("read {VARIABLES_FILE}")),
    }
}

/// Returns the name and the value in a line of an `EnvironmentFile` of systemd.
pub fn parse_line(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once('=')?;
    let name = name.trim();
    if name.is_empty() || !name.chars().all(|one| one.is_ascii_alphanumeric() || one == '_') {
        return None;
    }
    let value = value.trim();
    let is_quoted = value.starts_with(['"', '\'']);
    let value = if is_quoted { shlex::split(value)?.concat() } else { value.to_owned() };
    Some((name.to_owned(), value))
}

/// Returns a line that systemd and a shell read alike.
pub fn format_line(name: &str, value: &str) -> String {
    let mut line = format!("{name}=\"");
    for character in value.chars() {
        if "\"\\$`".contains(character) {
            line.push('\\');
        }
        line.push(character);
    }
    line + "\"\n"
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn a_switch_of_user_gives_no_writable_home_and_no_way_back() {
        let own = tempfile::tempfile().unwrap().metadata().unwrap();
        let user = ServiceUser { uid: own.uid(), gid: own.gid() };
        let home = ("HOME".as_ref(), Some("/".as_ref()));
        assert_eq!(Vec::from_iter(user.program().unwrap().get_envs()), [home]);

        // `config check` needs the caller's home for the paths that begin with `~/`.
        let mut command = user.setpriv();
        let script = "echo $HOME; grep NoNewPrivs /proc/self/status";
        command.args(["--keep-groups", "sh", "-c", script]);
        let expected = format!("{}\nNoNewPrivs:\t1\n", env::var("HOME").unwrap_or_default());
        assert_eq!(command.output().unwrap().stdout, expected.as_bytes());
    }

    #[test]
    fn a_value_survives_the_file() {
        let value = r#"a b'"\$HOME`#="#;
        assert_eq!(parse_line(&format_line("A", value)), Some(("A".into(), value.into())));
        assert_eq!(parse_line(" A = b c\r"), Some(("A".into(), "b c".into())));
        assert_eq!(parse_line("#A=b"), None);
    }

    #[test]
    fn the_callers_access_key_gets_no_token_of_the_service() {
        let names = ["AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "AWS_CA_BUNDLE"];
        let service = Variables::from(names.map(|name| (name.into(), "x".into())));
        let missing = missing_variables(service, |name| name == "AWS_ACCESS_KEY_ID");
        assert_eq!(Vec::from_iter(missing.keys()), ["AWS_CA_BUNDLE"]);
    }
}
