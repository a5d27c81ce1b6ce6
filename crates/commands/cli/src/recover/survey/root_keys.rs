//! Opens the root keys of many sources, and asks the operator for each secret only once.

use std::io::{IsTerminal, stdin};
use std::slice;
use std::sync::Arc;

use anyhow::Result;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{self, Seal, SealKind, WrappedRootKey};
use keystead_install::SecretArguments;
use keystead_install::packaged_service::is_run_by_install;
use keystead_lifecycle::seals::{AutomaticSeals, SecretCollector};
use keystead_recovery::RootKeys;
use keystead_terminal::output::escape_controls;
use keystead_terminal::prompt::{ask_optional_secret, eprint_line};
use keystead_types::ClusterId;
use zeroize::Zeroizing;

pub struct KnownRootKeys<'a> {
    automatic: &'a AutomaticSeals,
    /// The passphrases and shares from files, or those typed so far.
    secrets: Vec<Zeroizing<String>>,
    has_files: bool,
    /// An operator who gives files for a backup wants to know whether they open it.
    tries_automatic: bool,
    opened: Vec<OpenedRootKey>,
    /// The root keys that nothing opens, with the reason.
    failures: Vec<(Vec<WrappedRootKey>, String)>,
}

struct OpenedRootKey {
    cluster: ClusterId,
    roots: Vec<WrappedRootKey>,
    seal: Arc<Seal>,
    keyring: Arc<Keyring>,
}

/// One search for a seal of a root key.
struct Attempt<'a> {
    roots: &'a [WrappedRootKey],
    cluster: ClusterId,
    collector: SecretCollector,
    errors: Vec<String>,
}

impl<'a> KnownRootKeys<'a> {
    pub fn new(automatic: &'a AutomaticSeals, arguments: &SecretArguments) -> Result<Self> {
        let secrets: Vec<_> = arguments.read_files().collect::<Result<_>>()?;
        let has_files = !secrets.is_empty();
        Ok(Self {
            automatic,
            secrets,
            has_files,
            tries_automatic: !has_files,
            opened: Vec::new(),
            failures: Vec::new(),
        })
    }

    pub fn keyrings(&self) -> Vec<Arc<Keyring>> {
        self.opened.iter().map(|one| Arc::clone(&one.keyring)).collect()
    }

    pub fn seals(&self) -> impl Iterator<Item = &Seal> {
        self.opened.iter().map(|one| &*one.seal)
    }

    /// Returns a seal of this very root key, which a data directory needs.
    pub fn seal(
        &mut self,
        roots: &[WrappedRootKey],
        cluster: ClusterId,
        is_needed: bool,
    ) -> Result<&[Seal], String> {
        // The operator's files may be meant for a later root key in the archive.
        self.tries_automatic = true;
        let position = self.find(roots, cluster, is_needed)?;
        Ok(slice::from_ref(&*self.opened[position].seal))
    }

    /// Returns the position in `opened` of this root key.
    fn find(
        &mut self,
        roots: &[WrappedRootKey],
        cluster: ClusterId,
        may_ask: bool,
    ) -> Result<usize, String> {
        let is_same = |one: &OpenedRootKey| one.cluster == cluster && one.roots == roots;
        if let Some(position) = self.opened.iter().position(is_same) {
            return Ok(position);
        }
        let mut attempt =
            Attempt { roots, cluster, collector: SecretCollector::default(), errors: Vec::new() };
        let seal = match self.opened.iter().find(|one| attempt.opens(&one.seal)) {
            Some(known) => Arc::clone(&known.seal),
            None => Arc::new(self.find_new_seal(&mut attempt, may_ask)?),
        };
        let root = seal::unseal(slice::from_ref(&*seal), roots, cluster);
        let root = root.map_err(|error| error.to_string())?;
        let keyring = Arc::new(Keyring::new(&root).map_err(|error| error.to_string())?);
        self.opened.push(OpenedRootKey { cluster, seal, keyring, roots: roots.to_vec() });
        Ok(self.opened.len() - 1)
    }

    fn find_new_seal(&mut self, attempt: &mut Attempt<'_>, may_ask: bool) -> Result<Seal, String> {
        if let Some((_, reason)) = self.failures.iter().find(|(roots, _)| roots == attempt.roots) {
            return Err(reason.clone());
        }
        if let Some(seal) = self.secrets.iter().find_map(|secret| attempt.offer(secret)) {
            return Ok(seal);
        }
        if self.tries_automatic || !self.opened.is_empty() {
            let (seals, errors) = self.automatic.open_with_errors(attempt.roots);
            if let Some(seal) = seals.into_iter().find(|seal| attempt.opens(seal)) {
                return Ok(seal);
            }
            attempt.errors.extend(errors.iter().map(ToString::to_string));
        }
        if may_ask && !self.has_files && attempt.has_manual_seal() {
            let is_answered_by_install = is_run_by_install() && !stdin().is_terminal();
            if !is_answered_by_install {
                let reason = attempt.failure(false);
                eprint_line(&escape_controls(&format!("{reason}. An empty line skips it.")));
            }
            if let Some(seal) = self.ask(attempt)? {
                return Ok(seal);
            }
        }
        let reason = attempt.failure(self.has_files);
        if may_ask {
            self.failures.push((attempt.roots.to_vec(), reason.clone()));
        }
        Err(reason)
    }

    fn ask(&mut self, attempt: &mut Attempt<'_>) -> Result<Option<Seal>, String> {
        loop {
            let secret = ask_optional_secret("Passphrase or share: ");
            let secret = secret.map_err(|error| format!("{error:#}"))?;
            let Some(secret) = secret.filter(|secret| !secret.is_empty()) else { return Ok(None) };
            let known_errors = attempt.errors.len();
            let seal = attempt.offer(&secret);
            self.secrets.push(secret);
            if seal.is_some() {
                return Ok(seal);
            }
            if let Some(error) = attempt.errors.get(known_errors) {
                if !stdin().is_terminal() {
                    return Ok(None);
                }
                eprint_line(error);
            } else if let Some(progress) = attempt.collector.progress(attempt.roots) {
                eprint_line(&format!(
                    "{} of {} shares",
                    progress.shares_given, progress.shares_needed
                ));
            }
        }
    }
}

impl RootKeys for KnownRootKeys<'_> {
    fn open(
        &mut self,
        roots: &[WrappedRootKey],
        cluster: ClusterId,
        is_named: bool,
    ) -> Result<Arc<Keyring>, String> {
        let of_cluster = self.opened.iter().filter(|one| one.cluster == cluster);
        let newest =
            of_cluster.map(|one| Arc::clone(&one.keyring)).max_by_key(|it| it.root_epoch());
        let is_known_cluster = newest.is_some();
        // A root key includes the earlier ones.
        let later = newest.filter(|keyring| keyring.root_epoch() >= seal::newest_epoch(roots));
        let is_needed = is_named || self.opened.is_empty();
        // Two histories may each have rotated to a root key of the same epoch.
        let is_covered = later
            .as_ref()
            .is_some_and(|one| !is_named || one.root_epoch() > seal::newest_epoch(roots));
        let may_ask = !is_covered && (is_needed || (is_known_cluster && stdin().is_terminal()));
        match self.find(roots, cluster, may_ask) {
            Ok(position) => Ok(Arc::clone(&self.opened[position].keyring)),
            Err(reason) => later.ok_or(reason),
        }
    }
}

impl Attempt<'_> {
    fn opens(&self, seal: &Seal) -> bool {
        seal::unseal(slice::from_ref(seal), self.roots, self.cluster).is_ok()
    }

    fn has_manual_seal(&self) -> bool {
        let kinds = self.roots.iter().map(|root| SealKind::from_seal_id(&root.seal_id));
        kinds.flatten().any(SealKind::is_manual)
    }

    fn offer(&mut self, secret: &str) -> Option<Seal> {
        match self.collector.submit(secret, self.roots, self.cluster) {
            Ok((_, seal)) => seal,
            Err(error) => {
                self.errors.push(error.to_string());
                None
            }
        }
    }

    fn failure(&mut self, has_files: bool) -> String {
        let subject = match has_files {
            true => "these secrets do not open",
            false => "No seal of this configuration opens",
        };
        let ids = Vec::from_iter(self.roots.iter().map(|root| root.seal_id.as_str())).join(", ");
        let mut parts = vec![format!("{subject} the root key; its seals: {ids}")];
        parts.extend(self.errors.iter().cloned());
        if let Some(progress) = self.collector.progress(self.roots) {
            parts.push(format!("{} of {} shares", progress.shares_given, progress.shares_needed));
        }
        parts.dedup();
        parts.join("; ")
    }
}
