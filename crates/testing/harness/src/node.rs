//! A single node in its own process, which a check can start, kill and restart.

use std::ffi::OsString;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::{AccessKey, Target};
use crate::process::Process;

const START_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Nodes listen below the ephemeral ports, so that no outgoing connection takes the port of a
/// killed node. The Python tests use another range (`tests/support/ports.py`).
const PORTS: std::ops::Range<u16> = 12_000..20_000;
/// The Region that nodes serve.
pub(crate) const REGION: &str = "eu-central-1";
/// The account that each node is initialised with.
pub(crate) const ACCOUNT: &str = "111122223333";
/// Settings under which no benchmark reaches a request quota.
pub(crate) const NO_QUOTAS: &str =
    "[[request_quota]]\nsymmetric = 1000000\necc = 1000000\nrsa = 1000000\n";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// `keystead dev`, with everything in memory. The audit trail is written to the log.
    Ephemeral,
    /// `keystead server` with its data on disk and the audit trail in a file.
    Server,
}

/// A node and a temporary folder with its files. Dropping the node deletes the folder.
pub struct Node {
    mode: Mode,
    // Declared before `folder`, so that the process is killed before the folder is deleted.
    process: Process,
    folder: TempDir,
    monitoring_addr: SocketAddr,
    target: Target,
    binary: PathBuf,
    /// Extra sections to append to the configuration file.
    extra_config: String,
}

impl Node {
    /// Starts a node and waits until it is ready.
    pub async fn start(binary: &Path, mode: Mode) -> Result<Self> {
        Self::start_with_wrapper(binary, mode, |_| Vec::new()).await
    }

    /// Starts a node in [`Mode::Server`], with extra sections appended to its configuration.
    pub async fn start_with_config(binary: &Path, extra_config: &str) -> Result<Self> {
        Self::launch(binary, Mode::Server, |_| Vec::new(), extra_config).await
    }

    /// Creates another account and returns a target with root credentials. Needs [`Mode::Server`].
    pub fn create_account(&self, account: &str) -> Result<Target> {
        let printed = self.run_command(&["account", "create", account])?;
        let mut target = self.target.clone();
        AccessKey::from_exports(&printed)?.apply_to(&mut target);
        Ok(target)
    }

    /// Runs an operator's command against this node, and returns its standard output.
    pub(crate) fn run_command(&self, arguments: &[&str]) -> Result<String> {
        run_cli(&self.binary, &[arguments, &["--config"]].concat(), &self.path("keystead.toml"))
    }

    /// Like [`run_command`](Self::run_command), for a command that may fail.
    pub(crate) fn try_command(&self, arguments: &[&str]) -> Result<std::process::Output> {
        let mut command = Command::new(&self.binary);
        Ok(command.args(arguments).arg("--config").arg(self.path("keystead.toml")).output()?)
    }

    /// Starts a node under another program, such as `strace`. `wrapper` receives the node's folder
    /// and returns that program's command line.
    pub async fn start_with_wrapper(
        binary: &Path,
        mode: Mode,
        wrapper: impl FnOnce(&Path) -> Vec<OsString>,
    ) -> Result<Self> {
        Self::launch(binary, mode, wrapper, "").await
    }

    async fn launch(
        binary: &Path,
        mode: Mode,
        wrapper: impl FnOnce(&Path) -> Vec<OsString>,
        extra_config: &str,
    ) -> Result<Self> {
        ensure!(binary.is_file(), "{} is not there; build it first", binary.display());
        let folder = tempfile::Builder::new().prefix("keystead-").tempdir()?;
        let [clients, operations] = free_ports()?;
        let target = Target::new(SocketAddr::from(([127, 0, 0, 1], clients)), REGION, None);
        let operations = SocketAddr::from(([127, 0, 0, 1], operations));
        let config = folder.path().join("keystead.toml");
        let mut argv = wrapper(folder.path());
        argv.push(binary.into());
        match mode {
            Mode::Ephemeral => {
                let listen = target.address.to_string();
                let arguments = ["dev", "--ephemeral", "--region", REGION, "--listen", &listen];
                argv.extend(arguments.map(OsString::from));
            }
            Mode::Server => {
                argv.extend(["server", "--config"].map(OsString::from));
                argv.push(config.clone().into());
            }
        }
        let process = Process::new(argv, folder.path());
        let (binary, extra_config) = (binary.to_path_buf(), extra_config.to_owned());
        let mut node = Self {
            mode,
            process,
            folder,
            monitoring_addr: operations,
            target,
            binary,
            extra_config,
        };
        if mode == Mode::Server {
            fs::write(&config, node.config_toml())?;
            init_cluster(&node.binary, &config)?.apply_to(&mut node.target);
        }
        node.restart().await?;
        Ok(node)
    }

    /// Returns the node's address and the credentials for calling it.
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Returns the path of the audit trail. In [`Mode::Ephemeral`] this is the log file.
    pub fn audit_path(&self) -> PathBuf {
        match self.mode {
            Mode::Ephemeral => self.log_path(),
            Mode::Server => self.path("audit.json"),
        }
    }

    /// Returns the path of the node's standard error output, accumulated over all starts.
    pub fn log_path(&self) -> PathBuf {
        self.process.log_path()
    }

    /// Returns the path of an entry in the node's folder, such as `data` or `seal.key`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Kills the node with SIGKILL and waits until it has exited.
    pub fn kill(&mut self) -> Result<()> {
        self.process.kill()
    }

    /// Kills a node in [`Mode::Server`]. Its next start uses another program.
    pub(crate) fn switch_program(&mut self, binary: &Path) -> Result<()> {
        self.kill()?;
        let config = self.path("keystead.toml");
        let argv = vec![binary.into(), "server".into(), "--config".into(), config.into()];
        (self.process, self.binary) = (Process::new(argv, self.folder.path()), binary.to_owned());
        Ok(())
    }

    /// Restarts the node at the same address and waits until it is ready.
    pub async fn restart(&mut self) -> Result<()> {
        self.kill()?;
        let deadline = Instant::now() + START_TIMEOUT;
        self.process.start()?;
        while !self.poll_ready().await {
            if !self.is_alive() || Instant::now() > deadline {
                bail!("the node does not get ready:\n{}", self.log_tail());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    pub fn is_alive(&mut self) -> bool {
        self.process.is_alive()
    }

    pub fn resident_bytes(&self) -> Result<u64> {
        self.process.resident_bytes()
    }

    /// Returns the CPU time that the node has used since its start, in seconds.
    pub fn cpu_seconds(&self) -> Result<f64> {
        self.process.cpu_seconds()
    }

    /// Returns the log lines that report a panic.
    pub fn panics(&self) -> Result<Vec<String>> {
        self.process.panics()
    }

    pub fn log_tail(&self) -> String {
        self.process.log_tail()
    }

    fn config_toml(&self) -> String {
        let path = |name: &str| self.path(name).display().to_string();
        format!(
            "region = {REGION:?}\ndata_dir = {:?}\n[listen]\nclients = \"{}\"\n\
             operations = \"{}\"\n[seal]\npath = {:?}\n[audit]\npath = {:?}\n{}",
            path("data"),
            self.target.address,
            self.monitoring_addr,
            path("seal.key"),
            path("audit.json"),
            self.extra_config,
        )
    }

    async fn poll_ready(&mut self) -> bool {
        if self.mode == Mode::Ephemeral {
            let printed = self.process.read_stdout();
            let Some(address) = parse_monitoring_addr(&printed) else { return false };
            self.monitoring_addr = address;
            let Ok(access_key) = AccessKey::from_exports(&printed) else { return false };
            access_key.apply_to(&mut self.target);
        }
        is_ready(self.monitoring_addr).await.unwrap_or(false)
    }
}

/// Runs `keystead cluster init`, so that a node with this configuration can start as the first of
/// its cluster. Returns the account's access key.
pub(crate) fn init_cluster(binary: &Path, config: &Path) -> Result<AccessKey> {
    let arguments = ["cluster", "init", "--account", ACCOUNT, "--config"];
    AccessKey::from_exports(&run_cli(binary, &arguments, config)?)
}

/// Returns the members from `keystead cluster status`. `flag` is `--config` or `--data-dir`.
pub(crate) fn cluster_members(binary: &Path, flag: &str, path: &Path) -> Result<Vec<Value>> {
    let printed = run_cli(binary, &["cluster", "status", "--output", "json", flag], path)?;
    let mut status: Value = serde_json::from_str(&printed)?;
    serde_json::from_value(status["Members"].take()).context("no members in the status")
}

/// Runs a command whose last argument is `path`, and returns its output.
fn run_cli(binary: &Path, arguments: &[&str], path: &Path) -> Result<String> {
    let output = Command::new(binary).args(arguments).arg(path).output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`keystead {}` failed: {said}", arguments[..2].join(" "));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn parse_monitoring_addr(printed: &str) -> Option<SocketAddr> {
    let line = printed.lines().find(|line| line.starts_with("# Health"))?;
    let (_, rest) = line.split_once("http://")?;
    rest.split('/').next()?.parse().ok()
}

/// Returns whether a node reports that it is ready. `address` is its monitoring address.
pub(crate) async fn is_ready(address: SocketAddr) -> Result<bool> {
    Ok(http_get(address, "/readyz").await?.starts_with("HTTP/1.1 200"))
}

/// Reads a metric from a node's monitoring address. `name` includes the labels.
pub(crate) async fn read_metric(address: SocketAddr, name: &str) -> Result<f64> {
    let answer = http_get(address, "/metrics").await?;
    let value = answer.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.with_context(|| format!("{address} has no metric {name}"))
}

async fn http_get(address: SocketAddr, path: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

/// Returns `N` free ports on the loopback interface.
pub(crate) fn free_ports<const N: usize>() -> Result<[u16; N]> {
    // Hold the listeners until there are enough, so that no port is picked twice.
    let mut held = Vec::new();
    for _ in 0..1000 {
        held.extend(TcpListener::bind(("127.0.0.1", fastrand::u16(PORTS))));
        if held.len() == N {
            let mut ports = [0; N];
            for (port, listener) in ports.iter_mut().zip(&held) {
                *port = listener.local_addr()?.port();
            }
            return Ok(ports);
        }
    }
    bail!("no {N} free ports between {} and {}", PORTS.start, PORTS.end)
}
