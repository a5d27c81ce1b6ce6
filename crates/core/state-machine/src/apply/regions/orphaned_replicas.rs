//! Picks a new primary for a multi-Region key after the primary's Region was rolled back to a state
//! without the key. All replicas list the same Regions, so they pick the same one without a vote.

use keystead_types::{KeyId, Region};

use crate::model::{Key, Revision};
use crate::proto;
use crate::records::read_revision;
use crate::transition::{self, Transition};

/// Handles the report from `from`, the primary's Region, that it lacks the key. The replica in the
/// alphabetically first Region becomes the primary. If that Region also lacks the key, it sends the
/// same report, and the next Region is picked.
pub(super) fn handle_primary_missing(
    next: &mut Transition<'_>,
    from: &Region,
    id: KeyId,
    end: &proto::PrimaryEnd,
) {
    let Some(own) = next.view.region().cloned() else { return };
    let Some(key) = next.key(&id) else { return };
    let Some(replica) = key.as_replica().filter(|replica| replica.primary == *from) else { return };
    if end.revision.map(read_revision) != Some(replica.revision) {
        // The report answers a message about another revision than this replica now has.
        return;
    }
    if replica.revision == Revision::default() {
        // The primary offered this replica but never sent the key's data, and now it never will.
        return next.remove_key(&key);
    }
    let reached = |region: &&Region| next.view.region_peer(region).is_some();
    let others = replica.replicas.iter().map(|replica| &replica.region).filter(reached);
    let heir = others.chain([&own]).min().cloned().unwrap_or_else(|| own.clone());

    let mut new = Key::clone(&key);
    let tag = next.command_tag;
    let Some(related) = new.multi_region.as_deref_mut() else { return };
    related.revision = related.revision.after_epochs(1, tag);
    related.primary = heir.clone();
    related.replicas.retain(|replica| replica.region != *from && replica.region != heir);
    if heir == own {
        related.offer_revision = None;
        // The new primary does not know which revision each replica has until they report it.
        let holds = Some(Revision::default());
        related.replicas.iter_mut().for_each(|replica| replica.known_revision = holds);
        let spreads = new.has_propagating_material();
        next.bump_revision(&mut new, spreads);
        new.update_deletion_state(next.view.clock);
        next.put_key(new);
    } else {
        let nomination = transition::change_message(related);
        next.put_key(new);
        next.enqueue(&heir, id, nomination);
    }
}
