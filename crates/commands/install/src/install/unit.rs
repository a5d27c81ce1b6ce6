//! Starts and stops the package's systemd unit, and waits for its node.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use keystead_admin::AdminSocket;
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::MembersRequest;
use keystead_terminal::output::print_escaped;

const JOIN_TIMEOUT: Duration = Duration::from_secs(120);
/// A learner usually has its vote within this time.
const USUAL_JOIN: Duration = Duration::from_secs(15);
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
/// voters' names. A learner gets the time `succession` on top, in which a dead voter loses its vote.
pub async fn wait_for_voters(
    data_dir: &Path,
    count: usize,
    mut succession: Option<Duration>,
) -> Result<Vec<String>> {
    let (began, mut limit) = (Instant::now(), JOIN_TIMEOUT);
    loop {
        if let Some(wait) = succession
            && began.elapsed() >= USUAL_JOIN
            && is_learner(data_dir).await.unwrap_or(false)
        {
            (succession, limit) = (None, limit.saturating_add(wait));
            print_escaped(&format!(
                "The node has joined, and waits for its vote. If a voter is down, this node takes \
                 its place within {} seconds.",
                wait.as_secs()
            ))?;
        }
        match voters(data_dir, count).await {
            Ok(names) => return Ok(names),
            Err(error) if began.elapsed() >= limit => {
                return Err(error).context(
                    "the service is installed and keeps trying, but the cluster is not complete \
                     yet; run `sudo keystead diagnose` on each machine",
                );
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

async fn is_learner(data_dir: &Path) -> Result<bool> {
    let mut client = AdminClient::connect_local(&data_dir.join(AdminSocket::FILE_NAME)).await?;
    let members = client.api().members(MembersRequest::default()).await.into_message()?.members;
    Ok(members.iter().any(|member| member.self_ && !member.voter))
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
