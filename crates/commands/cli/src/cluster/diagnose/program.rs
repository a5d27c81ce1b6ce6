//! Runs external programs and reads disks, with a timeout, for the report of `keystead diagnose`.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use keystead_background::spawn_blocking;
use tokio::process::Command;

/// The timeout for each part of a report.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Opening a large database takes longer.
const DISK_TIMEOUT: Duration = Duration::from_secs(30);

pub async fn within_timeout<T>(part: impl Future<Output = T>) -> Result<T> {
    within(TIMEOUT, part).await
}

/// Runs a part on a thread of its own, because the disk may hang.
pub async fn read_disk<T: Send + 'static>(part: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    Ok(within(DISK_TIMEOUT, spawn_blocking(part)).await??)
}

async fn within<T>(limit: Duration, part: impl Future<Output = T>) -> Result<T> {
    let result = tokio::time::timeout(limit, part).await;
    result.ok().with_context(|| format!("no answer within {limit:?}"))
}

pub async fn stdout_of(command: &mut Command) -> Result<Vec<u8>> {
    stdout_within(TIMEOUT, command).await
}

pub async fn stdout_within(limit: Duration, command: &mut Command) -> Result<Vec<u8>> {
    let output = within(limit, command.stdin(Stdio::null()).kill_on_drop(true).output()).await??;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}
