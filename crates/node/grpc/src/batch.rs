//! Batches over gRPC. Each item goes through the same entry as a single call, with a context of its
//! own. The items run at the same time, so they share a barrier and a write of the audit trail.

use bytes::Bytes;
use futures::future::join_all;
use keystead_api::{Error, ErrorCode, Wire, messages};
use keystead_auth::context::RequestContext;
use keystead_auth::pipeline::Reply;
use keystead_auth::request_body::{body_error, serialization_error};
use keystead_kms::Kms;
use keystead_kms::registry::Handler;
use keystead_net::budget::Reservation;
use keystead_telemetry::RequestTrace;
use keystead_types::RequestId;
use prost::Message;
use prost::encoding::{self, DecodeContext};
use tonic::Code;

use crate::status::error_message;

pub(crate) const SERVICE: &str = "keystead.kms.v1.BatchService";

const OPERATIONS: [&str; 6] =
    ["Encrypt", "Decrypt", "ReEncrypt", "GenerateDataKey", "Sign", "GenerateMac"];

/// A batch keeps a processor from other accounts for about this many requests.
const MAX_ITEMS: usize = 100;

/// The memory of one running item: its future, audit record and response.
const ITEM_BYTES: usize = 8 << 10;

const ITEMS_FIELD: u32 = 1;

/// Any response of `batch.proto`, with the responses to its items already encoded.
#[derive(Message)]
#[prost(skip_debug)]
struct BatchResponse {
    #[prost(message, repeated, tag = "1")]
    results: Vec<ItemResult>,
}

#[derive(Message)]
#[prost(skip_debug)]
struct ItemResult {
    #[prost(bytes = "bytes", optional, tag = "1")]
    response: Option<Bytes>,
    #[prost(message, optional, tag = "2")]
    error: Option<ItemError>,
    #[prost(string, tag = "3")]
    request_id: String,
}

#[derive(Message)]
struct ItemError {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    reason: String,
    #[prost(string, tag = "3")]
    message: String,
}

/// Returns the operation that a method of the service calls for each item.
pub(crate) fn operation_of(method: &str) -> Option<&str> {
    method.strip_prefix("Batch").filter(|name| OPERATIONS.contains(name))
}

pub(crate) struct Batch<'a> {
    pub kms: &'a Kms,
    pub invoke: Handler,
    pub traceparent: Option<&'a str>,
    pub memory: Option<&'a Reservation>,
}

impl Batch<'_> {
    /// Runs the first item alone. So an unknown caller causes no more work than with a single call,
    /// and a node without a quorum lets the client try another.
    pub(crate) async fn run(&self, context: &mut RequestContext, body: Bytes) -> Reply<Bytes> {
        let mut items = match split(body) {
            Ok(items) => items,
            Err(error) => return Err(self.kms.reject(context, error).await).into(),
        };
        context.begin_batch();
        let first = (self.invoke)(self.kms, context, Wire::Proto, items.remove(0)).await;
        let code = first.result.as_ref().err().map(|error| Code::from(error.grpc_code()));
        if matches!(code, Some(Code::Unauthenticated | Code::Unavailable)) {
            return first;
        }
        let next_context = || context.for_next_item(RequestTrace::start(self.traceparent));
        if let Some(Err(cause)) = self.memory.map(|memory| memory.grow_by(items.len() * ITEM_BYTES))
        {
            return match next_context() {
                Ok(context) => Err(self.kms.reject(&context, body_error(cause)).await).into(),
                Err(error) => Err(error).into(),
            };
        }
        let Ok(contexts) = items.iter().map(|_| next_context()).collect::<Result<Vec<_>, _>>()
        else {
            return Err(messages::internal()).into();
        };
        let calls = contexts.iter().zip(items);
        let calls =
            calls.map(|(context, item)| (self.invoke)(self.kms, context, Wire::Proto, item));
        let others = join_all(calls).await;

        let Reply { result, log_index, leader } = first;
        let log_index = others.iter().map(|reply| reply.log_index).fold(log_index, Option::max);
        let mut results = vec![item_result(context.request_id, result)];
        let others = contexts.iter().zip(others);
        results
            .extend(others.map(|(context, reply)| item_result(context.request_id, reply.result)));
        Reply { result: Ok(BatchResponse { results }.encode_to_vec().into()), log_index, leader }
    }
}

/// Returns the encoded items of a request. There is at least one.
fn split(mut body: Bytes) -> Result<Vec<Bytes>, Error> {
    let malformed = |_| serialization_error("The request body is not a valid message.");
    let mut items = Vec::new();
    while !body.is_empty() && items.len() <= MAX_ITEMS {
        let context = DecodeContext::default();
        match encoding::decode_key(&mut body).map_err(malformed)? {
            (ITEMS_FIELD, kind) => {
                encoding::bytes::merge_repeated(kind, &mut items, &mut body, context)
            }
            (unknown, kind) => encoding::skip_field(kind, unknown, &mut body, context),
        }
        .map_err(malformed)?;
    }
    if !(1..=MAX_ITEMS).contains(&items.len()) {
        let text = format!("A batch must have 1 to {MAX_ITEMS} items.");
        return Err(Error::new(ErrorCode::ValidationException, text));
    }
    Ok(items)
}

fn item_result(request_id: RequestId, result: Result<Bytes, Error>) -> ItemResult {
    let error = result.as_ref().err().map(|error| ItemError {
        code: Code::from(error.grpc_code()).into(),
        reason: error.code().as_str().to_owned(),
        message: error_message(error),
    });
    ItemResult { response: result.ok(), error, request_id: request_id.to_string() }
}
