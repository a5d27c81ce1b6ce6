//! What the replicated state says should exist. `keystead_audit_store::Holdings` compares that with what
//! the members have.

use std::collections::{BTreeMap, BTreeSet};

use keystead_audit_store::{
    AnchoredTree, DISORDER_SECONDS, FILES_MISSING, Gap, Holdings, LogName, Missing, Run, Span,
};
use keystead_raft::MemberStatus;
use keystead_state_machine::proto::{AnchorRecord, TrailRecord};
use keystead_state_machine::{RESTORE_ORIGIN, View};
use keystead_types::{Incarnation, NodeId};

const MEMBER_GONE: &str = "the node that wrote them has left the cluster, and no copy was found";
const CHANGES_MISSING: &str =
    "their files are missing; only replicated changes are also on other members";
const RESTORED: &str =
    "the cluster was restored, and does not know which nodes served after its backup";
/// Earlier releases did not record the creation of a cluster, only the requests after it.
const FIRST_START_SECONDS: u64 = 3600;

pub(crate) struct Coverage<'a> {
    view: &'a View,
    members: &'a [MemberStatus],
    pub holdings: Holdings,
    /// The members that have not said what they hold. Nothing is known to be missing of their trees.
    silent: BTreeSet<u64>,
}

impl<'a> Coverage<'a> {
    /// Take `view` before the members answer, so that they have all that it has anchored.
    pub fn new(view: &'a View, members: &'a [MemberStatus]) -> Self {
        Self {
            view,
            members,
            holdings: Holdings::default(),
            silent: members.iter().map(|one| one.id.0).collect(),
        }
    }

    pub fn add(&mut self, member: &MemberStatus, holdings: Holdings) {
        self.silent.remove(&member.id.0);
        self.holdings.add(&member.member.name, holdings);
    }

    pub fn missing(&self) -> Vec<Missing> {
        let mut gaps = Vec::from_iter(self.before_known_trails());
        if self.silent.is_empty() {
            let span = Span { earliest: self.created(), latest: self.view.clock().seconds() };
            let changes = Run { numbers: 1..self.view.audit().released_through() + 1, span };
            let lost = self.holdings.missing_changes(&changes);
            gaps.extend(lost.into_iter().map(|gap| self.with_fixed_end(gap)));
        }
        self.holdings
            .missing(&self.trees())
            .into_iter()
            .chain(gaps.into_iter().map(Missing::from))
            .collect()
    }

    /// Lost changes are older than the end of any trail whose node had stored them. Unlike the cluster
    /// clock, that end does not move. A restore ends all trails.
    fn with_fixed_end(&self, gap: Gap) -> Gap {
        let Some(extent) = &gap.extent else { return gap };
        let last_lost = extent.end.saturating_sub(1);
        let trails = self.view.audit().trails();
        let ended = trails.filter(|trail| trail.ended > 0 && trail.stored_change >= last_lost);
        // The end of a trail is rounded up, and the times of records are rounded down.
        let until = ended.map(|trail| trail.ended - 1).fold(gap.until, u64::min);
        Gap { until: until.max(gap.since), ..gap }
    }

    /// Whether a member has lost a whole tree. Verification finds that, even if S3 has the records.
    pub fn is_lost_tree_of_member(&self, missing: &Missing) -> bool {
        let Some((origin, _)) = &missing.records else { return false };
        let anchor = self.view.audit().anchors().find(|anchor| anchor.origin == *origin);
        let is_of_member = anchor.is_some_and(|anchor| self.name_of(anchor.node_id).is_some());
        is_of_member && !self.holdings.trees.contains_key(origin)
    }

    /// Returns the trees that the members who answered should have between them.
    pub fn trees(&self) -> Vec<AnchoredTree> {
        let audit = self.view.audit();
        let mut anchors = BTreeMap::from_iter(audit.anchors().map(|one| (&one.origin, one)));
        let mut trees = Vec::new();
        for trail in audit.trails().filter(|one| one.reported > 0) {
            anchors.remove(&trail.origin);
            trees
                .extend((!self.silent.contains(&trail.node_id)).then(|| self.reported_tree(trail)));
        }
        for anchor in anchors.into_values().filter(|one| !self.silent.contains(&one.node_id)) {
            // The changes of a former member are on the others.
            if self.name_of(anchor.node_id).is_some()
                || LogName::of_origin(&anchor.origin) != LogName::Changes
            {
                trees.push(self.unreported_tree(anchor));
            }
        }
        trees
    }

    fn reported_tree(&self, trail: &TrailRecord) -> AnchoredTree {
        let earliest = trail.reported.saturating_sub(DISORDER_SECONDS).max(trail.since);
        let latest = if trail.ended > 0 { trail.ended } else { u64::MAX };
        let is_restore = trail.origin.starts_with(RESTORE_ORIGIN);
        AnchoredTree {
            origin: trail.origin.clone(),
            member: trail.name.clone(),
            records: Run {
                numbers: 0..trail.size,
                span: Span { earliest: trail.since, latest: trail.reported + 1 },
            },
            unanchored: (!trail.closed).then_some(Span { earliest, latest }),
            cause: if is_restore { RESTORED } else { self.cause_for(trail.node_id) },
        }
    }

    /// Before cluster version 11, nothing says when a tree of requests got its last record.
    fn unreported_tree(&self, anchor: &AnchorRecord) -> AnchoredTree {
        let latest = match (LogName::of_origin(&anchor.origin), self.view.audit().trails_since()) {
            (LogName::Requests, 0) => u64::MAX,
            (LogName::Requests, since) => since + DISORDER_SECONDS,
            _ => anchor.time_ms / 1000 + 1,
        };
        let last_name = || {
            self.view
                .audit()
                .trails()
                .find(|one| one.node_id == anchor.node_id)
                .map(|one| &*one.name)
        };
        AnchoredTree {
            origin: anchor.origin.clone(),
            member: self
                .name_of(anchor.node_id)
                .or_else(last_name)
                .map_or(NodeId(anchor.node_id).to_string(), str::to_owned),
            records: Run { numbers: 0..anchor.size, span: Span { earliest: 0, latest } },
            unanchored: None,
            cause: if LogName::of_origin(&anchor.origin) == LogName::Changes {
                CHANGES_MISSING
            } else {
                self.cause_for(anchor.node_id)
            },
        }
    }

    /// Returns the time of which the cluster knows no trail, if there is one.
    pub fn before_known_trails(&self) -> Option<Gap> {
        let audit = self.view.audit();
        let first =
            audit.trails().map(|trail| trail.since).fold(self.holdings.earliest(), u64::min);
        let first = first.min(audit.trails_since());
        let tolerance =
            if self.view.incarnation() == Incarnation::FIRST { FIRST_START_SECONDS } else { 1 };
        let has_reported = |node: &u64| audit.trails().any(|trail| trail.node_id == *node);
        let is_late = self.silent.iter().all(has_reported) && first > self.created() + tolerance;
        let until = audit.trails_forgotten_until().max(if is_late { first } else { 0 });
        (until > 0)
            .then(|| Gap::expired(LogName::Requests, until, "the cluster is older than its trail"))
    }

    /// Returns when the cluster was created, in seconds.
    pub fn created(&self) -> u64 {
        self.view.accounts().map(|account| account.created.seconds()).min().unwrap_or_default()
    }

    fn name_of(&self, node: u64) -> Option<&'a str> {
        self.members.iter().find(|one| one.id.0 == node).map(|one| &*one.member.name)
    }

    fn cause_for(&self, node: u64) -> &'static str {
        if self.name_of(node).is_some() { FILES_MISSING } else { MEMBER_GONE }
    }
}
