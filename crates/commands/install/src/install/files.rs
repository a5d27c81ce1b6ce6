//! Puts the files of a machine's folder in their places, with their owners and modes.
//!
//! Every check comes before the first write, and each file is replaced in one step. The record is
//! written last, so running the command again completes an interrupted installation.

use std::fs::{File, Permissions};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use keystead_config::shared;
use keystead_files::atomic::Draft;
use keystead_types::UnixMillis;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::packaged_service::{RECORD_FILE, ServiceUser, format_line, parse_line};
use crate::prepared::kit_history::{KitHistory, digest};
use crate::prepared::kit_seal::KitSeal;
use crate::prepared::machine_folder::{CERTIFICATE_FILE, CONFIG_FILE, MachineFolder, Role};

/// The TPM protects the seal in this file, which then replaces `seal.key`.
pub const TPM_CREDENTIAL_FILE: &str = "seal.cred";

pub struct Machine {
    pub config_dir: PathBuf,
    pub variables_file: PathBuf,
    pub user: ServiceUser,
    /// Whether the data directory holds a node's data.
    pub has_data: bool,
}

/// What the command line asks for, besides the folder.
#[derive(Default)]
pub struct Options {
    pub restore: Option<Restore>,
    pub accepts_older_kit: bool,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Restore {
    pub from: Option<PathBuf>,
}

/// The folder that was installed last. Its digests tell what a later folder changes, and what the
/// user has edited since.
#[derive(Serialize, Deserialize)]
struct Record {
    kit_id: String,
    host: String,
    /// All machines of the folder's kit. Release 0.5.0 did not record them.
    #[serde(default)]
    machines: Vec<String>,
    prepared_ms: u64,
    history: KitHistory,
    seal: KitSeal,
    /// The restore that this installation began, until it has started the service.
    unfinished_restore: Option<Restore>,
    /// Of the generated configuration, so that an edit in the folder counts as an edit.
    config_digest: String,
    certificate_digest: String,
    operator_ca_digest: String,
    s3_ca_digest: String,
    variables_digest: String,
    variable_names: Vec<String>,
}

#[derive(Clone, Copy)]
enum Readers {
    Everybody,
    /// Root owns the file, and the service's group reads it.
    ServiceGroup,
    /// The service's user owns the file.
    ServiceUser,
}

struct NewFile {
    path: PathBuf,
    contents: Zeroizing<Vec<u8>>,
    readers: Readers,
}

pub struct Plan<'a> {
    machine: &'a Machine,
    earlier: Option<Record>,
    record: Record,
    files: Vec<NewFile>,
    /// What the user must know about files that were kept or set aside.
    pub notes: Vec<String>,
    /// Whether a file changes that a node reads only at its start.
    pub needs_restart: bool,
}

impl<'a> Plan<'a> {
    pub fn new(machine: &'a Machine, folder: &MachineFolder, options: &Options) -> Result<Self> {
        let record = Record::of(folder, options)?;
        let earlier = record.check_against(Record::read(&machine.config_dir)?, machine.has_data)?;
        let mut plan = Self {
            machine,
            earlier,
            record,
            files: Vec::new(),
            notes: Vec::new(),
            needs_restart: false,
        };
        plan.check_restore()?;
        plan.check_history(options)?;
        plan.note_differences(folder)?;
        let secrets = &folder.secrets;
        // A member's seal may have been rotated or given to the TPM, so it is left alone.
        if let Role::Member(member) = &secrets.role
            && !machine.has_data
        {
            if !machine.config_dir.join(TPM_CREDENTIAL_FILE).exists() {
                plan.add_secret("seal.key", &member.decode_seal_file()?)?;
            }
            plan.add_secret("join.secret", member.join_secret.0.as_bytes())?;
        }
        plan.replace_certificate(folder)?;
        plan.update("operators.pem", &secrets.operator_ca, |record| &record.operator_ca_digest)?;
        if let Some(ca) = &secrets.s3_ca {
            plan.update("s3-ca.pem", ca, |record| &record.s3_ca_digest)?;
        }
        plan.update_variables(folder)?;
        plan.update_config(&folder.config)?;
        Ok(plan)
    }

    /// Returns the member's present name, if the folder gives it another.
    pub fn renamed_from(&self) -> Option<&str> {
        self.earlier.as_ref().map(|one| one.host.as_str()).filter(|host| *host != self.record.host)
    }

    pub fn write(&self) -> Result<()> {
        for file in &self.files {
            let written = file.write(self.machine.user);
            written.with_context(|| format!("write {}", file.path.display()))?;
        }
        self.record.write(self.machine)
    }

    /// From now on, `--restore` fails on this machine as long as it has data.
    pub fn finish(&mut self) -> Result<()> {
        match self.record.unfinished_restore.take() {
            Some(_) => self.record.write(self.machine),
            None => Ok(()),
        }
    }

    fn check_restore(&self) -> Result<()> {
        let wanted = self.record.unfinished_restore.as_ref();
        if self.machine.has_data && wanted.is_some() {
            let begun = self.earlier.as_ref().and_then(|record| record.unfinished_restore.as_ref());
            ensure!(
                begun == wanted,
                "--restore needs an empty data directory, and this machine has data. If that data \
                 is damaged or old, run `sudo keystead recover`, which also takes --from"
            );
        }
        Ok(())
    }

    fn check_history(&mut self, options: &Options) -> Result<()> {
        let Some(earlier) = &self.earlier else { return Ok(()) };
        let changes = self.record.history.changes_from(&earlier.history);
        ensure!(
            changes.reverted.is_empty() || options.accepts_older_kit,
            "this folder comes from an older kit, and would undo the change of: {}. Write it again \
             from the newest kit. If that kit is lost, see \
             docs/start/recovery-kit.md#if-the-newest-kit-is-lost",
            changes.reverted.join(", ")
        );
        if !changes.all.is_empty() {
            self.notes.push(format!("This folder changes: {}.", changes.all.join(", ")));
        }
        Ok(())
    }

    fn note_differences(&mut self, folder: &MachineFolder) -> Result<()> {
        if digest(folder.config.as_bytes()) != self.record.config_digest {
            self.notes.push(format!(
                "warning: the folder's {CONFIG_FILE} was edited after `keystead cluster prepare`. \
                 If you did not edit it, check it now. The kit does not contain the edits."
            ));
        }
        if let Role::Member(member) = &folder.secrets.role
            && let Some(present) = read(&self.machine.config_dir.join("join.secret"))?
            && present.trim_ascii() != member.join_secret.0.as_bytes().trim_ascii()
        {
            self.notes.push(
                "warning: the kit's join secret differs from this machine's, so a new machine \
                 could not join. Write a new kit with --join-secret FILE."
                    .into(),
            );
        }
        Ok(())
    }

    fn add(&mut self, path: PathBuf, contents: &[u8], readers: Readers) {
        self.files.push(NewFile { path, contents: contents.to_vec().into(), readers });
    }

    fn add_secret(&mut self, name: &str, contents: &[u8]) -> Result<()> {
        let path = self.machine.config_dir.join(name);
        ensure!(
            read(&path)?.is_none_or(|present| *present == contents),
            "{} differs from the one in this folder, and is never overwritten. If this machine's \
             cluster uses it, only start the service. Otherwise move seal.key and join.secret to a \
             safe place, and repeat this command",
            path.display()
        );
        self.add(path, contents, Readers::ServiceUser);
        Ok(())
    }

    /// Saves the file as `NAME.before-…`, unless it is missing or has the new text already.
    fn keep_copy(&mut self, path: &Path, new_text: &str) -> Result<()> {
        if let Some(present) = read(path)?
            && *present != new_text.as_bytes()
        {
            let name = path.file_name().unwrap_or_default().display();
            let copy = path.with_file_name(format!("{name}.before-{}", &digest(&present)[..8]));
            self.notes.push(format!("The earlier {name} is now {}.", copy.display()));
            self.add(copy, &present, Readers::ServiceUser);
        }
        Ok(())
    }

    /// Keeps a copy of a certificate and its key, unless they come from an earlier folder.
    fn replace_certificate(&mut self, folder: &MachineFolder) -> Result<()> {
        let directory = &self.machine.config_dir;
        let present = read(&directory.join(CERTIFICATE_FILE))?.map(|contents| digest(&contents));
        let is_from_folder = (self.earlier.as_ref())
            .is_some_and(|earlier| present.as_ref() == Some(&earlier.certificate_digest));
        for (name, text, readers) in [
            ("tls.key", &folder.secrets.tls_key.0, Readers::ServiceUser),
            (CERTIFICATE_FILE, &folder.certificate, Readers::Everybody),
        ] {
            let path = directory.join(name);
            if !is_from_folder {
                self.keep_copy(&path, text)?;
            }
            self.add(path, text.as_bytes(), readers);
        }
        Ok(())
    }

    /// Adopted settings are no edits, and go into the new file. A new name also goes into an edited one.
    fn update_config(&mut self, text: &str) -> Result<()> {
        let path = self.machine.config_dir.join(CONFIG_FILE);
        let contents = read(&path)?.unwrap_or_default();
        let present = String::from_utf8_lossy(&contents);
        let original = shared::without_adopted(&present);
        let is_unedited = self.earlier.as_ref().is_some_and(|earlier| {
            original == text || digest(original.as_bytes()) == earlier.config_digest
        });
        let mut new = None;
        if is_unedited && original != present {
            new = shared::keep_adopted(&present, text);
        }
        if new.is_none() {
            self.update(CONFIG_FILE, text, |record| &record.config_digest)?;
        }
        if let Some(earlier) = self.renamed_from().map(str::to_owned) {
            let mut note = format!("This machine was {earlier}, and is now {}.", self.record.host);
            if new.is_none() && !self.files.iter().any(|file| file.path == path) {
                let renamed = shared::copy_identity(text, &present);
                new = Some(renamed.with_context(|| format!("rename in {}", path.display()))?);
                note.push_str(" Your edited file has the new name, address and seeds already.");
            }
            self.notes.push(note);
            self.needs_restart = true;
        }
        if let Some(new) = new {
            self.needs_restart |= new != present;
            self.keep_copy(&path, &new)?;
            self.add(path, new.as_bytes(), Readers::Everybody);
        }
        Ok(())
    }

    /// Replaces a file unless the user has edited it, on the machine or in an earlier folder.
    fn update(&mut self, name: &str, text: &str, recorded: fn(&Record) -> &String) -> Result<()> {
        let path = self.machine.config_dir.join(name);
        let new = digest(text.as_bytes());
        let present = read(&path)?.map(|contents| digest(&contents));
        let installed = self.earlier.as_ref().map(|record| recorded(record).clone());
        let generated = recorded(&self.record);
        let is_changed = installed.as_ref() != Some(generated);
        let is_edited = match (&present, &installed) {
            (Some(present), Some(installed)) => present != installed && *present != new,
            _ => false,
        };
        if !is_edited {
            self.needs_restart |= is_changed || present.as_ref() != Some(&new);
            if self.earlier.is_none() || name == CONFIG_FILE {
                self.keep_copy(&path, text)?;
            }
            self.add(path, text.as_bytes(), Readers::Everybody);
            return Ok(());
        }
        if is_changed || new != *generated {
            let beside = path.with_file_name(format!("{name}.new"));
            self.notes.push(format!(
                "You have edited {}, so it stays. Copy the changes from {} into it, and restart \
                 the service.",
                path.display(),
                beside.display()
            ));
            self.add(beside, text.as_bytes(), Readers::Everybody);
        }
        Ok(())
    }

    /// Keeps the user's lines. A renewal also keeps an access key that the user has put there.
    fn update_variables(&mut self, folder: &MachineFolder) -> Result<()> {
        let record = &self.record;
        let path = &self.machine.variables_file;
        let mut replaced = record.variable_names.clone();
        if let Some(earlier) = &self.earlier {
            if earlier.variables_digest == record.variables_digest && path.exists() {
                return Ok(());
            }
            replaced.extend_from_slice(&earlier.variable_names);
        }
        if replaced.is_empty() {
            return Ok(());
        }
        let mut text = Zeroizing::new(String::new());
        let mut loses_line = false;
        for line in String::from_utf8_lossy(&read(path)?.unwrap_or_default()).lines() {
            match parse_line(line) {
                Some((name, _)) if replaced.contains(&name) => {
                    loses_line = true;
                    self.notes.push(format!("The folder replaces {name} in {}.", path.display()));
                }
                _ => text.extend([line, "\n"]),
            }
        }
        for (name, value) in &folder.secrets.variables {
            text.push_str(&format_line(name, &value.0));
        }
        if loses_line && self.earlier.is_none() {
            self.keep_copy(path, &text)?;
        }
        self.needs_restart = true;
        self.add(path.clone(), text.as_bytes(), Readers::ServiceGroup);
        Ok(())
    }
}

/// Returns the seal file of the kit whose folder was installed last.
pub fn installed_seal(config_dir: &Path) -> Option<KitSeal> {
    Some(Record::read(config_dir).ok()??.seal)
}

impl Record {
    fn read(config_dir: &Path) -> Result<Option<Self>> {
        let file = config_dir.join(RECORD_FILE);
        let record = read(&file)?.map(|json| serde_json::from_slice(&json)).transpose();
        record.with_context(|| format!("read {}", file.display()))
    }

    fn write(&self, machine: &Machine) -> Result<()> {
        let path = machine.config_dir.join(RECORD_FILE);
        let contents = serde_json::to_vec_pretty(self)?.into();
        let file = NewFile { path, contents, readers: Readers::ServiceGroup };
        file.write(machine.user).with_context(|| format!("write {}", file.path.display()))
    }

    fn of(folder: &MachineFolder, options: &Options) -> Result<Self> {
        let secrets = &folder.secrets;
        Ok(Self {
            kit_id: secrets.kit_id.clone(),
            host: secrets.host.clone(),
            machines: secrets.machines.clone(),
            prepared_ms: secrets.prepared_ms,
            history: secrets.history.clone(),
            seal: secrets.seal.clone(),
            unfinished_restore: options.restore.clone(),
            config_digest: secrets.config_digest.clone(),
            certificate_digest: digest(folder.certificate.as_bytes()),
            operator_ca_digest: digest(secrets.operator_ca.as_bytes()),
            s3_ca_digest: digest(secrets.s3_ca.as_deref().unwrap_or_default().as_bytes()),
            variables_digest: digest(&Zeroizing::new(serde_json::to_vec(&secrets.variables)?)),
            variable_names: secrets.variables.keys().cloned().collect(),
        })
    }

    /// Whether the kit has dropped the machine's earlier name, and no other machine had the new one.
    fn renames(&self, earlier: &Self) -> bool {
        self.machines.contains(&self.host)
            && !self.machines.contains(&earlier.host)
            && !earlier.machines.contains(&self.host)
    }

    /// Returns the earlier record if it is of the same node. Fails if this folder must not follow it.
    fn check_against(&self, earlier: Option<Self>, has_data: bool) -> Result<Option<Self>> {
        match earlier.filter(|earlier| earlier.kit_id == self.kit_id) {
            Some(earlier) if earlier.host == self.host || (has_data && self.renames(&earlier)) => {
                ensure!(
                    earlier.prepared_ms <= self.prepared_ms,
                    "this folder is from {}, and the machine has a newer one from {}",
                    UnixMillis(self.prepared_ms),
                    UnixMillis(earlier.prepared_ms)
                );
                Ok(Some(earlier))
            }
            Some(earlier) if has_data => {
                bail!(
                    "this machine is {}, and the folder is for {}. To rename it, write the folders with \
                     `keystead cluster prepare NEW-DIR --kit FILE --machines`, and list an unused \
                     name in place of the old one",
                    earlier.host,
                    self.host
                )
            }
            None if has_data => bail!(
                "this machine has the data of a cluster to which this folder does not belong. To \
                 write folders for an existing cluster, run `keystead cluster prepare` with --kit"
            ),
            _ => Ok(None),
        }
    }
}

impl NewFile {
    fn write(&self, user: ServiceUser) -> Result<()> {
        let (owner, mode) = match self.readers {
            Readers::Everybody => (None, 0o644),
            Readers::ServiceGroup => (None, 0o640),
            Readers::ServiceUser => (Some(user.uid), 0o400),
        };
        let draft = Draft::unique(&self.path)?;
        draft.set_access((owner, Some(user.gid)), Permissions::from_mode(mode))?;
        Ok(draft.finish(&self.contents)?)
    }
}

/// Refuses links: the service's user can create one here, and root must not copy its target.
pub fn read(path: &Path) -> Result<Option<Zeroizing<Vec<u8>>>> {
    let name = path.display();
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut file = match rustix::fs::open(path, flags, Mode::empty()) {
        Err(Errno::NOENT) => return Ok(None),
        Err(Errno::LOOP) => bail!("{name} is a symbolic link; move it away first"),
        opened => File::from(opened.with_context(|| format!("read {name}"))?),
    };
    ensure!(file.metadata()?.is_file(), "{name} is not a regular file; move it away first");
    let mut contents = Zeroizing::new(Vec::new());
    file.read_to_end(&mut contents).with_context(|| format!("read {name}"))?;
    Ok(Some(contents))
}
