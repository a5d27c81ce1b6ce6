//! Counts and checks the responses to mutated requests (invalid fields) and damaged HTTP bytes.

use std::collections::{BTreeMap, BTreeSet};

use super::calls::GeneratedCall;
use crate::checks::CheckReport;
use crate::client::Reply;
use crate::damage;
use crate::grpc::GrpcResponse;

const MAX_FAILURES_SHOWN: usize = 10;

/// Errors that do not show whether the service could decode the body.
const INCONCLUSIVE_ERRORS: &[&str] = &[
    "IncompleteSignature",
    "IncompleteSignatureException",
    "InvalidSignatureException",
    "MissingAuthenticationTokenException",
    "UnrecognizedClientException",
    "AccessDeniedException",
    "UnknownOperationException",
    "ThrottlingException",
    "RequestEntityTooLarge",
];

/// The decoder's error message over gRPC. Any other SerializationException is a framing error.
const GRPC_DECODE_ERROR: &str = "The request body is not a valid message.";
const DECODER_ERRORS: &[&str] = &["SerializationException", "ValidationException"];

const AUTHENTICATION_ERRORS: &[&str] =
    &["InvalidSignatureException", "IncompleteSignatureException", "UnrecognizedClientException"];

#[derive(Default)]
pub(super) struct ResponseCounts {
    json: MutatedRequestCounts,
    grpc: MutatedRequestCounts,
    damaged_requests: BTreeMap<String, usize>,
    /// The count and one example of each kind of failure.
    failures: BTreeMap<String, (usize, String)>,
}

/// The responses to mutated requests in one wire format.
#[derive(Default)]
struct MutatedRequestCounts {
    codes: BTreeMap<String, usize>,
    /// Operations whose decoder rejected at least one body.
    decode_failed_ops: BTreeSet<String>,
    /// Operations whose decoder accepted at least one body.
    decoded_ops: BTreeSet<String>,
}

impl ResponseCounts {
    /// Records the response to a mutated AWS JSON request. `describe` formats the request.
    pub(super) fn record_json(
        &mut self,
        operation: &str,
        reply: &Reply,
        describe: impl Fn() -> String,
    ) {
        let code = reply.code();
        if reply.status >= 500 || AUTHENTICATION_ERRORS.contains(&code.as_str()) {
            self.record_failure(&code, describe());
        }
        self.json.record(operation, code);
    }

    /// Records the response to a mutated gRPC request.
    pub(super) fn record_grpc(
        &mut self,
        operation: &str,
        call: &GeneratedCall,
        answer: &GrpcResponse,
        describe: impl Fn() -> String,
    ) {
        let code = answer.code();
        let rejected = call.has_valid_token && AUTHENTICATION_ERRORS.contains(&code.as_str());
        if answer.is_server_error() || rejected {
            self.record_failure(
                &format!("{code} ({}) over gRPC", answer.error_message()),
                describe(),
            );
        }
        if call.known_method
            && code == "SerializationException"
            && answer.error_message() != GRPC_DECODE_ERROR
        {
            self.grpc.count_code(format!("{code} (frame)"));
        } else if call.known_method {
            self.grpc.record(operation, code);
        } else {
            if code != "UnknownOperationException" {
                self.record_failure(&format!("{code} for an unknown method"), describe());
            }
            self.grpc.count_code(format!("{code} (unknown method)"));
        }
    }

    pub(super) fn record_damaged(&mut self, answer: &[u8], describe: impl Fn() -> String) {
        let kind = damage::classify_response(answer);
        let status = kind.strip_prefix("HTTP ").or_else(|| kind.strip_prefix("HTTP/2 "));
        if status.is_some_and(|status| status.starts_with('5')) || kind.contains("INTERNAL_ERROR") {
            let text = String::from_utf8_lossy(answer);
            self.record_failure(&kind, format!("{}: {}", text.escape_debug(), describe()));
        }
        *self.damaged_requests.entry(kind).or_default() += 1;
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.json.merge(other.json);
        self.grpc.merge(other.grpc);
        merge(&mut self.damaged_requests, other.damaged_requests);
        for (kind, (count, example)) in other.failures {
            self.failures.entry(kind).or_insert((0, example)).0 += count;
        }
    }

    /// Records a failure. Failures whose texts differ only in their digits count as one kind.
    fn record_failure(&mut self, text: &str, describe: String) {
        let kind = text.split(|letter: char| letter.is_ascii_digit()).collect();
        self.failures.entry(kind).or_insert((0, describe)).0 += 1;
    }

    /// Adds a violation for each kind of failure, and for each operation whose decoder never
    /// accepted a body or never rejected one.
    pub(super) fn report_violations(&self, operations: &[&str], outcome: &mut CheckReport) {
        for (kind, (count, example)) in self.failures.iter().take(MAX_FAILURES_SHOWN) {
            outcome.add_violation(format!("{kind}, {count} times, such as for {example}"));
        }
        outcome.require(self.failures.len() <= MAX_FAILURES_SHOWN, || {
            format!("{} kinds of failures in all", self.failures.len())
        });
        for (wire, mutated) in [("AWS JSON", &self.json), ("gRPC", &self.grpc)] {
            mutated.report_violations(wire, operations, outcome);
        }
    }

    pub(super) fn summary(&self) -> String {
        let (json, json_codes) = total_and_summary(&self.json.codes);
        let (grpc, grpc_codes) = total_and_summary(&self.grpc.codes);
        let (damaged, kinds) = total_and_summary(&self.damaged_requests);
        format!(
            "{json} mutated before signing ({json_codes}); {grpc} mutated over gRPC \
             ({grpc_codes}); {damaged} damaged ({kinds}); {} operations reached over AWS JSON, {} \
             over gRPC",
            self.json.decode_failed_ops.len(),
            self.grpc.decode_failed_ops.len(),
        )
    }
}

impl MutatedRequestCounts {
    fn record(&mut self, operation: &str, code: String) {
        if DECODER_ERRORS.contains(&code.as_str()) {
            self.decode_failed_ops.insert(operation.to_owned());
        } else if !INCONCLUSIVE_ERRORS.contains(&code.as_str())
            && !code.starts_with("HTTP")
            && !code.starts_with("gRPC")
        {
            self.decoded_ops.insert(operation.to_owned());
        }
        self.count_code(code);
    }

    fn count_code(&mut self, code: String) {
        *self.codes.entry(code).or_default() += 1;
    }

    fn merge(&mut self, other: Self) {
        merge(&mut self.codes, other.codes);
        self.decode_failed_ops.extend(other.decode_failed_ops);
        self.decoded_ops.extend(other.decoded_ops);
    }

    fn report_violations(&self, wire: &str, operations: &[&str], outcome: &mut CheckReport) {
        for name in operations {
            outcome.require(self.decode_failed_ops.contains(*name), || {
                format!("no body over {wire} reached the decoder of {name} and was refused there")
            });
            outcome.require(self.decoded_ops.contains(*name), || {
                format!("no body over {wire} got beyond the decoder of {name}")
            });
        }
    }
}

fn merge(counts: &mut BTreeMap<String, usize>, others: BTreeMap<String, usize>) {
    for (code, count) in others {
        *counts.entry(code).or_default() += count;
    }
}

fn total_and_summary(counts: &BTreeMap<String, usize>) -> (usize, String) {
    let texts: Vec<String> = counts.iter().map(|(code, count)| format!("{code} {count}")).collect();
    (counts.values().sum(), texts.join(", "))
}

#[cfg(test)]
mod tests {
    use http::Request;
    use tonic::{Code, Status};

    use super::*;

    fn violations_for(status: Status, known_method: bool, has_valid_token: bool) -> Vec<String> {
        let request = Request::new(http_body_util::Full::default());
        let call = GeneratedCall { request, known_method, has_valid_token };
        let answer =
            GrpcResponse { http_status: 200, status: Some(status), ..GrpcResponse::default() };
        let mut counts = ResponseCounts::default();
        counts.record_grpc("Encrypt", &call, &answer, || "bytes".into());
        let mut outcome = CheckReport::default();
        counts.report_violations(&[], &mut outcome);
        outcome.violations
    }

    #[test]
    fn grpc_server_errors_are_violations() {
        for code in [Code::Internal, Code::Unknown, Code::Unavailable, Code::DataLoss] {
            let violations = violations_for(Status::new(code, "flag 7 of 9"), true, true);
            let said = format!("gRPC {code:?} (flag  of ) over gRPC, 1 times, such as for bytes");
            assert_eq!(violations, [said]);
        }
        assert!(violations_for(Status::invalid_argument(""), true, true).is_empty());
        assert!(violations_for(Status::out_of_range(""), true, true).is_empty());
    }

    /// Returns a status whose details hold an `ErrorInfo` with this reason.
    fn status_with_reason(code: Code, reason: &str) -> Status {
        let field = |tag: u8, value: &[u8]| {
            let length = u8::try_from(value.len()).unwrap();
            [&[tag, length][..], value].concat()
        };
        let info = field(0x0a, reason.as_bytes());
        Status::with_details(code, "", field(0x1a, &field(0x12, &info)).into())
    }

    #[test]
    fn unknown_method_must_return_unknown_operation_exception() {
        let unknown = status_with_reason(Code::Unimplemented, "UnknownOperationException");
        assert!(violations_for(unknown, false, true).is_empty());
        assert_eq!(violations_for(Status::unimplemented(""), false, true).len(), 1);
        assert_eq!(violations_for(Status::ok(""), false, true).len(), 1);
        assert_eq!(violations_for(Status::invalid_argument(""), false, true).len(), 1);
    }

    #[test]
    fn every_operation_must_be_exercised_over_json_and_grpc() {
        let mut outcome = CheckReport::default();
        ResponseCounts::default().report_violations(&["Encrypt"], &mut outcome);
        assert_eq!(outcome.violations.len(), 4, "{:?}", outcome.violations);
    }
}
