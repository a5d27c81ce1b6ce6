//! `keystead cluster install`: installs a machine's folder, and starts the service.
//!
//! A node without data only ever joins. It takes `--create` or `--restore` to give it data, and
//! child processes do that, as the service's user.

mod backup_directory;
mod creation;
mod files;
mod other_machines;
mod seals;
mod settings;
#[cfg(test)]
mod tests;
mod unit;

use std::io::{IsTerminal, Write, stderr, stdin, stdout};
use std::net::UdpSocket;
use std::path::{Path, PathBuf, absolute};
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_config::{Config, SYSTEM_CONFIG, path_exists};
use keystead_crypto::seal::WrappedRootKey;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_lifecycle::renewal;
use keystead_raft::peer::join::JoinSecret;
use serde::{Deserialize, Serialize};
use serde_json::json;
use zeroize::Zeroizing;

use self::creation::NewCluster;
pub use self::files::installed_seal;
use self::files::{Machine, Options, Plan, Restore, TPM_CREDENTIAL_FILE};
use self::other_machines::Answer;
use self::seals::StoredRoot;
pub use self::settings::{adopt_settings, print_setup};
use crate::config_arguments::ConfigArguments;
use crate::packaged_service::{CONFIG_DIR, ServiceUser, VARIABLES_FILE, is_run_by_install};
use crate::prepared::encrypted::Secret;
use crate::prepared::machine_folder::{CONFIG_FILE, MachineFolder, MemberSecrets, Role};
use keystead_terminal::output::{print_escaped, print_json_result, wants_json};
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::{ask_secret, confirm, eprint_line, require_terminal};

const UNCHANGED: &str = "nothing was changed";
const ADOPT: &str = "run `sudo keystead cluster adopt-settings` and restart the service";

/// Arguments of `keystead cluster install`.
#[derive(Args)]
pub struct InstallArguments {
    /// This machine's folder, from `keystead cluster prepare`.
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,
    /// Create a new, empty cluster; only on the last machine, when all others wait for it.
    #[arg(long, group = "beginning", conflicts_with = "from")]
    create: bool,
    /// Restore the cluster from its bucket, as `keystead recover` does; only on one machine.
    #[arg(long, group = "beginning")]
    restore: bool,
    /// With --restore: a further source, such as a backup that the user keystead can read.
    #[arg(long, value_name = "SOURCE", requires = "restore")]
    from: Option<PathBuf>,
    /// With --restore: replace the original cluster even if it still writes to its archive.
    #[arg(long, requires = "restore", conflicts_with_all = ["create", "skip_seal_check"])]
    replace_original: bool,
    /// With --create or --restore: do not ask for confirmation.
    #[arg(long, requires = "beginning")]
    yes: bool,
    /// Install although the folder's host name does not lead to this machine, as behind NAT.
    #[arg(long)]
    skip_address_check: bool,
    /// Install although the folder's kit lacks a change that this machine has, such as a new CA.
    #[arg(long)]
    accept_older_kit: bool,
    /// Install on a member although no seal of the folder's kit opens its data.
    #[arg(long, conflicts_with = "beginning")]
    skip_seal_check: bool,
}

/// The work of a child process, which reads this from its standard input.
#[derive(Serialize, Deserialize)]
enum Task {
    Create(NewCluster),
    /// Root does not open a database that the service can write.
    ReadSeals,
    ReadSetup,
    /// Root does not write into the data directory either.
    HandOver {
        issuer: Secret,
        certificate: String,
    },
}

struct Installation {
    arguments: InstallArguments,
    folder: MachineFolder,
    machine: Machine,
    others: Vec<Answer>,
}

pub async fn run(arguments: InstallArguments) -> Result<()> {
    if is_run_by_install() {
        return run_task().await;
    }
    harden_process();
    let options = Options {
        restore: arguments.restore.then(|| Restore { from: arguments.from.clone() }),
        accepts_older_kit: arguments.accept_older_kit,
    };
    let installation = Installation::check(arguments).await.context(UNCHANGED)?;
    let Installation { folder, machine, .. } = &installation;
    let mut plan = Plan::new(machine, folder, &options).context(UNCHANGED)?;
    if let Some(earlier) = plan.renamed_from() {
        installation.check_new_name(earlier).context(UNCHANGED)?;
    }
    if let Some(directory) = &folder.secrets.backup_directory {
        match backup_directory::check(directory, machine.user) {
            Err(error) if machine.has_data => plan.notes.push(format!("warning: {error}.")),
            checked => checked.context(UNCHANGED)?,
        }
    }
    if machine.has_data {
        plan.notes.push(installation.compare_seals().context(UNCHANGED)?);
    } else if installation.arguments.create && folder.secrets.is_from_kit {
        eprint_line(
            "This folder was written from a recovery kit. If that kit's cluster has ever run, \
             --create makes a second cluster with none of its keys; --restore brings them back.",
        );
        confirm(installation.arguments.yes, "Create a new, empty cluster?")?;
    }
    plan.write()?;
    if let Some(directory) = &folder.secrets.backup_directory {
        backup_directory::allow_in_unit(directory)?;
    }
    print_escaped(&format!("Installed the files of {} in {CONFIG_DIR}.", folder.secrets.host))?;
    plan.notes.iter().try_for_each(|note| print_escaped(note))?;
    installation.hand_over_issuer()?;
    if machine.has_data {
        warn_of_missing_seal_file()?;
        plan.needs_restart |= installation.adopt_from_cluster()?;
        installation.finish_on_member(plan.needs_restart)?;
        let needs_restart = plan.needs_restart;
        plan.finish()?;
        return installation.print_result(needs_restart, None);
    }
    // A node that waits for its cluster has read the earlier files.
    if unit::has_systemd() {
        unit::systemctl("stop")?;
    }
    match &folder.secrets.role {
        Role::Member(member) if installation.arguments.create => installation.create(member)?,
        _ if installation.arguments.restore => installation.restore()?,
        _ => {}
    }
    installation.adopt_from_cluster()?;
    if matches!(folder.secrets.role, Role::Drill { .. }) {
        print_escaped(&installation.compare_seals()?)?;
    }
    if unit::has_systemd() {
        unit::systemctl("enable")?;
        unit::systemctl("start")?;
    }
    plan.finish()?;
    let voters = installation.wait_for_cluster().await?;
    installation.print_result(false, voters.as_deref())
}

async fn run_task() -> Result<()> {
    let config = ConfigArguments::of_service().harden_and_load()?;
    // The parser's error is dropped, because it could quote a secret.
    match serde_json::from_reader(stdin()).ok().context("read the task")? {
        Task::Create(cluster) => cluster.create(&config).await,
        Task::ReadSetup => {
            stdout().write_all(&settings::read_stored(&config)?)?;
            Ok(stdout().flush()?)
        }
        Task::HandOver { issuer, certificate } => {
            Ok(renewal::hand_over(&config.data_dir, &issuer.0, &certificate)?)
        }
        Task::ReadSeals => {
            let json = serde_json::to_string(&seals::read(&config.data_dir)?)?;
            Ok(writeln!(stdout(), "{json}")?)
        }
    }
}

impl Installation {
    async fn check(arguments: InstallArguments) -> Result<Self> {
        ensure!(rustix::process::geteuid().is_root(), "run this command as root, as with sudo");
        let user = ServiceUser::find()?;
        let folder = MachineFolder::read(&arguments.folder, ask_secret)?;
        let config = Config::load(&arguments.folder.join(CONFIG_FILE))?;
        let has_data = has_data(&config)?;
        if !has_data && !arguments.skip_address_check {
            ensure_is_this_machine(&folder.secrets.host)?;
        }
        let mut others = Vec::new();
        match &folder.secrets.role {
            Role::Drill { .. } => {
                ensure!(arguments.restore, "this folder is for a drill, and needs --restore");
                ensure!(
                    !arguments.replace_original,
                    "this folder is for a drill, which replaces nothing; omit --replace-original"
                );
            }
            Role::Member(_) if has_data => {}
            Role::Member(member) => {
                if arguments.restore && !arguments.yes {
                    require_terminal()?;
                }
                let secret = JoinSecret::new(member.join_secret.0.as_bytes())?;
                if arguments.create {
                    others = other_machines::ask_patiently(&config.cluster, &secret).await;
                    other_machines::ensure_all_are_new(&others)?;
                } else {
                    others = other_machines::ask(&config.cluster, &secret).await;
                }
            }
        }
        let machine = Machine {
            config_dir: CONFIG_DIR.into(),
            variables_file: VARIABLES_FILE.into(),
            user,
            has_data,
        };
        Ok(Self { arguments, folder, machine, others })
    }

    fn check_new_name(&self, earlier: &str) -> Result<()> {
        let host = &self.folder.secrets.host;
        if !self.arguments.skip_address_check {
            return ensure_is_this_machine(host);
        }
        ensure!(
            stdin().is_terminal(),
            "this machine is {earlier}, and the folder is for {host}. To rename it with \
             --skip-address-check, run this command at a terminal"
        );
        confirm(false, &format!("Rename this machine from {earlier} to {host}?"))
    }

    /// Gives a joining or restored node the cluster's settings before its first start. Returns whether
    /// the configuration has changed.
    fn adopt_from_cluster(&self) -> Result<bool> {
        if matches!(self.folder.secrets.role, Role::Drill { .. }) {
            return Ok(false);
        }
        let mut record = settings::of_members(&self.others);
        if self.arguments.restore {
            let output = self.delegate(&Task::ReadSetup)?;
            if !output.status.success() {
                print_escaped(&format!(
                    "warning: the restored settings cannot be read. When the node serves, {ADOPT}."
                ))?;
                return Ok(false);
            }
            record = settings::decode(&output.stdout);
        }
        let Some(record) = record else {
            if self.arguments.restore || self.others.iter().any(Answer::is_member) {
                print_escaped(
                    "The cluster has not recorded its settings, which needs 0.6.0 on all members. \
                     Repeat your own edits of keystead.toml on this machine.",
                )?;
            }
            return Ok(false);
        };
        print_setup(&record)?;
        let has_changed = !adopt_settings(Path::new(SYSTEM_CONFIG), &record)?.is_empty();
        for other in &self.others {
            if has_changed && other.greeting.is_ok() && !other.is_member() {
                print_escaped(&format!(
                    "warning: {} may have started without these. When it has joined, {ADOPT} there.",
                    other.address
                ))?;
            }
        }
        Ok(has_changed)
    }

    fn delegate(&self, task: &Task) -> Result<Output> {
        let mut command = self.machine.user.like_service()?;
        command.args(["cluster", "install", "."]).stdout(Stdio::piped());
        run_child(command, Some(&Zeroizing::new(serde_json::to_string(task)?)))
    }

    /// The installed certificate lasts for now, so a failure does not stop the installation.
    fn hand_over_issuer(&self) -> Result<()> {
        let Some(issuer) = self.folder.secrets.issuer.clone() else { return Ok(()) };
        let task = Task::HandOver { issuer, certificate: self.folder.certificate.clone() };
        if self.delegate(&task)?.status.success() {
            return Ok(());
        }
        print_escaped(
            "warning: the node may be unable to renew its certificate; repeat this command.",
        )
    }

    /// A node with damaged data must still be able to get a new certificate.
    fn compare_seals(&self) -> Result<String> {
        if self.arguments.skip_seal_check {
            return Ok("warning: the kit is not checked, and may be unable to restore.".into());
        }
        let output = self.delegate(&Task::ReadSeals)?;
        if !output.status.success() {
            return Ok("warning: the node's data cannot be read, so the kit is not checked.".into());
        }
        let stored: Vec<StoredRoot> =
            serde_json::from_slice(&output.stdout).context("read the node's seals")?;
        let roots: Vec<WrappedRootKey> = stored.into_iter().map(|root| root.0).collect();
        seals::compare(&self.folder, &roots).map(str::to_owned)
    }

    fn create(&self, member: &MemberSecrets) -> Result<()> {
        let cluster = NewCluster {
            account: member.account.clone(),
            administrator: member.administrator.clone(),
            passphrase: Secret(self.folder.passphrase.to_string()),
        };
        ensure!(self.delegate(&Task::Create(cluster))?.status.success(), "no cluster was created");
        print_escaped(
            "Created a new, empty cluster. Its seals are the seal file and the passphrase.",
        )
    }

    fn restore(&self) -> Result<()> {
        let mut command = self.machine.user.like_service()?;
        command.arg("recover");
        if wants_json() {
            command.stdout(stderr());
        }
        let mut by_hand = "sudo keystead recover".to_owned();
        let mut asks = !self.arguments.yes;
        if let Role::Drill { backups } = &self.folder.secrets.role {
            command.args(["--drill", "--from", backups]);
            by_hand.push_str(&format!(" --drill --from {}", shlex::try_quote(backups)?));
            asks = false;
        }
        if self.arguments.replace_original {
            command.arg("--replace-original");
            by_hand.push_str(" --replace-original");
        }
        if let Some(source) = &self.arguments.from {
            // The child has another working directory.
            let source = if source.starts_with("s3:") { source.clone() } else { absolute(source)? };
            command.arg("--from").arg(source);
        }
        let mut input = None;
        if !asks {
            command.arg("--yes");
            input = Some(self.folder.passphrase.as_str());
        }
        ensure!(
            run_child(command, input)?.status.success(),
            "the restore did not finish, and the service was not started. Correct the cause above, \
             and repeat this command. If you need other options or another seal, first run \
             `{by_hand}`"
        );
        Ok(())
    }

    fn print_result(&self, needs_restart: bool, voters: Option<&[String]>) -> Result<()> {
        let action = match self.arguments {
            _ if self.machine.has_data => "Update",
            InstallArguments { create: true, .. } => "Create",
            InstallArguments { restore: true, .. } => "Restore",
            _ => "Join",
        };
        print_json_result(&json!({
            "Host": self.folder.secrets.host,
            "ConfigDirectory": CONFIG_DIR,
            "Action": action,
            "NeedsRestart": needs_restart,
            "Voters": voters,
        }))
    }

    /// Returns the voters of the cluster, if it has waited for them.
    async fn wait_for_cluster(&self) -> Result<Option<Vec<String>>> {
        if !unit::has_systemd() {
            print_escaped(
                "systemd does not run here. Start `keystead server` as the user keystead, with the \
                 variables in /etc/default/keystead.",
            )?;
            return Ok(None);
        }
        let config = Config::load(Path::new(SYSTEM_CONFIG))?;
        let expected_voters = if self.others.iter().any(Answer::is_member) {
            1
        } else if self.arguments.create || self.arguments.restore {
            1 + self.others.iter().filter(|other| other.greeting.is_ok()).count()
        } else {
            print_escaped(
                "Started the service. The node waits for its cluster. On the last machine, add \
                 --create for a new cluster. For a lost one, add --restore on the next machine.",
            )?;
            return Ok(None);
        };
        print_escaped("Started the service.")?;
        if config.cluster.learner {
            return Ok(None);
        }
        let succession = config.cluster.heals.then_some(config.cluster.heal_after);
        let voters = unit::wait_for_voters(&config.data_dir, expected_voters, succession).await?;
        print_escaped(&format!("The cluster serves. Its voters: {}.", voters.join(", ")))?;
        Ok(Some(voters))
    }

    /// Never restarts a member: on several machines at once, that would stop the cluster.
    fn finish_on_member(&self, needs_restart: bool) -> Result<()> {
        let is_repeated = self.arguments.create || self.arguments.restore;
        if self.arguments.restore {
            print_escaped("The data is in place, so this only completes the earlier restore.")?;
        } else if self.arguments.create {
            print_escaped(
                "This machine has its data already, so nothing was created. If that \
                 data is damaged or old, run `sudo keystead recover`.",
            )?;
        }
        if unit::has_systemd() && unit::systemctl("is-active").is_err() {
            if !is_repeated {
                return print_escaped("The service is stopped: `sudo systemctl start keystead`.");
            }
            // The earlier run may have been interrupted before this step.
            unit::systemctl("enable")?;
            unit::systemctl("start")?;
            return print_escaped("Started the service.");
        }
        print_escaped("The node loads the certificate within seconds, without a restart.")?;
        if needs_restart {
            print_escaped(
                "Other settings have changed, too. On one machine at a time, run `sudo systemctl \
                 restart keystead`.",
            )?;
        }
        Ok(())
    }
}

/// The configuration that the machine has now may name another data directory than the folder's.
fn has_data(of_folder: &Config) -> Result<bool> {
    let mut directories = vec![of_folder.data_dir.clone()];
    if path_exists(SYSTEM_CONFIG) {
        directories.push(Config::load(Path::new(SYSTEM_CONFIG))?.data_dir);
    }
    Ok(directories.iter().any(|directory| directory.join(DATABASE_DIR).exists()))
}

/// A member never gets the folder's seal file, which the cluster may have replaced.
fn warn_of_missing_seal_file() -> Result<()> {
    if Path::new(CONFIG_DIR).join(TPM_CREDENTIAL_FILE).exists() {
        return Ok(());
    }
    let config = Config::load(Path::new(SYSTEM_CONFIG))?;
    for file in config.seals.files.iter().filter(|file| !file.exists()) {
        print_escaped(&format!(
            "warning: {} is missing, and this command does not put it back; see \
             docs/recover/sealed-node.md#put-the-seal-file-back",
            file.display()
        ))?;
    }
    Ok(())
}

/// With another machine's folder, this node would take that member's place.
fn ensure_is_this_machine(host: &str) -> Result<()> {
    UdpSocket::bind((host, 0)).map(drop).with_context(|| {
        format!(
            "this folder is for {host}, and that name does not lead to this machine. Check the \
             folder and DNS; behind NAT, add --skip-address-check"
        )
    })
}

/// Without `input`, the child reads this command's standard input.
fn run_child(mut command: Command, input: Option<&str>) -> Result<Output> {
    if input.is_some() {
        command.stdin(Stdio::piped());
    }
    let mut child = command.spawn().context("run setpriv, which is part of util-linux")?;
    if let Some((mut pipe, input)) = child.stdin.take().zip(input) {
        // A child that has ended early says why.
        let _ = writeln!(pipe, "{input}");
    }
    Ok(child.wait_with_output()?)
}
