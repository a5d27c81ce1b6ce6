//! Gives a store the cluster's key, once it is clear what the store may sign.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::maintenance::STEP_TIME;
use super::{Incident, Store};
use crate::drop_note::NOTE_FILE;
use crate::import::Import;
use crate::log::{Log, LogName};
use crate::note::{Checkpoint, Signer, Verifier};

/// A checkpoint in the replicated state.
#[derive(Debug, Clone)]
pub struct Anchor {
    pub checkpoint: Checkpoint,
    pub note: String,
    /// When it was anchored, in seconds.
    pub time: u64,
    /// Whether it has this node's id. A recovered node has a new id, but keeps its trees.
    pub is_own: bool,
}

impl Store {
    /// Lets the store sign with this key from now on. `now` is in seconds.
    pub fn start_signing(
        &self,
        signer: Signer,
        mut anchors: Vec<Anchor>,
        now: u64,
    ) -> io::Result<()> {
        let (mut import, verifier) = (self.maintenance.lock(), signer.verifier());

        if self.signer().is_none() {
            anchors.retain(|anchor| anchor.is_own || self.has_tree(&anchor.checkpoint.origin));
            let is_first_key = anchors.is_empty() && !self.has_signed();
            self.decide_on_import(&mut import, &signer, is_first_key)?;
            // Only a node that has never signed can have dropped records without a key.
            if !is_first_key {
                self.check_drop_note(verifier, newest_key(verifier, &anchors));
            }
            for log in &self.logs {
                self.restart_unless_trusted(log, verifier, &anchors)?;
            }
        }
        let mut note = self.drop_note.lock();
        if !note.is_valid(verifier, 0) {
            note.write(Some(&signer))?;
        }
        // The cluster learns of this tree before its first record, so a restart must find it. If the
        // disk is full, the store still needs the key, to drop records.
        let requests = self.log(LogName::Requests);
        if requests.last_signed().is_none() {
            let _ = requests.write_entry(now, Some(&signer));
        }
        drop(note);
        let _in_order = self.signing.lock();
        // So the first answers already name damage. What fails here, maintenance tries again.
        let finished =
            self.logs.iter().try_for_each(|log| log.checkpoint(Some(&signer), false).map(drop));
        let _ = finished.and(self.inspect(Some(&signer), Instant::now() + STEP_TIME));
        *self.signer.lock() = Some(Arc::new(signer));
        Ok(())
    }

    /// Only a release without signatures writes records that need an import. None of them can run in
    /// a cluster that has a key.
    fn decide_on_import(
        &self,
        import: &mut Option<Import>,
        signer: &Signer,
        is_first_key: bool,
    ) -> io::Result<()> {
        if is_first_key {
            return import.as_mut().map_or(Ok(()), |import| import.sign(&self.dir, signer));
        }
        if let Some(refused) = import.take_if(|import| !import.is_signed(signer.verifier())) {
            self.report(Incident::ImportRefused(refused.rest(self.log(LogName::Earlier))));
            self.is_importing.store(false, Ordering::Release);
            refused.end(&self.dir);
        }
        Ok(())
    }

    /// Checks the note of an inherited trail. If its node crashed, adopts the last records, as that
    /// node would have. If this fails, `verify` names them.
    pub(super) fn take_over(&self, signer: &Signer) {
        if self.is_resumed.swap(true, Ordering::Relaxed) {
            return;
        }
        self.check_drop_note(signer.verifier(), usize::MAX);
        let is_signed = |note: &str| signer.verifier().open(note).is_some();
        for log in &self.logs {
            let Ok(adopted) = log.resume() else { continue };
            let is_trusted = log.last_signed().is_some()
                && matches!(log.start_tree_unless_trusted(is_signed, &[]), Ok(false));
            if log.checkpoint(is_trusted.then_some(signer), true).is_ok()
                && is_trusted
                && !adopted.is_empty()
            {
                self.report(Incident::Adopted(log.name, adopted));
            }
        }
    }

    fn check_drop_note(&self, verifier: &Verifier, max_key_age: usize) {
        let mut note = self.drop_note.lock();
        if !note.is_valid(verifier, max_key_age) {
            note.forget();
            let file = self.dir.join(NOTE_FILE).display().to_string();
            self.report(Incident::Damaged { file, cause: "it has no valid signature".to_owned() });
        }
    }

    fn restart_unless_trusted(
        &self,
        log: &Log,
        verifier: &Verifier,
        anchors: &[Anchor],
    ) -> io::Result<()> {
        let mut anchors = anchors.to_vec();
        anchors.retain(|anchor| log.name.has_origin(&anchor.checkpoint.origin));
        let newest = anchors
            .iter()
            .max_by_key(|anchor| anchor.time)
            .filter(|_| log.name != LogName::Earlier);
        let is_gone = newest.is_some_and(|anchor| !self.has_tree(&anchor.checkpoint.origin));
        let max_age = newest_key(verifier, &anchors);
        let is_signed = |note: &str| verifier.open(note).is_some_and(|(_, age)| age <= max_age);
        let checkpoints = Vec::from_iter(anchors.into_iter().map(|anchor| anchor.checkpoint));
        if log.start_tree_unless_trusted(is_signed, &checkpoints)? || is_gone {
            self.report(Incident::Restarted(log.name));
        }
        Ok(())
    }

    fn has_tree(&self, origin: &str) -> bool {
        self.logs.iter().flat_map(Log::segments).any(|segment| segment.origin == origin)
    }

    pub(super) fn has_signed(&self) -> bool {
        self.drop_note.lock().is_signed() || self.logs.iter().any(|log| log.last_signed().is_some())
    }

    /// Returns whether the files should reach an anchor. A tree that is gone as a whole is missed
    /// for as long as requests are kept.
    pub fn answers_for(&self, anchor: &Anchor) -> bool {
        let age = self.now.load(Ordering::Relaxed).saturating_sub(anchor.time);
        (anchor.is_own && age < self.retention.keep_requests_for)
            || self.has_tree(&anchor.checkpoint.origin)
    }

    pub(super) fn signer(&self) -> Option<Arc<Signer>> {
        self.signer.lock().clone()
    }

    pub fn verifier(&self) -> Option<Verifier> {
        self.signer().map(|signer| signer.verifier().clone())
    }

    /// Returns a signed note of one line, for a file that the caller keeps in the store's directory.
    pub fn sign_line(&self, line: &str) -> io::Result<String> {
        self.signer()
            .ok_or_else(|| io::Error::other("the node has no key yet"))?
            .sign(&format!("{line}\n"))
    }

    pub fn has_signed_line(&self, line: &str, note: &str) -> bool {
        let opened = self.verifier().and_then(|verifier| verifier.open(note));
        opened.is_some_and(|(text, _)| text.strip_suffix('\n') == Some(line))
    }

    /// Puts all records on disk and into the journals. Returns the latest signed checkpoint of each
    /// log, with its note. `closes` also ends the open segments, before the node stops.
    pub fn checkpoint(&self, closes: bool) -> io::Result<Vec<(Checkpoint, String)>> {
        let (_in_order, signer) = (self.signing.lock(), self.signer());
        let results =
            Vec::from_iter(self.logs.iter().map(|log| log.checkpoint(signer.as_deref(), closes)));
        results.into_iter().try_for_each(|result| result.map(drop))?;
        Ok(signer.iter().flat_map(|_| self.logs.iter().filter_map(Log::last_signed)).collect())
    }
}

/// Returns the age of the newest key among the anchors. A node never goes back to an older one.
fn newest_key(verifier: &Verifier, anchors: &[Anchor]) -> usize {
    anchors
        .iter()
        .filter_map(|anchor| Some(verifier.open(&anchor.note)?.1))
        .min()
        .unwrap_or(usize::MAX)
}
