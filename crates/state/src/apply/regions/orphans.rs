//! Replicas that lost their primary, because its Region was rolled back to before the key existed.
//! All replicas have the same list of Regions, so they pick the same new primary without a vote.

use keystead_types::{KeyId, Region};

use crate::model::{Key, Revision};
use crate::proto;
use crate::records::read_revision;
use crate::transition::{self, Transition};

/// Handles the report that the primary's Region has no such key. The key in the alphabetically
/// first remaining Region becomes the primary. If that key is missing too, the step repeats.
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
        // The report is about an older revision.
        return;
    }
    if replica.revision == Revision::default() {
        // This replica never received the shared properties, and never will.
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
        // Reset the known revisions: the replicas will report theirs.
        let holds = Some(Revision::default());
        related.replicas.iter_mut().for_each(|replica| replica.known_revision = holds);
        let spreads = new.is_propagating();
        next.bump_revision(&mut new, spreads);
        new.update_deletion_state(next.view.clock);
        next.put_key(new);
    } else {
        let nomination = transition::change_message(related);
        next.put_key(new);
        next.enqueue(&heir, id, nomination);
    }
}
