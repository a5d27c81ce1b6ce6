//! `keystead credentials renew`: the `credential_process` of a sign-in that renews itself.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_aws_client::now;
use keystead_sign_in::{Cause, Failure, Provider, Session};
use keystead_terminal::output;
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::warn;

use super::record::{LockedRecord, Record, Renewal};
use super::role;

/// Python's SDK asks again for each call once less than 15 minutes are left.
const RENEW_BEFORE_MS: u64 = 16 * 60_000;
/// While a session works, a provider that hangs must not delay each call of an SDK.
const PATIENCE: Duration = Duration::from_secs(5);
const LOCK_INTERVAL: Duration = Duration::from_millis(20);
const ENDING_MS: u64 = 2 * 60_000;
const PAUSE_AFTER_FAILURE_MS: u64 = 60_000;
const ENDED: &str = "this sign-in has expired or was revoked; run `keystead login` again";

#[derive(Args)]
pub struct RenewArguments {
    /// File of the sign-in, which `keystead login --renew-for` has written.
    file: PathBuf,
}

pub async fn run(RenewArguments { file }: RenewArguments) -> Result<()> {
    harden_process();
    ensure!(file.exists(), "there is no {}: {ENDED}", file.display());
    output::print_object(true, &session_of(&file).await?.expose())
}

async fn session_of(file: &Path) -> Result<Session> {
    let seen = Record::read(file)?.context(ENDED)?;
    let locked = match seen.live_sessions().pop() {
        None => LockedRecord::open(file).await?,
        Some(session) if !is_due(&seen, &session) => return Ok(session),
        Some(session) => match lock_beside(&session, file).await {
            Ok(Some(locked)) => locked,
            Ok(None) => return Ok(session),
            Err(error) => return Ok(keep(session, &error)),
        },
    };
    let mut record = locked.read()?.context(ENDED)?;
    let current = record.live_sessions().pop();
    match (&current, &record.renewal) {
        (Some(session), _) if !is_due(&record, session) => return Ok(session.clone()),
        // Another program has tried it while this one has waited.
        (None, Some(Renewal { failure: Some(failure), .. }))
            if failed_at(&record) != failed_at(&seen) =>
        {
            bail!("{failure}")
        }
        _ => {}
    }
    let patience = if current.is_some() { PATIENCE } else { Duration::MAX };
    match (renew_and_save(&locked, &mut record, patience).await, current) {
        (Ok(Some(session)), _) | (Ok(None), Some(session)) => Ok(session),
        (Ok(None), None) => bail!(ENDED),
        (Err(error), Some(session)) if !role::is_revocation(&error) => Ok(keep(session, &error)),
        (Err(error), _) => Err(error),
    }
}

fn failed_at(record: &Record) -> Option<u64> {
    record.renewal.as_ref()?.failed_at
}

fn is_due(record: &Record, session: &Session) -> bool {
    let Some(renewal) = &record.renewal else { return false };
    let margin = (u64::from(renewal.session_seconds) * 1000 / 2).min(RENEW_BEFORE_MS);
    let is_recent = |time: u64| now().0.abs_diff(time) < PAUSE_AFTER_FAILURE_MS;
    session.expires <= now().plus(margin) && !renewal.failed_at.is_some_and(is_recent)
}

/// Returns `None` if another program is renewing the session. Only for a session that is about to
/// end is it worth a moment's wait.
async fn lock_beside(session: &Session, file: &Path) -> Result<Option<LockedRecord>> {
    let is_ending = session.expires < now().plus(ENDING_MS);
    let deadline = Instant::now() + if is_ending { PATIENCE } else { Duration::ZERO };
    loop {
        let locked = LockedRecord::try_open(file)?;
        if locked.is_some() || Instant::now() >= deadline {
            return Ok(locked);
        }
        tokio::time::sleep(LOCK_INTERVAL).await;
    }
}

fn keep(session: Session, error: &anyhow::Error) -> Session {
    warn([format!("the session expires at {}, and was not renewed: {error:#}", session.expires)]);
    session
}

async fn renew_and_save(
    locked: &LockedRecord,
    record: &mut Record,
    patience: Duration,
) -> Result<Option<Session>> {
    // The refresh token must not be spent if its successor cannot be saved.
    locked.write(record)?;
    let renewed = renew(locked, record, patience).await;
    if let Some(renewal) = &mut record.renewal {
        renewal.failed_at = renewed.is_err().then(|| now().0);
        renewal.failure = renewed.as_ref().err().map(|error| format!("{error:#}"));
    }
    let saved = locked.write(record);
    renewed.and_then(|session| saved.map(|()| session))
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
    let seconds_left = renewal.seconds_left();
    if renewal.is_over() {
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
    let session = match role::assume(&provider, &request, &tokens.id_token).await {
        Ok(found) => Session::from_json(&found)?,
        Err(error)
            if error.downcast_ref().is_some_and(|it: &Failure| it.cause == Cause::ClusterDown) =>
        {
            return Err(error
                .context("renew; if the cluster has a new address, run `keystead login` again with --endpoint-url"));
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
