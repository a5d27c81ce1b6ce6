//! The file in which `keystead login` remembers a sign-in, for its renewal and for `keystead logout`.
//!
//! It may hold sessions and a refresh token, so only its owner can read it.

use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use keystead_aws_client::profile::write_atomically;
use keystead_aws_client::sts::RoleToAssume;
use keystead_aws_client::{Credentials, Route, Trust, now, settings};
use keystead_background::spawn_blocking;
use keystead_sign_in::{Cluster, Provider, Session};
use keystead_terminal::prompt::{eprint_line, warn};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::arguments::provider::Registration;

/// STS gives no shorter session.
pub const MIN_SESSION_SECONDS: u32 = 900;
/// No session of a role lasts longer.
const MAX_SESSION_MS: u64 = 12 * 3_600_000;

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Record {
    pub endpoint: String,
    pub trust: Trust,
    /// Nodes before 0.6.0 do not name it.
    pub region: Option<String>,
    /// The sessions that renewal has given, in the format of `credential_process`; the newest last.
    pub sessions: Vec<Value>,
    /// Those of the profile's earlier sign-ins. Running programs may use them until the logout.
    pub earlier_sessions: Vec<Value>,
    pub renewal: Option<Renewal>,
    /// Renewals that are over, and whose refresh tokens the provider has not revoked yet.
    pub unrevoked: Vec<Renewal>,
    /// The issuer that has ended a new refresh token together with an earlier one.
    #[serde(default)]
    pub issuer_that_ends_all: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Renewal {
    pub registration: Registration,
    pub scope: String,
    pub refresh_token: String,
    pub subject: String,
    pub role_arn: String,
    pub session_name: String,
    pub session_seconds: u32,
    /// No session lasts beyond this time, in milliseconds since the epoch.
    pub ends: u64,
    /// When a renewal has last failed.
    pub failed_at: Option<u64>,
    /// Why it has failed, for the programs that have waited for it.
    #[serde(default)]
    pub failure: Option<String>,
}

impl Record {
    pub fn new(role: &RoleToAssume, region: Option<String>) -> Result<Self> {
        let trust = match &role.route.trust {
            Trust::OfEnvironment => Trust::of_endpoint(&role.endpoint)?,
            given => given.clone(),
        };
        Ok(Self { endpoint: role.endpoint.to_string(), trust, region, ..Self::default() })
    }

    /// A reader needs no lock, because a writer replaces the file in one step.
    pub fn read(path: &Path) -> Result<Option<Self>> {
        let failed = || format!("read {}", path.display());
        let text = match fs::read(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => Zeroizing::new(text.with_context(failed)?),
        };
        // The parser's own message could quote a secret.
        let record = serde_json::from_slice(&text).ok();
        record.context("it is damaged; delete it, and sign in again").with_context(failed).map(Some)
    }

    pub fn cluster(&self) -> Result<Cluster> {
        let endpoint = settings::parse_endpoint(&self.endpoint)?;
        Ok(Cluster { endpoint, route: Route::trusting(self.trust.clone()) })
    }

    pub fn live_sessions(&self) -> Vec<Session> {
        parse(&self.sessions).filter(|session| !session.has_expired()).collect()
    }

    /// Returns all sessions that may still work. `saved` has those credentials that the profile holds.
    pub fn all_sessions(&self, saved: Option<Credentials>) -> Vec<Session> {
        let saved =
            saved.map(|credentials| Session { credentials, expires: now().plus(MAX_SESSION_MS) });
        let mut sessions =
            Vec::from_iter(parse(&self.earlier_sessions).chain(parse(&self.sessions)));
        // The last one stays in any case, so that the cluster can object if this clock is ahead.
        let last = sessions.iter().map(|session| session.expires).max();
        sessions.retain(|session| !session.has_expired() || Some(session.expires) == last);
        sessions.extend(saved);
        sessions
    }

    pub fn set_sessions(&mut self, sessions: &[Session]) {
        self.sessions = sessions.iter().map(Session::expose).collect();
    }

    /// Keeps these sessions only for the logout, and no others.
    pub fn retire(&mut self, sessions: &[Session]) {
        self.sessions.clear();
        self.earlier_sessions = sessions.iter().map(Session::expose).collect();
    }

    /// Ends the refresh token at the provider, and forgets it. After an error the token stays, so that
    /// `keystead logout` can try again, but it renews nothing.
    pub async fn end_renewal(&mut self) -> Result<()> {
        self.unrevoked.extend(self.renewal.take());
        self.revoke_unrevoked().await
    }

    pub async fn revoke_unrevoked(&mut self) -> Result<()> {
        let mut result = Ok(());
        for renewal in std::mem::take(&mut self.unrevoked) {
            if let Err(error) = renewal.revoke().await {
                result = Err(error.context("the refresh token may still work"));
                self.unrevoked.push(renewal);
            }
        }
        result
    }
}

impl Renewal {
    pub fn seconds_left(&self) -> u32 {
        u32::try_from(self.ends.saturating_sub(now().0) / 1000).unwrap_or(u32::MAX)
    }

    /// Whether the sign-in has too little time left for another session.
    pub fn is_over(&self) -> bool {
        self.seconds_left() < MIN_SESSION_SECONDS
    }

    pub fn has_person_and_client_of(&self, other: &Self) -> bool {
        self.subject == other.subject
            && self.registration.issuer == other.registration.issuer
            && self.registration.client_id == other.registration.client_id
    }

    async fn revoke(&self) -> Result<()> {
        let provider = Provider::discover(self.registration.application()?).await?;
        if !provider.revoke(&self.refresh_token).await? {
            eprint_line(&format!(
                "The refresh token is deleted here, but {} has no way to revoke it. If it may have \
                 been copied, revoke your sessions at that provider.",
                self.registration.issuer
            ));
        }
        Ok(())
    }
}

fn parse(sessions: &[Value]) -> impl Iterator<Item = Session> {
    sessions.iter().filter_map(|found| Session::from_json(found).ok())
}

/// Only one process changes the record at a time, because a provider may end a sign-in whose refresh
/// token is used twice.
pub struct LockedRecord {
    path: PathBuf,
    _lock: File,
}

fn open_lock(record: &Path) -> Result<File> {
    let folder = record.parent().map_or(Ok(()), fs::create_dir_all);
    let file = folder.and_then(|()| File::create(record.with_extension("lock")));
    file.with_context(|| format!("lock {}", record.display()))
}

impl LockedRecord {
    pub async fn open(path: &Path) -> Result<Self> {
        let file = open_lock(path)?;
        let lock = spawn_blocking(move || file.lock().map(|()| file)).await?;
        let lock = lock.with_context(|| format!("lock {}", path.display()))?;
        Ok(Self { path: path.to_owned(), _lock: lock })
    }

    /// Returns `None` if another process has the lock.
    pub fn try_open(path: &Path) -> Result<Option<Self>> {
        let file = open_lock(path)?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => return Ok(None),
            locked => locked.with_context(|| format!("lock {}", path.display()))?,
        }
        Ok(Some(Self { path: path.to_owned(), _lock: file }))
    }

    pub fn read(&self) -> Result<Option<Record>> {
        Record::read(&self.path)
    }

    /// Writes the record of a new sign-in, with all that the logout must still end of the earlier one.
    /// `replaced` has the credentials that the profile has held.
    pub fn replace(&self, mut record: Record, replaced: Option<Credentials>) -> Result<()> {
        let earlier = self.read().inspect_err(|_| {
            warn(["the earlier sign-in cannot be revoked, because its record cannot be read"]);
        });
        let Ok(Some(earlier)) = earlier else { return self.write(&record) };
        let mut sessions = earlier.all_sessions(replaced);
        sessions.retain(|session| !session.has_expired());
        if earlier.endpoint == record.endpoint {
            record.earlier_sessions = sessions.iter().map(Session::expose).collect();
            record.region = record.region.or(earlier.region);
        } else if !sessions.is_empty() {
            let endpoint = &earlier.endpoint;
            warn([format!("the profile's sessions at {endpoint} stay valid until they expire")]);
        }
        record.unrevoked = earlier.unrevoked.into_iter().chain(earlier.renewal).collect();
        record.issuer_that_ends_all = earlier.issuer_that_ends_all;
        self.write(&record)
    }

    pub fn write(&self, record: &Record) -> Result<()> {
        let text = Zeroizing::new(serde_json::to_string_pretty(record)?);
        write_atomically(&self.path, &text)
            .with_context(|| format!("write {}", self.path.display()))
    }

    pub fn remove(&self) -> Result<()> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.with_context(|| format!("remove {}", self.path.display())),
        }
    }
}
