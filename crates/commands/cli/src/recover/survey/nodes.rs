//! Adds data directories to the survey: that of this node, and those on which no node runs any more.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::net::UnixStream;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use keystead_admin::AdminSocket;
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::CreateBackupRequest;
use keystead_config::Config;
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_lifecycle::recovery::{
    RecoveryError, StoppedNode, inspect, is_unfinished_recovery, leftover_data,
};
use keystead_raft::offline::Doubts;
use keystead_raft::{NodeMetadata, OpenError, RocksStore};
use keystead_recovery::{
    History, LocalDisk, NodeReport, Problem, Source, SourceKind, Survey, Unread,
};
use keystead_types::NodeId;

use super::members::open_state;
use super::root_keys::KnownRootKeys;

/// How the survey may use the data directory of this node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// The command holds its lock.
    Exclusive,
    /// The survey writes nothing there, and the node may be running.
    ReadOnly,
}

pub fn is_running(data_dir: &Path) -> bool {
    UnixStream::connect(data_dir.join(AdminSocket::FILE_NAME)).is_ok()
}

pub async fn add_this_node(
    survey: &mut Survey,
    config: &Config,
    access: Access,
    root_keys: &mut KnownRootKeys<'_>,
) -> Result<()> {
    let dir = &config.data_dir;
    let location = dir.display().to_string();
    // A directory that this user may not read must not pass for a lost one.
    match fs::read_dir(dir.join(DATABASE_DIR)) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            return Err(error).context(format!("read {location}; run this as the node's user"));
        }
        _ => {}
    }
    let is_running = is_running(dir);
    // Only a node that serves gives a backup. The files of any other node are at rest.
    if is_running && let Ok(backup) = fetch_backup(dir).await {
        let state = open_state(&backup, true, root_keys).map_err(|problem| {
            anyhow::anyhow!("{}", Unread::new(SourceKind::ThisNode, &location, problem))
        })?;
        // Files that change may fail to open. The id only keeps the node from being listed twice.
        let id = inspect(dir).ok().flatten().map_or(NodeId(0), |(node, _)| node.node_id);
        let node = NodeReport {
            id,
            is_running,
            serves: true,
            doubts: Doubts::default(),
            members: Vec::new(),
        };
        survey.add_node(SourceKind::ThisNode, &location, state, node);
        return Ok(());
    }
    match read_data_dir(config, dir, access, true, root_keys) {
        Ok(Contents::Nothing) => {}
        Ok(Contents::NoState(node)) => {
            survey.local_disk = LocalDisk::Admitted(node.cluster_id, node.incarnation);
        }
        Ok(Contents::State(id, stopped)) => {
            let StoppedNode { state, mut doubts, members } = *stopped;
            // The state may be whole, although a compaction would stop the node after each start.
            let verified = RocksStore::verify_tables(&dir.join(DATABASE_DIR));
            doubts.has_lost_data |= matches!(verified, Err(OpenError::Damaged { .. }));
            let node = NodeReport { id, is_running, serves: false, doubts, members };
            survey.add_node(SourceKind::ThisNode, &location, state, node);
        }
        Err(problem) => {
            survey.local_disk = LocalDisk::Unreadable;
            survey.unread.push(Unread::new(SourceKind::ThisNode, location, problem));
        }
    }
    Ok(())
}

pub fn add_named_data_dir(
    survey: &mut Survey,
    config: &Config,
    dir: &Path,
    root_keys: &mut KnownRootKeys<'_>,
) -> Result<()> {
    ensure!(!is_running(dir), "a node runs on it: stop it first");
    let has_data = add_data_dir(survey, config, dir, true, root_keys);
    ensure!(has_data, "it is not the data directory of a node that has a state");
    Ok(())
}

/// Adds what earlier recoveries, repairs and forks have left in the data directory.
pub fn add_old_data(survey: &mut Survey, config: &Config, root_keys: &mut KnownRootKeys<'_>) {
    // A data directory that cannot be listed does not exist, or has been reported already.
    let mut paths = leftover_data(&config.data_dir).unwrap_or_default();
    paths.sort();
    for path in paths {
        let location = path.display().to_string();
        if path.is_dir() {
            if !is_unfinished_recovery(&path) {
                add_data_dir(survey, config, &path, false, root_keys);
            }
            continue;
        }
        if path.extension().is_none_or(|extension| extension != "backup") {
            continue;
        }
        match File::open(&path).map_err(Into::into).and_then(Backup::open) {
            Ok(backup) => _ = survey.add_backup(backup, location, false, root_keys),
            Err(error) => {
                let problem = Problem::Damaged(error.to_string());
                survey.unread.push(Unread::new(SourceKind::OldData, location, problem));
            }
        }
    }
}

/// Returns whether the directory has any data.
fn add_data_dir(
    survey: &mut Survey,
    config: &Config,
    dir: &Path,
    is_named: bool,
    root_keys: &mut KnownRootKeys<'_>,
) -> bool {
    let location = dir.display().to_string();
    match read_data_dir(config, dir, Access::ReadOnly, is_named, root_keys) {
        Ok(Contents::Nothing | Contents::NoState(_)) => return false,
        Ok(Contents::State(_, stopped)) => {
            if stopped.doubts.has_lost_data {
                survey.notes.push(format!(
                    "warning: {location} has lost the end of its log, so the lists may be incomplete."
                ));
            }
            let source = Source::new(SourceKind::OldData, location, stopped.state.view());
            let mut history = History::new(stopped.state, source);
            history.sources[0].is_named = is_named;
            history.is_exact = stopped.doubts.diverged_at.is_none();
            survey.add(history);
        }
        Err(problem) => {
            let unread = Unread::new(SourceKind::OldData, location, problem);
            survey.unread.push(Unread { is_named, ..unread });
        }
    }
    true
}

enum Contents {
    Nothing,
    NoState(NodeMetadata),
    State(NodeId, Box<StoppedNode>),
}

fn read_data_dir(
    config: &Config,
    dir: &Path,
    access: Access,
    is_needed: bool,
    root_keys: &mut KnownRootKeys<'_>,
) -> Result<Contents, Problem> {
    let Some((node, doubts)) = inspect(dir).map_err(|error| problem_of(&error))? else {
        return Ok(Contents::Nothing);
    };
    if node.region != config.region {
        let cause =
            format!("it is of Region {}, the configuration of {}", node.region, config.region);
        return Err(Problem::Unusable(cause));
    }
    let seal = root_keys.seal(&node.wrapped_root_keys, node.cluster_id, is_needed);
    let seal = seal.map_err(Problem::Locked)?;
    let read = match access {
        Access::Exclusive => StoppedNode::read(dir, &node, seal),
        Access::ReadOnly => StoppedNode::read_copy(dir, &node, seal),
    };
    match read {
        // A copy in memory does not know how far the log had reached.
        Ok(stopped) => {
            Ok(Contents::State(node.node_id, Box::new(StoppedNode { doubts, ..stopped })))
        }
        Err(RecoveryError::NoState) => Ok(Contents::NoState(node)),
        Err(error) => Err(problem_of(&error)),
    }
}

fn problem_of(error: &RecoveryError) -> Problem {
    match error {
        RecoveryError::Store(OpenError::Damaged { reason, .. }) => Problem::Damaged(reason.clone()),
        _ => Problem::Unusable(error.to_string()),
    }
}

async fn fetch_backup(data_dir: &Path) -> Result<Vec<u8>> {
    let mut client = AdminClient::connect_local(&data_dir.join(AdminSocket::FILE_NAME)).await?;
    download_backup(&mut client).await
}

pub async fn download_backup(client: &mut AdminClient) -> Result<Vec<u8>> {
    let request = CreateBackupRequest::default();
    let mut parts = client.root_of_trust().create_backup(request).await.into_message()?;
    let mut bytes = Vec::new();
    while let Some(part) = AdminClient::next_message(&mut parts).await? {
        bytes.extend_from_slice(&part.data);
    }
    Ok(bytes)
}
