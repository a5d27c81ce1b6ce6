//! Starts and stops the package's systemd unit, and waits for its node.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::MembersRequest;
use keystead_server::admin::AdminSocket;

const JOIN_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub fn has_systemd() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

pub fn systemctl(verb: &str) -> Result<()> {
    let status = Command::new("systemctl").args(["--quiet", verb, "keystead"]).status();
    ensure!(
        status.context("run systemctl")?.success(),
        "`systemctl {verb} keystead` failed; `journalctl --unit=keystead` says why"
    );
    Ok(())
}

pub fn reload_units() -> Result<()> {
    let status = Command::new("systemctl").arg("daemon-reload").status();
    ensure!(status.context("run systemctl")?.success(), "`systemctl daemon-reload` failed");
    Ok(())
}

/// Waits until this node serves as a voter, in a cluster of at least `count` voters. Returns the
/// voters' names.
pub async fn wait_for_voters(data_dir: &Path, count: usize) -> Result<Vec<String>> {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    loop {
        match voters(data_dir, count).await {
            Ok(names) => return Ok(names),
            Err(error) if Instant::now() >= deadline => {
                return Err(error).context(
                    "the service is installed and keeps trying, but the cluster is not complete \
                     yet; run `sudo keystead diagnose` on each machine",
                );
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

async fn voters(data_dir: &Path, count: usize) -> Result<Vec<String>> {
    let mut client = AdminClient::connect_local(&data_dir.join(AdminSocket::FILE_NAME)).await?;
    let status = client.status().await?;
    ensure!(status.not_ready.is_empty(), "this node is not ready: {}", status.not_ready);
    let mut voters = client.api().members(MembersRequest::default()).await.into_message()?.members;
    voters.retain(|member| member.voter);
    ensure!(voters.iter().any(|voter| voter.self_), "this node is not a voter");
    ensure!(voters.len() >= count, "{} of {count} machines are voters", voters.len());
    let mut names = Vec::from_iter(voters.into_iter().map(|voter| voter.name));
    names.sort();
    names.dedup();
    Ok(names)
}
