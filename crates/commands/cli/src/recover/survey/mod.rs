//! The sources of a survey: this node, the members, and the places of the configuration.

mod members;
mod nodes;
mod root_keys;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use keystead_config::Config;
use keystead_install::SecretArguments;
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_node::setup::configured_places;
use keystead_object_store::{ErrorKind, Storage};
use keystead_recovery::procedures::Sources;
use keystead_recovery::{Inventory, Place, ReadSettings, Survey};
use keystead_terminal::output::escape_controls;
use keystead_terminal::prompt::eprint_line;
use keystead_types::{Region, UnixMillis};

use crate::recover::archive::{is_place, parse_place};
use members::Members;
pub use members::is_listening;
pub use nodes::{Access, download_backup, is_running};
pub use root_keys::KnownRootKeys;

/// What a command wants of the survey.
pub struct Scope<'a> {
    pub access: Access,
    /// The backups, places and data directories that the operator has named.
    pub named: &'a [PathBuf],
    pub reads_configured_places: bool,
    pub asks_members: bool,
    pub until: Option<UnixMillis>,
    /// A backup for named archives whose own base is lost.
    pub base: Option<&'a Path>,
}

impl<'a> Scope<'a> {
    pub fn everything(access: Access, named: &'a [PathBuf]) -> Self {
        Self {
            access,
            named,
            reads_configured_places: true,
            asks_members: true,
            until: None,
            base: None,
        }
    }
}

/// The files, buckets and members that a command can reach from this machine.
pub struct LocalSources<'a> {
    config: &'a Config,
    scope: Scope<'a>,
    members: Members<'a>,
    named_backups: Vec<(&'a Path, NamedBackup)>,
    named_data_dirs: Vec<&'a Path>,
    pub root_keys: KnownRootKeys<'a>,
    /// The addresses of the members that have not given their state. They may run all the same.
    pub unheard_addresses: BTreeSet<String>,
}

impl<'a> LocalSources<'a> {
    pub fn new(config: &'a Config, secrets: &SecretArguments, scope: Scope<'a>) -> Result<Self> {
        Ok(Self {
            config,
            scope,
            members: Members::new(config),
            named_backups: Vec::new(),
            named_data_dirs: Vec::new(),
            root_keys: KnownRootKeys::new(&config.seals, secrets)?,
            unheard_addresses: BTreeSet::new(),
        })
    }
}

impl Sources for LocalSources<'_> {
    async fn list_places(&mut self) -> Result<Inventory> {
        let config = self.config;
        let mut inventory = Inventory::default();
        for path in self.scope.named {
            match find_named(config, path)
                .await
                .with_context(|| format!("read {}", path.display()))?
            {
                Named::Place(found) => inventory.extend(found),
                Named::Backup(backup) => self.named_backups.push((path, backup)),
                Named::DataDirectory => self.named_data_dirs.push(path),
            }
        }
        if self.scope.until.is_some() || self.scope.base.is_some() {
            ensure!(!inventory.archives.is_empty(), "--until and --base need an archive");
        }
        if self.scope.reads_configured_places {
            inventory.extend(Inventory::list(&configured_places(config), &config.region).await);
        }
        Ok(inventory)
    }

    fn archive_places(&self) -> Vec<String> {
        let destinations =
            self.config.backups.iter().flat_map(|backups| &backups.archive_destinations);
        destinations.map(|destination| destination.storage().name().to_owned()).collect()
    }

    async fn add_local(&mut self, survey: &mut Survey, inventory: &mut Inventory) -> Result<()> {
        if let Some(path) = self.scope.base {
            add_base(inventory, path).with_context(|| format!("read {}", path.display()))?;
        }
        nodes::add_this_node(survey, self.config, self.scope.access, &mut self.root_keys).await?;
        for (path, backup) in self.named_backups.drain(..) {
            survey.add_backup(backup, path.display().to_string(), true, &mut self.root_keys);
        }
        for path in &self.named_data_dirs {
            let added = nodes::add_named_data_dir(survey, self.config, path, &mut self.root_keys);
            added.with_context(|| format!("read {}", path.display()))?;
        }
        Ok(())
    }

    async fn ask_members(&mut self, survey: &mut Survey) {
        if self.scope.asks_members {
            self.members.ask(survey, &mut self.root_keys).await;
        }
    }

    async fn read(&mut self, survey: &mut Survey, inventory: Inventory) -> Result<()> {
        let settings = ReadSettings {
            until: self.scope.until,
            records_in: (self.scope.access == Access::Exclusive).then_some(&*self.config.data_dir),
            progress: None,
        };
        read_with_progress(survey, inventory, &mut self.root_keys, settings).await
    }

    fn add_old_data(&mut self, survey: &mut Survey) {
        nodes::add_old_data(survey, self.config, &mut self.root_keys);
    }

    fn note_unheard_members(&mut self, survey: &mut Survey) {
        self.unheard_addresses = self.members.finish(survey);
    }
}

type NamedBackup = Backup<BufReader<Box<dyn Read>>>;

enum Named {
    Place(Inventory),
    Backup(NamedBackup),
    DataDirectory,
}

async fn find_named(config: &Config, path: &Path) -> Result<Named> {
    if path.join(DATABASE_DIR).is_dir() {
        return Ok(Named::DataDirectory);
    }
    if !is_place(path) {
        return open_backup(config, Box::new(File::open(path)?));
    }
    let destination = parse_place(config, path)?;
    let place = Place { storage: destination.storage().clone(), is_named: true };
    let found = Inventory::list(&[place], &config.region).await;
    if let Some(unread) = found.unread.first() {
        bail!("{unread}");
    }
    for archive in &found.archives {
        ensure_region(config, &archive.folder.id.region)?;
    }
    if !found.archives.is_empty() || !found.backups.is_empty() {
        return Ok(Named::Place(found));
    }
    // In a bucket, the name of one backup looks like a prefix.
    if let Some((parent, name)) = destination.parsed().split_file().filter(|_| !path.is_dir()) {
        match Storage::open(&parent).read(&name, None).await {
            Ok(bytes) => return open_backup(config, Box::new(std::io::Cursor::new(bytes))),
            Err(error) if error.kind() == ErrorKind::Missing => {}
            Err(error) => return Err(error.into()),
        }
    }
    bail!(
        "it has no scheduled backup of {}, and no archive, and it is not the data directory of a node",
        config.region
    )
}

fn open_backup(config: &Config, contents: Box<dyn Read>) -> Result<Named> {
    let backup = Backup::open(contents)?;
    ensure_region(config, &backup.info().region)?;
    Ok(Named::Backup(backup))
}

fn ensure_region(config: &Config, found: &Region) -> Result<()> {
    let own = &config.region;
    ensure!(found == own, "the backup is of Region {found}, the configuration of {own}");
    Ok(())
}

fn add_base(inventory: &mut Inventory, path: &Path) -> Result<()> {
    let bytes = fs::read(path)?;
    let info = Backup::open(&bytes[..])?.info().clone();
    let mut was_added = false;
    for reader in inventory.archives.iter_mut().filter_map(|archive| archive.reader.as_mut()) {
        if reader.folder.id.cluster == info.cluster
            && reader.folder.id.incarnation == info.incarnation
        {
            reader.add_base(bytes.clone())?;
            was_added = true;
        }
    }
    ensure!(was_added, "it is of another cluster or timeline than the archive");
    Ok(())
}

/// Draws a bar on a terminal. A log, as of a Job, gets a line for each thousand files.
async fn read_with_progress(
    survey: &mut Survey,
    inventory: Inventory,
    root_keys: &mut KnownRootKeys<'_>,
    settings: ReadSettings<'_>,
) -> Result<()> {
    const FILES_PER_LINE: usize = 1000;
    let style = ProgressStyle::with_template("{bar:30} {pos}/{len} files  {eta}")?;
    let bar = ProgressBar::no_length().with_style(style).with_finish(ProgressFinish::AndClear);
    let progress = |what: &str, done: usize, total: usize| {
        if bar.message() != what {
            bar.suspend(|| eprint_line(&format!("Reading {}.", escape_controls(what))));
            bar.set_message(what.to_owned());
            bar.reset();
        }
        bar.set_length(total as u64);
        bar.set_position(done as u64);
        if bar.is_hidden() && done > 0 && done.is_multiple_of(FILES_PER_LINE) {
            eprint_line(&format!("{done} of {total} files are read."));
        }
    };
    survey.read(inventory, root_keys, ReadSettings { progress: Some(&progress), ..settings }).await;
    Ok(())
}
