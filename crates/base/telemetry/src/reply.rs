//! Reads what a collector says about an export. The exporters repeat an export if OTLP allows it,
//! but they report nothing.

use bytes::Bytes;
use http::{Response, StatusCode};
use prost::Message;

/// How many characters of a collector's message go into the log.
const MAX_MESSAGE_CHARS: usize = 300;

/// `ExportTraceServiceResponse` and `ExportMetricsServiceResponse`, which have the same fields.
#[derive(Message)]
struct ExportResponse {
    #[prost(message, optional, tag = "1")]
    partial_success: Option<PartialSuccess>,
}

#[derive(Message)]
pub(crate) struct PartialSuccess {
    /// The number of rejected spans or data points. If it is 0, the message is only a warning.
    #[prost(int64, tag = "1")]
    pub(crate) rejected: i64,
    #[prost(string, tag = "2")]
    pub(crate) message: String,
}

/// `google.rpc.Status`, the body of a refusal.
#[derive(Message)]
struct Status {
    #[prost(string, tag = "2")]
    message: String,
}

/// Returns the collector's objection to an export that it accepted.
pub(crate) fn partial_success(response: &Response<Bytes>) -> Option<PartialSuccess> {
    let PartialSuccess { rejected, message } =
        ExportResponse::decode(response.body().as_ref()).ok()?.partial_success?;
    (rejected != 0 || !message.is_empty())
        .then(|| PartialSuccess { rejected, message: shorten(&message) })
}

/// Describes why the collector refused an export.
pub(crate) fn refusal(response: &Response<Bytes>) -> String {
    let status = response.status();
    let may_quote_credentials = matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
    match Status::decode(response.body().as_ref()) {
        Ok(Status { message }) if !message.is_empty() && !may_quote_credentials => {
            format!("status {status}: {}", shorten(&message))
        }
        _ => format!("status {status}"),
    }
}

fn shorten(message: &str) -> String {
    message.chars().take(MAX_MESSAGE_CHARS).collect()
}
