//! Keeps the names of excluded operators and their revoked certificates in the data directory. A
//! sealed node cannot read its state, and must refuse them all the same.

use std::io;
use std::path::Path;
use std::time::Duration;

use keystead_background::{Next, Periodic, repeat, spawn_blocking};
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_types::ClientCertificate;

const FILE_NAME: &str = "excluded-operators";
/// Begins the line of a fingerprint or a public key. No name of an operator has a space.
const REVOKED_PREFIX: &str = "revoked ";
const INTERVAL: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Copies the names from the state to the file whenever they change, for ever.
pub async fn keep_copy(region: &RegionServer, data_dir: Option<&Path>) {
    repeat(Saver { region, data_dir, saved: None }).await;
}

struct Saver<'a> {
    region: &'a RegionServer,
    data_dir: Option<&'a Path>,
    saved: Option<String>,
}

impl Periodic for Saver<'_> {
    async fn run_once(&mut self) -> Next {
        let names = Some(lines_of(&self.region.view()));
        if self.saved != names {
            if !save(self.region, self.data_dir).await {
                return Next::After(RETRY_INTERVAL);
            }
            self.saved = names;
        }
        Next::After(INTERVAL)
    }
}

/// Brings the file up to date, and returns whether it is. A node also does this before it is sealed.
pub async fn save(region: &RegionServer, data_dir: Option<&Path>) -> bool {
    static WRITING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let Some(data_dir) = data_dir.map(Path::to_owned) else { return true };
    let (turn, view) = (WRITING.lock().await, region.view());
    if !view.is_initialised() {
        return false;
    }
    let lines = lines_of(&view);
    let writing = spawn_blocking(move || {
        let _turn = turn;
        if read(&data_dir).is_ok_and(|old| old == lines) {
            Ok(())
        } else {
            write(&data_dir, &lines)
        }
    });
    let written = writing.await.unwrap_or_else(|error| Err(error.into()));
    let warn = |error: &io::Error| tracing::warn!(%error, "cannot save the names of the excluded operators");
    written.inspect_err(warn).is_ok()
}

fn lines_of(view: &View) -> String {
    let names = view.operators().excluded().iter().map(|operator| format!("{}\n", operator.name));
    let revoked = view.revoked_for_operators().map(|name| format!("{REVOKED_PREFIX}{name}\n"));
    String::from_iter(names.chain(revoked))
}

pub(crate) fn is_revoked(data_dir: &Path, certificate: &ClientCertificate) -> io::Result<bool> {
    let lines = read(data_dir)?;
    let mut revoked = lines.lines().filter_map(|line| line.strip_prefix(REVOKED_PREFIX));
    Ok(revoked.any(|name| name == certificate.id.as_str() || name == certificate.public_key))
}

pub(crate) fn is_listed(data_dir: &Path, name: &str) -> io::Result<bool> {
    Ok(read(data_dir)?.lines().any(|line| line.eq_ignore_ascii_case(name)))
}

fn read(data_dir: &Path) -> io::Result<String> {
    match std::fs::read_to_string(data_dir.join(FILE_NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        result => result,
    }
}

fn write(data_dir: &Path, lines: &str) -> io::Result<()> {
    keystead_files::atomic::replace(&data_dir.join(FILE_NAME), lines.as_bytes())
}
