//! Advances the replicated clock, records its leaps (`crate::model::ClockLeap`), and sets it back.

use keystead_types::UnixMillis;

use super::execution::{OpResult, done};
use super::{iam, last_use, rotation};
use crate::cluster_versions::CLOCK_LEAP_VERSION;
use crate::model::{ClockLeap, ClockLeaps, Cluster, DomainKey, Key};
use crate::proto::{self, Command, Reason};
use crate::transition::Transition;

/// Moves the clock to the time of a command.
pub(super) fn advance(next: &mut Transition<'_>, command: &Command) {
    // The leader chose this time before it had applied a reset.
    if command.set_back_ms != next.view.clock_set_back_ms() {
        return;
    }
    let before = next.view.clock;
    next.advance_clock(UnixMillis(command.time_ms));
    let now = next.view.clock;
    let Some(cluster) = next.view.cluster.as_deref() else { return };
    if cluster.version < CLOCK_LEAP_VERSION {
        return;
    }
    // Every command names the leap until the leader has applied one. Only the first moves the clock.
    let length_ms = command.leap_ms.min(now.0 - before.0);
    let leap = (length_ms >= ClockLeap::MIN_MS).then_some(ClockLeap { to: now, length_ms });
    if let Some(clock_leaps) = cluster.clock_leaps.updated(leap, now) {
        next.put_cluster(Cluster { clock_leaps, ..cluster.clone() });
    }
}

/// Forgets the leaps that the operator has seen. A later one stays.
pub(super) fn confirm(next: &mut Transition<'_>, op: &proto::ConfirmTime) -> OpResult {
    let cluster = next.view.cluster.as_deref().ok_or(Reason::NotInitialised)?;
    let later = cluster.clock_leaps.iter().filter(|leap| leap.to > UnixMillis(op.through_ms));
    let clock_leaps = ClockLeaps::from_iter(later);
    next.put_cluster(Cluster { clock_leaps, ..cluster.clone() });
    Ok(done())
}

/// Sets the clock back. Sessions end, because those of the wrong time would last for too long.
pub(super) fn reset(next: &mut Transition<'_>, op: &proto::ResetTime) -> OpResult {
    let cluster = next.view.cluster.as_deref().ok_or(Reason::NotInitialised)?.clone();
    let (before, now) = (next.view.clock, UnixMillis(op.to_ms));
    if now >= before {
        return Ok(done());
    }
    iam::sessions::revoke_all(next);
    let set_back_ms = cluster.set_back_ms.saturating_add(before.0 - now.0);
    next.view.clock = now;
    let clock_leaps = cluster.clock_leaps.before(now);
    next.put_cluster(Cluster { clock_leaps, set_back_ms, ..cluster });
    bring_rotations_forward(next);
    last_use::set_back(next);
    Ok(done())
}

/// A key that was rotated at the wrong time would not be rotated again until that time comes.
fn bring_rotations_forward(next: &mut Transition<'_>) {
    let now = next.view.clock;
    let early = next.view.domain_keys().filter(|key| key.created > now);
    for key in early.cloned().collect::<Vec<_>>() {
        next.put_domain_key(DomainKey { created: now, ..key });
    }
    let rescheduled = next.view.all_keys(None).filter_map(|key| {
        // A replica has the schedule of its primary.
        let old = key.rotation.as_deref().filter(|_| key.as_replica().is_none())?;
        let new = rotation::schedule_from_now(next, old.period_days);
        (new.next_at < old.next_at)
            .then(|| Key { rotation: Some(Box::new(new)), ..Key::clone(key) })
    });
    for key in rescheduled.collect::<Vec<_>>() {
        next.put_key(key);
    }
}
