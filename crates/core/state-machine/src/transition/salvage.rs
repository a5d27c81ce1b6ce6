//! Stores the advice to repeat the revocations of other histories.

use std::sync::Arc;

use prost::Message;

use super::Transition;
use crate::proto::RevocationAdviceRecord;
use crate::rows;

impl Transition<'_> {
    pub(crate) fn put_revocation_advice(&mut self, record: RevocationAdviceRecord) {
        let old = self.view.revocation_advice.as_deref().map(Message::encode_to_vec);
        self.put_row(vec![rows::REVOCATION_ADVICE], old, record.encode_to_vec());
        self.view.revocation_advice = Some(Arc::new(record));
    }
}
