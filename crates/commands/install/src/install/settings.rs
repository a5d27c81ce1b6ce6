//! Shows the setup that a cluster has recorded, and writes its harmless settings into a configuration.

use std::path::{Path, absolute};

use anyhow::{Context, Result};
use keystead_config::{Config, shared};
use keystead_files::atomic::Draft;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_lifecycle::recovery::StoppedNode;
use keystead_raft::{NodeMetadata, RocksStore};
use keystead_state_machine::proto::SetupRecord;
use keystead_terminal::output::print_escaped;
use prost::Message;

use super::files;
use super::other_machines::Answer;
use crate::packaged_service::variables_for;

/// Returns the newest record that a member has sent. A member of 0.5.0 sends none.
pub fn of_members(answers: &[Answer]) -> Option<SetupRecord> {
    let greetings = answers.iter().filter_map(|answer| answer.greeting.as_ref().ok());
    greetings.filter_map(|greeting| decode(&greeting.setup)).max_by_key(|record| record.changed_at)
}

pub fn decode(bytes: &[u8]) -> Option<SetupRecord> {
    SetupRecord::decode(bytes).ok().filter(|record| !record.machines.is_empty())
}

/// Returns the encoded record in the node's data. This runs as the service's user.
pub fn read_stored(config: &Config) -> Result<Vec<u8>> {
    let store = RocksStore::open_read_only(&config.data_dir.join(DATABASE_DIR))?;
    let metadata = NodeMetadata::read(&store)?.context("the node has not joined a cluster")?;
    let seals = config.seals.open_available(&metadata.wrapped_root_keys)?;
    let node = StoppedNode::read_copy(&config.data_dir, &metadata, &seals)?;
    Ok(node.state.view().setup().map(Message::encode_to_vec).unwrap_or_default())
}

pub fn print_setup(record: &SetupRecord) -> Result<()> {
    let mut names = Vec::from_iter(record.machines.iter().map(|machine| machine.name.as_str()));
    if names.is_empty() {
        return print_escaped("The cluster has recorded no machine.");
    }
    names.sort_unstable();
    print_escaped(&format!("The cluster has recorded these machines: {}.", names.join(", ")))?;
    print_escaped("Its settings:")?;
    for (name, value) in &record.settings {
        print_escaped(&format!("  {name} = {value}"))?;
    }
    Ok(())
}

/// Returns the names of the settings that the file has gained. Prints them, and what still differs.
pub fn adopt_settings(file: &Path, record: &SetupRecord) -> Result<Vec<String>> {
    let path = file.display();
    let contents = files::read(file)?.with_context(|| format!("{path} is missing"))?;
    let text = str::from_utf8(&contents).with_context(|| format!("{path} is not in UTF-8"))?;
    let variables = variables_for(file)?;
    let adoption = shared::adopt(text, &record.settings, &|name| variables.get(name).cloned())
        .with_context(|| format!("read configuration {path}"))?;
    if !adoption.added.is_empty() {
        replace(&absolute(file)?, &adoption.text).with_context(|| format!("write {path}"))?;
        print_escaped(&format!("Adopted into {path}: {}.", adoption.added.join(", ")))?;
    }
    let differences = record.differences(&adoption.settings);
    for name in &differences {
        let difference = record.describe_difference(name, &adoption.settings);
        print_escaped(&format!("warning: {difference}."))?;
    }
    if !differences.is_empty() {
        print_escaped(
            "Only you can change these; see docs/operate/configuration.md#settings-that-members-share.",
        )?;
    }
    Ok(adoption.added)
}

/// Replaces a file in one step, and keeps its owner and its mode.
fn replace(file: &Path, text: &str) -> Result<()> {
    let draft = Draft::unique(file)?;
    draft.take_access_of(&file.symlink_metadata()?)?;
    Ok(draft.finish(text.as_bytes())?)
}
