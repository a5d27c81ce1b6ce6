//! Multiplexes small requests to a peer over one stream. Responses arrive in any order.
//!
//! For most of these requests, setting up a separate gRPC call would cost more than handling them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::{StreamExt, TryFutureExt};
use keystead_background::spawn_for_request;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::{Response, Status, Streaming};

use super::proto::answer::Told;
use super::proto::question::Asked;
use super::proto::{Answer, Question};
use crate::traits::NoAnswer;

/// Once this many requests are pending, the cancelled ones are removed.
const PRUNE_THRESHOLD: usize = 1024;

/// Sends requests to one peer. A request opens a new stream if none is open, which is the case at
/// the start and after a stream has failed.
#[derive(Default)]
pub(super) struct Multiplexer {
    stream: Arc<Mutex<Option<OpenStream>>>,
}

struct OpenStream {
    outgoing: UnboundedSender<Question>,
    last_id: u64,
    pending_requests: HashMap<u64, oneshot::Sender<Told>>,
}

impl Multiplexer {
    /// Sends a request and waits at most `limit` for the response. If no stream is open, calls
    /// `open`, which must start a streaming gRPC call that sends the requests from its argument.
    pub(super) async fn request<C>(
        &self,
        asked: Asked,
        limit: Duration,
        open: impl FnOnce(UnboundedReceiver<Question>) -> Result<C, NoAnswer>,
    ) -> Result<Told, NoAnswer>
    where
        C: Future<Output = Result<Response<Streaming<Answer>>, Status>> + Send + 'static,
    {
        let answered = self.enqueue(asked, open)?;
        match timeout(limit, answered).await {
            Ok(Ok(Told::Refused(why))) => Err(NoAnswer(why)),
            Ok(Ok(told)) => Ok(told),
            Ok(Err(_)) => Err(NoAnswer("the stream of questions ended".into())),
            Err(_) => Err(NoAnswer(format!("no answer within {limit:?}"))),
        }
    }

    fn enqueue<C>(
        &self,
        asked: Asked,
        open: impl FnOnce(UnboundedReceiver<Question>) -> Result<C, NoAnswer>,
    ) -> Result<oneshot::Receiver<Told>, NoAnswer>
    where
        C: Future<Output = Result<Response<Streaming<Answer>>, Status>> + Send + 'static,
    {
        let mut stream = lock(&self.stream);
        let open = match &mut *stream {
            Some(open) => open,
            none => {
                let (outgoing, questions) = unbounded();
                let call = open(questions)?;
                spawn_for_request(deliver_responses(call, Arc::clone(&self.stream)));
                none.insert(OpenStream { outgoing, last_id: 0, pending_requests: HashMap::new() })
            }
        };
        let (answer, answered) = oneshot::channel();
        open.last_id += 1;
        if open.pending_requests.len() >= PRUNE_THRESHOLD {
            open.pending_requests.retain(|_, answer| !answer.is_closed());
        }
        open.pending_requests.insert(open.last_id, answer);
        // Ignore a send error: once the stream ends, `deliver_responses` fails pending requests.
        let _ = open.outgoing.unbounded_send(Question { id: open.last_id, asked: Some(asked) });
        Ok(answered)
    }
}

impl Drop for Multiplexer {
    /// Closes the request stream, which also ends the response stream.
    fn drop(&mut self) {
        lock(&self.stream).take();
    }
}

/// Delivers responses until the stream ends, and then fails all pending requests.
async fn deliver_responses(
    call: impl Future<Output = Result<Response<Streaming<Answer>>, Status>>,
    stream: Arc<Mutex<Option<OpenStream>>>,
) {
    let _closing = CloseOnDrop(&stream);
    let answers = call.map_ok(Response::into_inner).try_flatten_stream();
    let mut answers = std::pin::pin!(answers);
    let ended = loop {
        match answers.next().await {
            Some(Ok(Answer { id, told: Some(told) })) => {
                let waiting =
                    lock(&stream).as_mut().and_then(|open| open.pending_requests.remove(&id));
                if let Some(answer) = waiting {
                    // The caller may have stopped waiting.
                    let _ = answer.send(told);
                }
            }
            Some(Ok(Answer { told: None, .. })) => {}
            Some(Err(status)) => break Some(status),
            None => break None,
        }
    };
    tracing::debug!(?ended, "a stream of questions ended");
}

/// Lets the next request open a new stream, also if the task of this one has panicked.
struct CloseOnDrop<'a>(&'a Mutex<Option<OpenStream>>);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        lock(self.0).take();
    }
}

fn lock(stream: &Mutex<Option<OpenStream>>) -> MutexGuard<'_, Option<OpenStream>> {
    stream.lock()
}
