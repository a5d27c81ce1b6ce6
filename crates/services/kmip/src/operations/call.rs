//! What the operations share: one item of a batch, and the steps that read or change one object.

use std::sync::Arc;

use keystead_kmip_wire::codes::{Operation, Reason};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::Item;
use keystead_state_machine::may_share_name;
use keystead_state_machine::proto::{ChangeStoredKeys, StoredKeyRecord};
use keystead_stored_keys::{Scope, Step, action};

use crate::bookmarks::Bookmarks;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::object::{self, Object};

/// The fields of a Response Payload.
pub(crate) type Response = Result<Vec<Item>, Fault>;

pub(crate) struct Call<'a> {
    pub scope: &'a Scope<'a>,
    pub bookmarks: &'a Bookmarks,
    /// The minor number of the request's version.
    pub minor: i32,
    /// Seconds since 1970.
    pub now: i64,
    /// The ID Placeholder, which passes from one item of a batch to the next.
    pub placeholder: Option<String>,
}

impl Call<'_> {
    /// Takes the Unique Identifier of a payload, or else the ID Placeholder.
    pub fn take_id(&self, payload: &mut Fields) -> Result<String, Fault> {
        let id = payload.text(tags::UNIQUE_IDENTIFIER)?.or_else(|| self.placeholder.clone());
        id.ok_or_else(|| {
            let text =
                "Unique Identifier is missing, and no earlier item of the batch has left one.";
            Fault::new(Reason::ItemNotFound, text)
        })
    }

    /// Returns the record of an object, which may be destroyed.
    pub async fn read(
        &self,
        operation: Operation,
        id: &str,
    ) -> Result<Arc<StoredKeyRecord>, Fault> {
        let step = Step { event_name: operation.name(), action: action::LIST, id };
        let key = self.scope.key;
        let record = self.scope.read(step, &|view| object::find(view, key, id).cloned()).await?;
        self.scope.wait_for_archive([&record]).await?;
        Ok(record)
    }

    /// Changes the attributes of an object. `change` may run more than once.
    pub async fn update<T: Send>(
        &self,
        operation: Operation,
        id: &str,
        change: &(dyn Fn(&mut Object) -> Result<T, Fault> + Sync),
    ) -> Result<T, Fault> {
        let step = Step { event_name: operation.name(), action: action::UPDATE, id };
        self.scope
            .change(step, &|view| {
                let record = object::find_live(view, self.scope.key, id)?;
                let mut object = Object::of(record)?;
                // A change of a date must not take back the state that it has led to.
                object.note_change(self.now);
                let result = change(&mut object)?;
                object.note_change(self.now);
                let update = object.to_update(record);
                let free_names = names_to_reserve(&update.names, &record.names);
                Ok((
                    ChangeStoredKeys { updated: vec![update], free_names, ..Default::default() },
                    result,
                ))
            })
            .await
    }
}

/// Returns the new names, which no other object may have.
pub(crate) fn names_to_reserve(names: &[String], old: &[String]) -> Vec<String> {
    names.iter().filter(|name| !may_share_name(name) && !old.contains(name)).cloned().collect()
}

pub(super) fn id_item(id: &str) -> Item {
    Item::text(tags::UNIQUE_IDENTIFIER, id)
}
