//! Stores the record of the cluster's machines and their settings.

use std::sync::Arc;

use prost::Message;

use super::Transition;
use crate::proto::SetupRecord;
use crate::rows;

impl Transition<'_> {
    pub(crate) fn put_setup(&mut self, record: SetupRecord) {
        let old = self.view.setup.as_deref().map(Message::encode_to_vec);
        self.put_row(vec![rows::SETUP], old, record.encode_to_vec());
        self.view.setup = Some(Arc::new(record));
    }
}
