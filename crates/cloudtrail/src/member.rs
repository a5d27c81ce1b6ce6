//! Answers questions about the trail of this node, from itself or from another member.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_audit::change_line;
use keystead_audit_store::{
    Field, LogName, Page, Position, Progress, Query, Record, Redaction, Report, Search, Term,
};
use keystead_raft::traits::NoAnswer;
use serde::{Deserialize, Serialize};

use crate::account_view::redact;
use crate::keys::{self, text};
use crate::service::CloudTrail;

/// How long a member waits for its turn to read, and how long it then reads for one response.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(4);
const READ_TIME: Duration = Duration::from_secs(3);
/// How many bytes of records one `Follow` looks at, and how many it returns.
const MAX_FOLLOWED_BYTES: usize = 32 << 20;
const MAX_RETURNED_BYTES: usize = 256 << 10;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Question {
    Search(Query, Reader),
    Follow(Vec<Vec<Term>>, Option<Position>, Reader),
    Verify(Progress, Vec<String>),
    Prove(String),
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Reader {
    Operator,
    Account,
}

impl Reader {
    fn redaction(self) -> Redaction {
        match self {
            Self::Operator => |line, _| Some(line),
            Self::Account => redact,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Page(Page),
    Lines(Lines),
    Report(Report),
    Proof(Option<String>),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Lines {
    pub lines: Vec<String>,
    pub position: Position,
    pub has_more: bool,
    pub has_skipped: bool,
}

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
        let turn = tokio::time::timeout(QUEUE_TIMEOUT, self.readers.clone().acquire_owned()).await;
        let turn = turn.map_err(|_| "it is busy with other searches")?.map_err(text)?;
        let this = self.clone();
        let answering = tokio::task::spawn_blocking(move || {
            let (_turn, deadline) = (turn, Instant::now() + READ_TIME);
            match question {
                Question::Search(query, reader) => {
                    Ok(Answer::Page(this.search_own(query, reader, deadline)))
                }
                Question::Follow(conditions, from, reader) => {
                    this.follow_own(conditions, from, reader).map(Answer::Lines)
                }
                Question::Verify(progress, kept) => {
                    this.verify_own(progress, &kept, deadline).map(Answer::Report)
                }
                Question::Prove(event_id) => {
                    let proof = this.store()?.prove(&event_id)?;
                    Ok(Answer::Proof(proof.map(|proof| proof.to_string())))
                }
            }
        });
        answering.await.map_err(text)?.map_err(text)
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
        progress: Progress,
        kept: &[String],
        deadline: Instant,
    ) -> io::Result<Report> {
        let (store, view) = (self.store()?, self.region.view());
        let verifier = keys::verifier(&view).map_err(io::Error::other)?;
        if store.verifier().is_none() {
            return Err(io::Error::other("it does not sign its trail yet; try again"));
        }
        let own = self.anchors(&view).into_iter().filter(|anchor| store.answers_for(anchor));
        let kept = kept.iter().filter_map(|note| verifier.open_checkpoint(note));
        let anchors: Vec<_> = own.map(|anchor| anchor.checkpoint).chain(kept).collect();
        store.verify((&verifier, &anchors), progress, deadline)
    }
}
