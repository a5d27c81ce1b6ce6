//! Changes the rows of the lineage.

use std::sync::Arc;

use prost::Message;

use super::Transition;
use crate::proto::{LineageRecord, Tenure};
use crate::rows;

impl Transition<'_> {
    pub(crate) fn lineage_record(&self) -> LineageRecord {
        self.view.lineage.record.as_deref().cloned().unwrap_or_default()
    }

    pub(crate) fn put_lineage(&mut self, record: LineageRecord) {
        let old = self.view.lineage.record.as_ref().map(|old| old.encode_to_vec());
        self.put_row(vec![rows::LINEAGE], old, record.encode_to_vec());
        self.view.lineage.record = Some(Arc::new(record));
    }

    pub(crate) fn put_last_tenure(&mut self, tenure: Tenure) {
        self.view.lineage.last_tenure = Some(tenure);
        let old = self.view.last_tenure_hash;
        self.view.last_tenure_hash =
            self.replace_row(vec![rows::LAST_TENURE], old, tenure.encode_to_vec());
    }
}
