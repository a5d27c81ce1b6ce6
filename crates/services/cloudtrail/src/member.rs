//! Answers questions about the trail of this node, from itself or from another member.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_audit::{RecentEvents, change_line};
use keystead_audit_store::{
    Checkpoint, Extent, Field, Gap, Holdings, LogName, Page, Position, Progress, Query, Record,
    Report, Search, Term,
};
use keystead_background::spawn_for_request;
use keystead_raft::traits::NoAnswer;
use keystead_types::UnixMillis;

use crate::acknowledgements;
use crate::coverage::Coverage;
use crate::keys::{self, text};
use crate::questions::{Answer, Lines, Question, Reader};
use crate::service::CloudTrail;

/// How long a member waits for its turn to read, and how long it then reads for one response.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(4);
const READ_TIME: Duration = Duration::from_secs(3);
const KEY_TIMEOUT: Duration = Duration::from_secs(3);
const LISTING_TIME: Duration = Duration::from_millis(200);
/// How many bytes of records one `Follow` looks at, and how many it returns.
const MAX_FOLLOWED_BYTES: usize = 32 << 20;
const MAX_RETURNED_BYTES: usize = 256 << 10;

impl CloudTrail {
    pub(crate) fn answer_members(self: &Arc<Self>) {
        // The node must not keep its owner alive.
        let weak = Arc::downgrade(self);
        self.region.node().set_member_service(Arc::new(move |request: Bytes| {
            let this = weak.upgrade();
            Box::pin(async move {
                let question =
                    serde_json::from_slice(&request).map_err(|error| NoAnswer(text(error)))?;
                let this = this.ok_or_else(|| NoAnswer("it is stopping".to_owned()))?;
                let answer = serde_json::to_vec(&this.answer(question).await);
                answer.map(Bytes::from).map_err(|error| NoAnswer(text(error)))
            })
        }));
    }

    pub(crate) async fn answer(self: &Arc<Self>, question: Question) -> Result<Answer, String> {
        if self.region.node().leader().is_some()
            && self.trail.store().is_some_and(|store| store.verifier().is_none())
        {
            // A node that has just started checks its files when it gets its key.
            let this = self.clone();
            let _ = tokio::time::timeout(
                KEY_TIMEOUT,
                spawn_for_request(async move { this.start_signing().await }),
            )
            .await;
        }
        match question {
            Question::Search(query, reader) => {
                self.read(move |this, deadline| {
                    Ok(Answer::Page(this.search_with_gaps(query, reader, deadline)))
                })
                .await
            }
            Question::Find(query, reader) => {
                // The holdings come second, so that they name what retention drops meanwhile.
                self.read(move |this, deadline| {
                    Ok(Answer::Found(this.search_own(query, reader, deadline), this.holdings()))
                })
                .await
            }
            Question::Follow(conditions, from, reader) => {
                self.read(move |this, _| {
                    this.follow_own(conditions, from, reader).map(Answer::Lines)
                })
                .await
            }
            Question::Verify(progress, kept) => {
                self.read(move |this, deadline| {
                    this.verify_own(None, progress, &kept, deadline).map(Answer::Report)
                })
                .await
            }
            Question::VerifyInherited(trail, progress) => {
                self.read(move |this, deadline| {
                    this.verify_own(Some(&trail), progress, &[], deadline).map(Answer::Report)
                })
                .await
            }
            Question::Prove(id) => {
                self.read(move |this, _| {
                    Ok(Answer::Proof(this.store()?.prove(&id)?.map(|proof| proof.to_string())))
                })
                .await
            }
            Question::Changes(numbers) => {
                self.read(move |this, _| this.store()?.read_changes(numbers).map(Answer::Changes))
                    .await
            }
            Question::Counts(key) => {
                let holdings = self.store().map_err(text)?.holdings();
                Ok(Answer::Counts(self.unreported_counts(key).await?, holdings))
            }
            Question::LastUses(wanted) => self.answer_last_uses(&wanted).await,
            Question::HandOver(question) => self.answer_handover(question).await,
        }
    }

    /// Runs `work` when it is its turn to read the files, and gives it its deadline.
    async fn read(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, Instant) -> io::Result<Answer> + Send + 'static,
    ) -> Result<Answer, String> {
        let turn = tokio::time::timeout(QUEUE_TIMEOUT, self.readers.clone().acquire_owned()).await;
        let (turn, this) =
            (turn.map_err(|_| "it is busy with other searches")?.map_err(text)?, self.clone());
        let answering = keystead_background::spawn(move || {
            let _turn = turn;
            // The member that has asked does not wait much longer.
            keystead_background::hurry_after(READ_TIME);
            work(&this, Instant::now() + READ_TIME)
        });
        answering.await.map_err(text)?.map_err(text)
    }

    fn holdings(&self) -> Holdings {
        if let Some(store) = self.trail.store() {
            let has_unlisted_changes = !store.list_changes(Instant::now() + LISTING_TIME);
            return Holdings { has_unlisted_changes, ..store.holdings() };
        }
        let recent =
            self.trail.recent().map(RecentEvents::read).filter(|recent| recent.evicted_count > 0);
        let first = recent.and_then(|recent| {
            Record::parse(recent.lines.front()?)?.event_time.parse::<UnixMillis>().ok()
        });
        let gap = first.map(|time| {
            Gap::expired(
                LogName::Requests,
                time.seconds() + 1,
                "the node keeps only its latest records",
            )
        });
        Holdings { has_unlisted_changes: true, gaps: Vec::from_iter(gap), ..Holdings::default() }
    }

    /// For a member of release 0.3.0, which takes every gap for a loss.
    fn search_with_gaps(&self, query: Query, reader: Reader, deadline: Instant) -> Page {
        let (view, members) = (self.region.view(), self.members());
        let (mut page, mut coverage) =
            (self.search_own(query, reader, deadline), Coverage::new(&view, &members));
        if let Some(own) = members.iter().find(|one| one.id == self.region.node().id()) {
            coverage.add(own, self.holdings());
            let gaps = coverage.missing().into_iter().map(|one| one.gap);
            page.gaps.extend(gaps.filter(|gap| gap.member == own.member.name && !gap.is_expired));
        }
        page
    }

    /// The Regions of an ephemeral node share their records.
    fn limit_to_region(&self, conditions: &mut Vec<Vec<Term>>) {
        if self.trail.store().is_none() {
            conditions.push(vec![Term(Field::Region, self.region.name().to_string())]);
        }
    }

    fn search_own(&self, mut query: Query, reader: Reader, deadline: Instant) -> Page {
        self.limit_to_region(&mut query.conditions);
        let (mut search, view) =
            (Search::new(&query).with_redaction(reader.redaction()), self.region.view());
        // If this node cannot write, the latest changes are only in the state.
        self.trail
            .unwritten_changes(&view)
            .for_each(|one| search.add_lines(&change_line(&view, one)));
        if let Some(store) = self.trail.store() {
            search.add_store(store);
        } else if let Some(recent) = self.trail.recent() {
            recent.read().lines.iter().rev().for_each(|line| search.add_lines(line));
        }
        search.finish(deadline)
    }

    /// Returns the matching records that this node has written since `from`.
    fn follow_own(
        &self,
        mut conditions: Vec<Vec<Term>>,
        from: Option<Position>,
        reader: Reader,
    ) -> io::Result<Lines> {
        self.limit_to_region(&mut conditions);
        let (mut lines, mut read, mut returned) = (Vec::new(), 0, 0);
        let mut visit = |line: &[u8]| {
            read += line.len();
            if Record::parse(line).is_some_and(|record| record.matches(&conditions))
                && let Some(line) =
                    reader.redaction()(String::from_utf8_lossy(line).into_owned(), &conditions)
            {
                returned += line.len();
                lines.push(line);
            }
            read < MAX_FOLLOWED_BYTES && returned < MAX_RETURNED_BYTES
        };
        let (position, end, has_skipped) = if let Some(recent) = self.trail.recent() {
            let recent = recent.read();
            let at = |records| Position { segment: 0, records };
            let wanted = from.map_or(recent.end, |from| from.records.min(recent.end));
            let first = recent.end - recent.lines.len() as u64;
            let mut new = (first..).zip(&recent.lines).skip_while(|(number, _)| *number < wanted);
            let stop =
                new.find(|(_, line)| !visit(line)).map_or(recent.end, |(number, _)| number + 1);
            (at(stop), at(recent.end), wanted < first)
        } else {
            let log = self.store()?.log(LogName::Requests);
            let end = log.end();
            let (position, has_skipped) =
                from.map_or(Ok((end, false)), |from| log.read(from, end, visit))?;
            (position, end, has_skipped)
        };
        Ok(Lines { lines, position, has_more: position < end, has_skipped })
    }

    fn verify_own(
        &self,
        inherited: Option<&str>,
        progress: Progress,
        kept: &[String],
        deadline: Instant,
    ) -> io::Result<Report> {
        let (store, view) = (self.store()?, self.region.view());
        let verifier = keys::verifier(&view).map_err(io::Error::other)?;
        if store.verifier().is_none() {
            return Err(io::Error::other("it does not sign its trail yet; try again"));
        }
        // A tree that is gone as a whole is no finding once an operator has acknowledged its loss.
        let held = store.holdings().trees;
        let is_written_off = |tree: &Checkpoint| {
            let all_records = Extent::records(&tree.origin, 0..tree.size);
            !held.contains_key(&tree.origin)
                && acknowledgements::find(&view, &all_records).is_some()
        };
        let anchors = self
            .anchors(&view)
            .into_iter()
            .filter(|anchor| inherited.is_some() || store.answers_for(anchor))
            .filter(|anchor| !is_written_off(&anchor.checkpoint));
        let given = kept.iter().filter_map(|note| verifier.open_checkpoint(note));
        let anchors: Vec<_> = anchors.map(|anchor| anchor.checkpoint).chain(given).collect();
        let report = match inherited {
            Some(trail) => {
                store.verify_inherited(trail, (&verifier, &anchors), (progress, deadline))?
            }
            None => store.verify((&verifier, &anchors), progress, deadline)?,
        };
        // The operator may have given the checkpoints of another node.
        self.has_seen_damage
            .fetch_or(kept.is_empty() && !report.findings.is_empty(), Ordering::Relaxed);
        Ok(report)
    }
}
