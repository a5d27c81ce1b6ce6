//! Stores what limits operators.

use std::sync::Arc;

use prost::Message;

use super::Transition;
use crate::proto::OperatorsRecord;
use crate::rows;

impl Transition<'_> {
    pub(crate) fn put_operators(&mut self, record: OperatorsRecord) {
        let old = self.view.operators.record.encode_to_vec();
        let (old, new) = (Some(old).filter(|old| !old.is_empty()), record.encode_to_vec());
        self.view.operators.record = Arc::new(record);
        if !new.is_empty() {
            self.put_row(vec![rows::OPERATORS], old, new);
        } else if old.is_some() {
            self.delete_row(vec![rows::OPERATORS], old);
        }
    }
}
