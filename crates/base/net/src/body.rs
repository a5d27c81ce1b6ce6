//! Reads request bodies and wraps response bodies, charging both to the [budget](crate::budget).

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::{Request, Response};
use http_body_util::BodyExt;
use hyper::body::{Body as _, Bytes, Frame, Incoming, SizeHint};
use tonic::body::Body;

use crate::budget::{LargeShareExhausted, Reservation};

/// The fixed memory overhead of a request: its task, stream and audit record.
const REQUEST_OVERHEAD_BYTES: usize = 8 << 10;
/// The memory overhead of a header, in addition to its name and value.
const HEADER_OVERHEAD_BYTES: usize = 128;
/// The memory overhead of a response, in addition to its body.
const RESPONSE_OVERHEAD_BYTES: usize = 2 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    #[error("the body is too large")]
    TooLarge,
    #[error("the body did not arrive in time")]
    TimedOut,
    #[error("the body could not be read")]
    ReadFailed,
    #[error("the memory for large requests is used up")]
    BudgetExhausted,
}

impl From<LargeShareExhausted> for BodyError {
    fn from(_: LargeShareExhausted) -> Self {
        Self::BudgetExhausted
    }
}

/// The body of a request, with what the listener knows. An extension would cost three allocations.
pub struct RequestBody {
    incoming: Incoming,
    pub reservation: Arc<Reservation>,
    /// Whether the connection needs no further [`KnownCaller`](crate::listener::KnownCaller).
    pub has_known_caller: bool,
}

impl RequestBody {
    /// Reserves memory for a request whose headers have arrived.
    pub(crate) fn reserve_and_wrap(
        request: Request<Incoming>,
        reservation: Arc<Reservation>,
        has_known_caller: bool,
    ) -> Request<Self> {
        let headers = request.headers().iter();
        let headers =
            headers.map(|(name, value)| HEADER_OVERHEAD_BYTES + name.as_str().len() + value.len());
        let target = request.uri().path_and_query().map_or(0, |target| target.as_str().len());
        reservation.set(REQUEST_OVERHEAD_BYTES + target + headers.sum::<usize>(), false);
        request.map(|incoming| Self { incoming, reservation, has_known_caller })
    }
}

impl hyper::body::Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        Pin::new(&mut self.incoming).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.incoming.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming.size_hint()
    }
}

impl Reservation {
    /// Reserves more memory for a request that has been read.
    ///
    /// # Errors
    /// The memory for large requests is used up.
    pub fn grow_by(&self, bytes: usize) -> Result<(), BodyError> {
        Ok(self.grow_to(self.bytes() + bytes, self.is_waiting())?)
    }
}

/// Reserves memory for a stream. Until it ends, the stream is a [waiter](crate::budget).
///
/// # Errors
/// The memory for large requests is used up.
pub fn reserve_stream(request: &Request<RequestBody>, bytes: usize) -> Result<(), BodyError> {
    let reservation = &request.body().reservation;
    Ok(reservation.grow_to(reservation.bytes() + bytes, true)?)
}

/// Reads the whole body of a request. Its memory stays reserved until the bytes are dropped.
///
/// # Errors
/// The body exceeds `limit` bytes, times out, is broken, or does not fit into the budget.
pub async fn read(
    request: &mut Request<RequestBody>,
    limit: usize,
    timeout: Duration,
) -> Result<Bytes, BodyError> {
    let reservation = request.body().reservation.clone();
    let head = reservation.bytes();
    let reading = collect(&mut request.body_mut().incoming, limit, &reservation);
    let read = tokio::time::timeout(timeout, reading).await.unwrap_or(Err(BodyError::TimedOut));
    reservation.set(head + read.as_ref().map_or(0, Vec::capacity), false);
    read.map(|bytes| Bytes::from_owner(ReservedBytes { bytes, _reservation: reservation }))
}

/// Collects a body. Copies each frame, which would otherwise keep the whole read buffer alive.
///
/// A body that does not fit into the budget is read to its end and discarded. Otherwise a client
/// that is still sending would get a reset instead of the error.
async fn collect(
    body: &mut Incoming,
    limit: usize,
    reservation: &Reservation,
) -> Result<Vec<u8>, BodyError> {
    let head = reservation.bytes();
    let declared = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    let mut kept = if declared > limit { Err(BodyError::TooLarge) } else { Ok(Vec::new()) };
    let mut length = 0;
    loop {
        let mut next = pin!(body.frame());
        let frame = match futures::poll!(&mut next) {
            Poll::Ready(frame) => frame,
            Poll::Pending => {
                if !reservation.is_waiting() {
                    reservation.set(reservation.bytes(), true);
                }
                next.await
            }
        };
        let Some(frame) = frame else { return kept };
        let Ok(data) = frame.map_err(|_| BodyError::ReadFailed)?.into_data() else { continue };
        length += data.len();
        if length > limit {
            return Err(BodyError::TooLarge);
        }
        let Ok(bytes) = &mut kept else { continue };
        if length > bytes.capacity() {
            let capacity = if declared > 0 { declared } else { length.next_power_of_two() };
            let capacity = capacity.clamp(length, limit);
            if reservation.grow_to(head + capacity, false).is_err() {
                kept = Err(BodyError::BudgetExhausted);
                reservation.set(head, false);
                continue;
            }
            bytes.reserve_exact(capacity - bytes.len());
        }
        bytes.extend_from_slice(&data);
    }
}

struct ReservedBytes<B> {
    bytes: B,
    _reservation: Arc<Reservation>,
}

impl<B: AsRef<[u8]>> AsRef<[u8]> for ReservedBytes<B> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

/// A response body. Its reservation is a [waiter](crate::budget) until the last byte is written.
pub(crate) struct ResponseBody {
    body: Body,
    reservation: Arc<Reservation>,
    /// Shows the listener that the connection is not idle.
    _open: Arc<()>,
}

impl ResponseBody {
    /// Resizes the request's reservation to fit the response. A stream's reservation is unchanged.
    pub(crate) fn reserve_and_wrap(
        response: Response<Body>,
        reservation: Arc<Reservation>,
        open: Arc<()>,
    ) -> Response<Self> {
        if !reservation.is_waiting() {
            let length = usize::try_from(response.body().size_hint().lower()).unwrap_or_default();
            reservation.set(RESPONSE_OVERHEAD_BYTES + length, true);
        }
        response.map(|body| Self { body, reservation, _open: open })
    }
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = tonic::Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        let reserved = |bytes| {
            Bytes::from_owner(ReservedBytes { bytes, _reservation: self.reservation.clone() })
        };
        polled.map(|frame| frame.map(|frame| frame.map(|frame| frame.map_data(reserved))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
