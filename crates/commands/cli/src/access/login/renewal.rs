//! `keystead credentials renew`: the `credential_process` of a sign-in that renews itself.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;
use keystead_aws_client::now;
use keystead_sign_in::{Cause, Failure, Provider, Session};
use keystead_terminal::output;
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::warn;

use super::record::{LockedRecord, Record};
use super::role;

/// STS gives no shorter session.
pub const MIN_SESSION_SECONDS: u32 = 900;
/// Python's SDK asks again for each call once less than 15 minutes are left.
const RENEW_BEFORE_MS: u64 = 16 * 60_000;
/// While a session works, a provider that hangs must not delay each call of an SDK.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE_AFTER_FAILURE_MS: u64 = 60_000;
const ENDED: &str = "this sign-in has ended; run `keystead login` again";

#[derive(Args)]
pub struct RenewArguments {
    /// File of the sign-in, which `keystead login --renew-for` has written.
    file: PathBuf,
}

pub async fn run(RenewArguments { file }: RenewArguments) -> Result<()> {
    harden_process();
    ensure!(file.exists(), "there is no {}: {ENDED}", file.display());
    let locked = LockedRecord::open(&file).await?;
    let mut record = locked.read()?.context(ENDED)?;
    let current = record.live_sessions().pop();
    let margin = record.renewal.as_ref().map_or(0, |it| u64::from(it.session_seconds) * 1000 / 2);
    let is_fresh = |session: &Session| now().plus(margin.min(RENEW_BEFORE_MS)) < session.expires;
    let failed_at = record.renewal.as_ref().and_then(|renewal| renewal.failed_at);
    let is_paused = failed_at.is_some_and(|time| now().0.abs_diff(time) < PAUSE_AFTER_FAILURE_MS);
    let session = match current {
        Some(session) if is_fresh(&session) || is_paused => session,
        current => {
            let patience = if current.is_some() { PATIENCE } else { Duration::MAX };
            let renewed = renew(&locked, &mut record, patience).await;
            if let Some(renewal) = &mut record.renewal {
                renewal.failed_at = renewed.is_err().then(|| now().0);
            }
            locked.write(&record)?;
            match (renewed, current) {
                (Ok(Some(session)), _) | (Ok(None), Some(session)) => session,
                (Ok(None), None) => return Err(anyhow!(ENDED)),
                (Err(error), Some(session)) if !role::is_revocation(&error) => {
                    warn([format!(
                        "the session ends at {}, and was not renewed: {error:#}",
                        session.expires
                    )]);
                    session
                }
                (Err(error), _) => return Err(error),
            }
        }
    };
    output::print_object(true, &session.expose())
}

/// Returns `None` if the sign-in has reached its greatest age. Changes `record` even if it fails.
/// `patience` limits only the first request, because the later ones may spend the refresh token.
async fn renew(
    locked: &LockedRecord,
    record: &mut Record,
    patience: Duration,
) -> Result<Option<Session>> {
    let cluster = record.cluster()?;
    let Some(renewal) = &mut record.renewal else { return Ok(None) };
    let seconds_left =
        u32::try_from(renewal.ends.saturating_sub(now().0) / 1000).unwrap_or(u32::MAX);
    if seconds_left < MIN_SESSION_SECONDS {
        warn(record.end_renewal().await.err().map(|error| format!("{error:#}")));
        return Ok(None);
    }
    let discovery = Provider::discover(renewal.registration.application()?);
    let silent = |_| Cause::ProviderDown.because(format!("no answer within {patience:?}"));
    let provider = tokio::time::timeout(patience, discovery).await.map_err(silent)??;
    let tokens = match provider.refresh(&renewal.refresh_token, &renewal.scope).await {
        Err(failure @ Failure { cause: Cause::RenewalRefused, .. }) => {
            record.renewal = None;
            return Err(failure.into());
        }
        tokens => tokens?,
    };
    let mut request = cluster.role(&renewal.role_arn);
    request.session_name = Some(renewal.session_name.clone());
    request.duration_seconds = Some(renewal.session_seconds.min(seconds_left));
    let is_same_person = tokens.id_token.subject() == renewal.subject;
    if let Some(next) = &tokens.refresh_token {
        // The earlier token may now be spent, so this one must survive whatever follows.
        renewal.refresh_token = next.to_string();
        locked.write(record)?;
    }
    tokens.id_token.check_parties(provider.application())?;
    ensure!(is_same_person, Cause::ForeignToken.because("the new token is for another person"));
    let session = match role::assume(&request, &tokens.id_token).await {
        Ok(found) => Session::from_json(&found)?,
        Err(error)
            if error.downcast_ref().is_some_and(|it: &Failure| it.cause == Cause::ClusterDown) =>
        {
            return Err(error
                .context("renew; if the cluster has a new address, run `keystead login` again"));
        }
        Err(error) => {
            // Otherwise this sign-in would work again once its person is readmitted.
            if role::is_revocation(&error) {
                record.retire(&record.all_sessions(None));
                warn(record.end_renewal().await.err().map(|error| format!("{error:#}")));
            }
            return Err(error);
        }
    };
    record.set_sessions(&[record.live_sessions(), vec![session.clone()]].concat());
    Ok(Some(session))
}
