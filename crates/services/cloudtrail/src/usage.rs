//! Answers who used a key: from the replicated counts, and those that members have not reported yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use keystead_audit_api::{Counted, Filter, Searched, Usage};
use keystead_audit_store::{
    Caller, Count, DAY_SECONDS, DISORDER_SECONDS, Extent, ExtentKind, Gap, LogName, Page, Span,
};
use keystead_raft::MemberStatus;
use keystead_state_machine::{TRAILS_VERSION, UsageCounts, View};
use keystead_types::{AccountId, KeyArn, KeyId, UnixMillis};

use crate::counter::{Unreported, from_record, is_known, position_of, skipped_of};
use crate::coverage::Coverage;
use crate::filter::alias_targets;
use crate::questions::{Answer, NO_ANSWER, Question, UNEXPECTED_ANSWER};
use crate::service::CloudTrail;

const NOT_COUNTED: &str = "they were gone or damaged before they were counted";
const DROPPED: &str = "retention dropped them before they were counted";

impl CloudTrail {
    /// Returns who has used a key from a time on, or `None` if the cluster does not count.
    pub async fn counts_of_key(
        self: &Arc<Self>,
        account: AccountId,
        key: KeyId,
        since: UnixMillis,
    ) -> Option<Searched> {
        let (account, key) = (Some(account.to_string()), Some(key.to_string()));
        let period = Span { earliest: since.seconds(), latest: u64::MAX };
        Box::pin(self.counts(&Filter { account, key, ..Filter::default() }, period)).await
    }

    /// Returns `None` if only records can tell: the cluster does not count, or the filter's account
    /// never had the key. So the answer does not show whether another account has it.
    pub(crate) async fn counts(
        self: &Arc<Self>,
        filter: &Filter,
        mut period: Span,
    ) -> Option<Searched> {
        let (before, members) = (self.current_view().await, self.members());
        let is_counting =
            before.cluster_version() >= TRAILS_VERSION && self.trail.store().is_some();
        let (key, id) = self.counted_key(filter, &before).filter(|_| is_counting)?;
        let answers =
            join_all(members.iter().map(|member| self.ask(member, Question::Counts(key.clone()))))
                .await;
        // This View has all that the members had reported when they answered.
        let view = self.current_view().await;
        let (mut coverage, mut unreported, mut failures) =
            (Coverage::new(&before, &members), Vec::new(), Vec::new());
        for (member, answer) in members.iter().zip(answers) {
            match answer {
                Ok(Answer::Counts(batches, holdings)) => {
                    coverage.add(member, holdings);
                    unreported.extend(batches);
                }
                Err(cause) if cause.starts_with(NO_ANSWER) && has_reported_all(&view, member) => {}
                other => {
                    let cause = other.err().unwrap_or(UNEXPECTED_ANSWER.to_owned());
                    failures.push(format!("member {}: {cause}", member.member.name));
                }
            }
        }
        let (pending, mut gaps) = join_batches((&view, &coverage), &key, unreported);
        let counted = sum(&view, &key, period, pending);
        // A replica that was deleted and made again has had uses before its creation.
        let created = view
            .key(&id)
            .filter(|_| !id.is_multi_region())
            .map_or(coverage.created(), |key| key.created.seconds());
        let kept_since = view.clock().seconds().saturating_sub(UsageCounts::KEPT_SECONDS);
        gaps.push(Gap::expired(LogName::Requests, kept_since, "counts are kept for 400 days"));
        period.earliest = period.earliest.max(created);
        gaps.retain(|gap| gap.span().overlaps(period));
        self.finish_gaps(&view, &mut gaps);
        Some(Searched {
            page: Page { gaps, ..Page::default() },
            failures,
            counted: Some(counted),
            ..Searched::default()
        })
    }

    fn counted_key(&self, filter: &Filter, view: &View) -> Option<(String, KeyId)> {
        let (account, name) = (filter.account.as_ref()?, filter.key.as_ref()?);
        let id = match name.parse::<KeyArn>() {
            Ok(arn) => (arn.account.to_string() == *account && arn.region == *self.region.name())
                .then_some(arn.id)?,
            Err(_) => alias_targets(filter, view).first().unwrap_or(name).parse().ok()?,
        };
        Some((format!("{account}/{id}"), id)).filter(|(key, _)| is_known(view, key))
    }
}

/// Whether a member has stopped with all of its records in the counts.
pub(crate) fn has_reported_all(view: &View, member: &MemberStatus) -> bool {
    let audit = view.audit();
    let is_counted = |origin: &str, size| position_of(view, origin).records >= size;
    let mut trails = audit.trails().filter(|trail| trail.node_id == member.id.0).peekable();
    let mut anchors = audit.anchors().filter(|one| {
        one.node_id == member.id.0 && LogName::of_origin(&one.origin) != LogName::Changes
    });
    trails.peek().is_some()
        && trails.all(|trail| trail.closed)
        && anchors.all(|one| is_counted(&one.origin, one.size))
}

/// Returns the counts of the batches that continue the state, and the gaps that remain.
pub(crate) fn join_batches(
    (view, coverage): (&View, &Coverage<'_>),
    key: &str,
    batches: Vec<Unreported>,
) -> (Vec<(Caller, Count)>, Vec<Gap>) {
    let stored = |origin: &str| {
        let position = position_of(view, origin);
        if key <= &*position.batch_key { position.batch_end } else { position.records }
    };
    let gap = |origin: &str, span: Span, cause| {
        let name = view.audit().trail(origin).map_or("", |trail| &trail.name);
        Gap::lost(LogName::of_origin(origin), span, cause).of_member(name)
    };
    let skipped = |origin: &str, span: Span, expired_until: u64| {
        let expired =
            (expired_until > 0).then(|| Gap::expired(LogName::Requests, expired_until, DROPPED));
        let extent = Extent::new(ExtentKind::SkippedByCounting, origin, 0..0, span);
        expired.into_iter().chain([gap(origin, span, NOT_COUNTED).with_extent(extent)])
    };
    let after =
        |time: u64| Span { earliest: time.saturating_sub(DISORDER_SECONDS), latest: u64::MAX };
    let (mut counts, mut reached) = (Vec::new(), BTreeMap::new());
    let mut gaps = Vec::from_iter(coverage.before_known_trails());
    gaps.extend(coverage.holdings.gaps.iter().filter(|gap| gap.log == LogName::Earlier).cloned());
    for trail in view.audit().trails() {
        gaps.extend(
            trail.counted.iter().flat_map(|at| skipped(&trail.origin, skipped_of(at), at.since)),
        );
    }
    for batch in batches {
        let end = reached.entry(batch.origin.clone()).or_insert_with(|| stored(&batch.origin));
        if batch.records.start == *end {
            *end = batch.records.end;
            counts.extend(batch.counts);
            gaps.extend(skipped(&batch.origin, batch.skipped, batch.expired_until));
        }
        let behind = (*end < batch.records.end)
            .then(|| position_of(view, &batch.origin).time)
            .or(batch.behind_since);
        gaps.extend(
            behind
                .map(|time| gap(&batch.origin, after(time), "they are not counted yet; try again")),
        );
    }
    let trees =
        coverage.trees().into_iter().filter(|tree| !coverage.holdings.is_written(&tree.origin));
    for tree in trees.filter(|tree| LogName::of_origin(&tree.origin) != LogName::Changes) {
        let cause = coverage
            .holdings
            .trees
            .get(&tree.origin)
            .map_or(tree.cause, |held| held.cause_at_end(&tree));
        gaps.extend(tree.unanchored_gap(cause));
        let counted = reached.get(&tree.origin).copied().unwrap_or_else(|| stored(&tree.origin));
        let uncounted = counted..tree.records.numbers.end;
        if !uncounted.is_empty() {
            let earliest = after(position_of(view, &tree.origin).time)
                .earliest
                .max(tree.records.span.earliest);
            let span = Span { earliest, ..tree.records.span };
            let extent = Extent::new(ExtentKind::Uncounted, &tree.origin, uncounted, Span::ALL);
            gaps.push(gap(&tree.origin, span, cause).of_member(&tree.member).with_extent(extent));
        }
    }
    (counts, gaps)
}

fn sum(view: &View, key: &str, period: Span, pending: Vec<(Caller, Count)>) -> Counted {
    const PERIOD: u64 = UsageCounts::PERIOD_SECONDS;
    let (stored, mut counted) = (view.audit().usage(), Counted::default());
    let part = |number: u64, length: u64| Span {
        earliest: period.earliest.max(number * length),
        latest: period.latest.min((number + 1) * length - 1),
    };
    let pending =
        pending.into_iter().filter(|(_, count)| !stored.leaves_out(key, count.first / PERIOD));
    let mut rows = Vec::from_iter(pending.map(|(caller, count)| (caller, vec![count])));
    for number in stored.periods().filter(|number| !part(*number, PERIOD).is_empty()) {
        counted.uncounted.extend(stored.leaves_out(key, number).then(|| part(number, PERIOD)));
        rows.extend(stored.of_key(key, number).map(from_record));
    }
    let times = |count: &Count| Span { earliest: count.first, latest: count.last };
    let counts =
        rows.iter().flat_map(|(caller, days)| days.iter().map(move |count| (caller, count)));
    let counts = counts.filter(|(_, count)| times(count).overlaps(period));
    let reaching_out = counts.clone().filter(|(_, count)| times(count).join(period) != period);
    let mut partial = BTreeMap::from_iter(
        reaching_out.map(|(_, count)| (count.first / DAY_SECONDS, Usage::default())),
    );
    for (caller, count) in counts {
        partial
            .get_mut(&(count.first / DAY_SECONDS))
            .unwrap_or(&mut counted.usage)
            .add(caller, *count);
    }
    counted
        .partial_days
        .extend(partial.into_iter().map(|(day, usage)| (part(day, DAY_SECONDS), usage)));
    counted
}
