//! Changes the replicated part of the audit trail.

use std::sync::Arc;

use prost::Message;

use super::Transition;
use crate::audit::WaitingChange;
use crate::digest::RowHash;
use crate::proto::{
    AnchorRecord, AuditRecord, ChangeRecord, DeliveryRecord, TrailRecord, UsageRecord,
};
use crate::rows::{self, UsageRow};

impl Transition<'_> {
    /// Returns a copy of the record, for `put_audit`.
    pub(crate) fn audit_record(&self) -> AuditRecord {
        self.view.audit.record.as_deref().cloned().unwrap_or_default()
    }

    pub(crate) fn put_audit(&mut self, record: AuditRecord) {
        let old = self.view.audit.record.as_ref().map(|old| old.encode_to_vec());
        self.put_row(rows::audit(), old, record.encode_to_vec());
        self.view.audit.record = Some(Arc::new(record));
    }

    pub(crate) fn put_change_record(&mut self, change: ChangeRecord) {
        let encoded = change.encode_to_vec();
        let (number, bytes) = (change.number, encoded.len());
        let hash = self.replace_row(rows::change_record(number), RowHash::default(), encoded);
        self.view.audit.change_bytes += bytes;
        let waiting = WaitingChange { record: change, bytes, hash };
        self.view.audit.changes.insert(number, Arc::new(waiting));
    }

    pub(crate) fn remove_change_record(&mut self, number: u64) {
        let Some(old) = self.view.audit.changes.remove(&number) else { return };
        self.view.audit.change_bytes -= old.bytes;
        self.view.digest.subtract(old.hash);
        self.delete_row(rows::change_record(number), None);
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

    pub(crate) fn put_trail(&mut self, trail: TrailRecord) {
        let old = self.view.audit.trail(&trail.origin).map(Message::encode_to_vec);
        self.put_row(rows::trail(&trail.origin), old, trail.encode_to_vec());
        self.view.audit.trails.insert_mut(trail.origin.clone(), Arc::new(trail));
    }

    pub(crate) fn put_delivery(&mut self, delivery: DeliveryRecord) {
        let old = self.view.audit.delivery(&delivery.origin).map(Message::encode_to_vec);
        self.put_row(rows::delivery(&delivery.origin), old, delivery.encode_to_vec());
        self.view.audit.deliveries.insert_mut(delivery.origin.clone(), Arc::new(delivery));
    }

    pub(crate) fn remove_trail(&mut self, origin: &str) {
        let old = self.view.audit.trail(origin).map(Message::encode_to_vec);
        self.delete_row(rows::trail(origin), old);
        self.view.audit.trails.remove_mut(origin);
        if let Some(old) = self.view.audit.delivery(origin).map(Message::encode_to_vec) {
            self.delete_row(rows::delivery(origin), Some(old));
            self.view.audit.deliveries.remove_mut(origin);
        }
    }

    pub(crate) fn put_usage(&mut self, row: UsageRow, record: &UsageRecord) {
        let (usage, encoded) = (&mut self.view.audit.usage, record.encode_to_vec());
        let old = usage.rows.get(&row).map(|old| old.to_vec());
        if old.is_none() {
            usage.rows_by_period.insert_mut(row.period, usage.rows_in(row.period) + 1);
        }
        usage.rows.insert_mut(row, encoded[..].into());
        self.put_row(rows::usage(&row), old, encoded);
    }

    pub(crate) fn remove_usage(&mut self, row: UsageRow) {
        let usage = &mut self.view.audit.usage;
        let Some(old) = usage.rows.get(&row).map(|old| old.to_vec()) else { return };
        usage.rows.remove_mut(&row);
        match usage.rows_in(row.period) - 1 {
            0 => _ = usage.rows_by_period.remove_mut(&row.period),
            left => usage.rows_by_period.insert_mut(row.period, left),
        }
        self.delete_row(rows::usage(&row), Some(old));
    }
}
