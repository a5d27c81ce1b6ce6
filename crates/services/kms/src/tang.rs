//! The rules for keys that the Tang gateway serves. Its clients are anonymous, so a node checks
//! the mark, the address and the machine in the View of the request.

use std::sync::Arc;

use keystead_policy::{Action, action};
use keystead_state_machine::{Key, View};
use keystead_types::tang::{self, ADDRESSES_TAG, MACHINE_TAG, MachineName};

/// Marking a key lets anonymous callers use it, which otherwise only its policy can allow.
pub const ACTION_FOR_MARKS: Action = action!("kms:PutKeyPolicy");

/// Returns the further action that a caller needs to set or remove these tags, if any.
pub(crate) fn action_for_tags<'a>(mut names: impl Iterator<Item = &'a str>) -> Option<Action> {
    names.any(tang::is_guarded_tag).then_some(ACTION_FOR_MARKS)
}

/// Returns the name of the machine for which a key is marked.
pub fn machine_of(key: &Key) -> Option<&str> {
    tag(key, MACHINE_TAG)
}

/// Returns the limit of a machine's addresses, given its current key.
pub fn addresses_of(key: &Key) -> Option<&str> {
    tag(key, ADDRESSES_TAG)
}

/// Returns the current exchange key of the machine for which `key` is marked. Its state and its
/// addresses govern all exchange keys of the machine.
pub fn current_key<'a>(view: &'a View, key: &Key) -> Option<&'a Arc<Key>> {
    let machine = machine_of(key)?;
    let alias = machine.parse::<MachineName>().ok()?.exchange_alias().parse().ok()?;
    let current = view.key(&view.alias(key.account, &alias)?.target)?;
    (machine_of(current) == Some(machine)).then_some(current)
}

fn tag<'a>(key: &'a Key, name: &str) -> Option<&'a str> {
    key.tags.iter().find_map(|(found, value)| (found == name).then_some(value))
}
