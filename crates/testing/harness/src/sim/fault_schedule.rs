//! Generates the schedule of faults from a seed.

use std::fmt;
use std::time::Duration;

use fastrand::Rng;

use super::derive_seed;
use super::network::HostId;

/// The number of hosts that are members from the start.
pub(super) const MEMBER_COUNT: usize = 3;
/// The host of the temporary member, which joins and leaves the cluster.
pub(super) const TEMPORARY_HOST: HostId = MEMBER_COUNT;

/// The host that a fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    /// The leader at the time of the fault.
    Leader,
    Host(HostId),
}

/// A fault that the simulation can inject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// One host loses power and restarts.
    Crash(Target),
    /// All hosts lose power.
    PowerFailure,
    /// A disk fails to sync, so the node stops. The node is restarted later.
    FailDisk(Target),
    /// A disk loses recently synced writes. If the cluster detects the loss, the node is replaced.
    DamageDisk(Target),
    /// A disk is lost for good. A new node replaces the old one.
    LoseDisk(Target),
    /// No messages reach or leave a host.
    Isolate(Target),
    /// No messages reach a host, but its own messages arrive.
    CutInbound(Target),
    /// No messages leave a host, but messages to it arrive.
    CutOutbound(Target),
    /// No messages get from the first host to the second.
    CutOneWay(Target, HostId),
    /// Messages on all links are slow and lossy.
    DegradeNetwork,
    /// A clock is skewed by this many milliseconds.
    SkewClock(Target, i64),
    /// Leadership moves to this host or, with `None`, to the voter with the longest log.
    TransferLeader(Option<HostId>),
    /// A node takes a snapshot and purges the log entries that the snapshot covers.
    Snapshot(Target),
    /// A fourth node joins, becomes a voter, and is removed.
    AddAndRemoveMember,
}

/// One scheduled fault. `delay` counts from the start of the previous fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ScheduledFault {
    pub(super) delay: Duration,
    pub(super) fault: Fault,
    pub(super) duration: Duration,
}

/// Returns a schedule of `steps` faults, which may overlap.
pub(super) fn generate_schedule(seed: u64, steps: usize) -> Vec<ScheduledFault> {
    let mut rng = Rng::with_seed(derive_seed(seed, &[1]));
    (0..steps)
        .map(|_| ScheduledFault {
            delay: Duration::from_millis(rng.u64(150..1200)),
            fault: random_fault(&mut rng),
            duration: Duration::from_millis(rng.u64(200..3000)),
        })
        .collect()
}

pub(super) fn random_skew_ms(rng: &mut Rng) -> i64 {
    const SECOND: i64 = 1000;
    const HOUR: i64 = 3600 * SECOND;
    let by = [3 * SECOND, HOUR, 24 * HOUR][rng.usize(0..3)];
    if rng.bool() { by } else { -by }
}

fn random_fault(rng: &mut Rng) -> Fault {
    let target = random_target(rng);
    match rng.u32(0..100) {
        0..20 => Fault::Crash(target),
        20..25 => Fault::PowerFailure,
        25..30 => Fault::FailDisk(target),
        30..33 => Fault::LoseDisk(target),
        33..36 => Fault::DamageDisk(target),
        36..46 => Fault::Isolate(target),
        46..52 => Fault::CutInbound(target),
        52..58 => Fault::CutOutbound(target),
        58..66 => Fault::CutOneWay(target, rng.usize(0..MEMBER_COUNT)),
        66..72 => Fault::DegradeNetwork,
        72..78 => Fault::SkewClock(target, random_skew_ms(rng)),
        78..88 => {
            let to = rng.usize(0..=MEMBER_COUNT);
            Fault::TransferLeader(Some(to).filter(|to| *to < MEMBER_COUNT))
        }
        88..94 => Fault::Snapshot(target),
        _ => Fault::AddAndRemoveMember,
    }
}

fn random_target(rng: &mut Rng) -> Target {
    if rng.bool() { Target::Leader } else { Target::Host(rng.usize(0..MEMBER_COUNT)) }
}

impl fmt::Display for ScheduledFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} for {} ms", self.fault, self.duration.as_millis())
    }
}
