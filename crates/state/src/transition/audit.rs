//! Changes the replicated part of the audit trail.

use std::sync::Arc;

use prost::Message;

use super::Transition;
use crate::proto::{AnchorRecord, AuditRecord, ChangeRecord};
use crate::rows;

impl Transition<'_> {
    pub(crate) fn put_audit(&mut self, record: AuditRecord) {
        let old = self.view.audit.record.as_ref().map(|old| old.encode_to_vec());
        self.put_row(rows::audit(), old, record.encode_to_vec());
        self.view.audit.record = Some(Arc::new(record));
    }

    pub(crate) fn put_change_record(&mut self, change: ChangeRecord) {
        let encoded = change.encode_to_vec();
        self.view.audit.change_bytes += encoded.len();
        self.put_row(rows::change_record(change.number), None, encoded);
        self.view.audit.changes.insert_mut(change.number, Arc::new(change));
    }

    pub(crate) fn remove_change_record(&mut self, number: u64) {
        let Some(old) = self.view.audit.changes.get(&number) else { return };
        let encoded = old.encode_to_vec();
        self.view.audit.change_bytes -= encoded.len();
        self.delete_row(rows::change_record(number), Some(encoded));
        self.view.audit.changes.remove_mut(&number);
    }

    pub(crate) fn put_anchor(&mut self, anchor: AnchorRecord) {
        let old = self.view.audit.anchors.get(&anchor.origin).map(|old| old.encode_to_vec());
        self.put_row(rows::anchor(&anchor.origin), old, anchor.encode_to_vec());
        self.view.audit.anchors.insert_mut(anchor.origin.clone(), Arc::new(anchor));
    }

    pub(crate) fn remove_anchor(&mut self, origin: &str) {
        let old = self.view.audit.anchors.get(origin).map(|old| old.encode_to_vec());
        self.delete_row(rows::anchor(origin), old);
        self.view.audit.anchors.remove_mut(origin);
    }
}
