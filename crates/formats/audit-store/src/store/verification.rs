//! Verifies and proves the records of a store.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use super::Store;
use crate::drop_note::DropNote;
use crate::evidence::{self, EVIDENCE_DIR};
use crate::files::invalid;
use crate::log::{Log, LogName};
use crate::note::{Checkpoint, Verifier};
use crate::proof::{self, Proof};
use crate::segment::Trust;
use crate::verify::{Finding, FindingKind, Progress, Report, Verification};

impl Store {
    /// Checks the files against the checkpoints in them and against `anchors`, from `progress` on,
    /// until `deadline`. A store that is being written signs its records first.
    pub fn verify(
        &self,
        (verifier, anchors): (&Verifier, &[Checkpoint]),
        progress: Progress,
        deadline: Instant,
    ) -> io::Result<Report> {
        let (_alone, signer) = (self.maintenance.lock(), self.signer());
        self.hurry_if_packing_waits();
        let (mut anchors, mut logs) = (anchors.to_vec(), Vec::new());
        for log in &self.logs {
            let boundary =
                signer.as_deref().map(|key| log.checkpoint(Some(key), false)).transpose()?;
            anchors.extend(boundary.as_ref().and_then(|boundary| boundary.checkpoint.clone()));
            logs.push((log.name, &*log.dir, boundary));
        }
        // A node signs its note again with each new key.
        let (verifier, max_key_age) =
            signer.as_deref().map_or((verifier, usize::MAX), |key| (key.verifier(), 0));
        let note = (&DropNote::read(&self.dir), max_key_age);
        let mut report =
            Verification::new(verifier, anchors, note, progress).run(&logs, deadline)?;
        if report.next.is_none() {
            if report.findings.is_empty() {
                report.findings.extend(self.logs.iter().flat_map(damaged_segments));
            }
            report.findings.extend(self.lasting_findings()?);
            report.inherited = self.inherited().into_keys().collect();
        }
        Ok(report)
    }

    /// Verifies an inherited trail. The copy need not reach the anchors: its coverage shows that.
    pub fn verify_inherited(
        &self,
        name: &str,
        (verifier, anchors): (&Verifier, &[Checkpoint]),
        (progress, deadline): (Progress, Instant),
    ) -> io::Result<Report> {
        let _alone = self.maintenance.lock();
        self.hurry_if_packing_waits();
        let store = self.inherited().remove(name).ok_or_else(|| invalid("the trail is gone"))?;
        let (trees, mut anchors) = (store.holdings().trees, anchors.to_vec());
        anchors
            .retain(|one| trees.get(&one.origin).is_some_and(|tree| one.size <= tree.runs.end()));
        store.verify((verifier, &anchors), progress, deadline)
    }

    /// Returns what the node has found earlier, and what its segments no longer show.
    fn lasting_findings(&self) -> io::Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for (origin, loss) in &self.drop_note.lock().losses {
            let (numbers, detail) =
                (&loss.records.numbers, "they were gone or damaged when retention reached them");
            let (first, count) = (numbers.start, numbers.end.saturating_sub(numbers.start));
            let general = damage(LogName::of_origin(origin), None, detail.to_owned());
            findings.push(Finding { kind: FindingKind::Missing, first, count, ..general });
        }
        for name in evidence::names(&self.dir)? {
            let log = LogName::of_origin(name.split('-').next().unwrap_or_default());
            findings.push(damage(
                log,
                None,
                format!("the node has set aside {EVIDENCE_DIR}/{name}"),
            ));
        }
        Ok(findings)
    }

    /// Returns whether the node has come across files that are not as it wrote them.
    pub fn has_damage(&self) -> bool {
        self.logs.iter().flat_map(Log::segments).any(|segment| segment.is_damaged())
            || self.lasting_findings().is_ok_and(|findings| !findings.is_empty())
            || self.inherited().values().any(|store| store.has_damage())
    }

    /// Proves that the record with this event id is in one of the logs, if it is. An adopted record is
    /// the last choice.
    pub fn prove(&self, event_id: &str) -> io::Result<Option<Proof>> {
        let (_alone, inherited) = (self.maintenance.lock(), self.inherited());
        self.hurry_if_packing_waits();
        if self.signer().is_some() {
            self.checkpoint(false)?;
        }
        let stores = std::iter::once(self).chain(inherited.values().map(Arc::as_ref));
        let logs = stores.flat_map(|store| store.logs.iter().rev());
        let proofs = logs.filter_map(|log| proof::prove(log, event_id).transpose());
        proofs
            .min_by_key(|proof| {
                proof.as_ref().map_or(1, |one| if one.is_adopted() { 2 } else { 0 })
            })
            .transpose()
    }
}

/// The node acts on what it read at its start, even if the files were put right since.
fn damaged_segments(log: &Log) -> impl Iterator<Item = Finding> {
    log.segments().into_iter().filter_map(|segment| {
        let Trust::Damaged(cause) = segment.contents().trust.clone() else { return None };
        Some(damage(
            log.name,
            Some(segment.files.sequence),
            format!("the node has found that {cause}"),
        ))
    })
}

fn damage(log: LogName, segment: Option<u64>, detail: String) -> Finding {
    Finding { kind: FindingKind::Damaged, log, first: 0, count: 0, segment, event_id: None, detail }
}
