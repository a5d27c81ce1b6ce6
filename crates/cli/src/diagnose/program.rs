//! Runs external programs, with a timeout, for the report of `keystead diagnose`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

/// The timeout for each part of a report.
const TIMEOUT: Duration = Duration::from_secs(5);

pub async fn within_timeout<T>(part: impl Future<Output = T>) -> Result<T> {
    let result = tokio::time::timeout(TIMEOUT, part).await;
    result.ok().with_context(|| format!("no answer within {TIMEOUT:?}"))
}

pub async fn stdout_of(command: &mut Command) -> Result<Vec<u8>> {
    let output = within_timeout(command.kill_on_drop(true).output()).await??;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}
