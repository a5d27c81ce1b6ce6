//! The spans of a request. They record only constants and the request id, so that no caller input
//! and no secret can reach the collector.

use std::collections::HashMap;
use std::sync::OnceLock;

use keystead_types::RequestId;
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::{Span, SpanKind, Status, TraceContextExt, Tracer};
use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::SdkTracer;

/// The W3C Trace Context header. Keystead ignores the related `tracestate`, which is free text.
pub const TRACEPARENT_HEADER: &str = "traceparent";

static TRACER: OnceLock<SdkTracer> = OnceLock::new();

pub(crate) fn enable(tracer: SdkTracer) {
    TRACER.get_or_init(|| tracer);
}

/// The root span of a request on this node. Holds `None` if the request is not traced.
#[derive(Debug)]
pub struct RequestTrace(Option<Context>);

impl RequestTrace {
    /// Starts the span, as a child of the caller's span if `traceparent` names one.
    pub fn start(traceparent: Option<&str>) -> Self {
        let Some(tracer) = TRACER.get() else { return Self(None) };
        let carrier: HashMap<_, _> = traceparent
            .map(|value| (TRACEPARENT_HEADER.to_owned(), value.to_owned()))
            .into_iter()
            .collect();
        let parent = TraceContextPropagator::new().extract_with_context(&Context::new(), &carrier);
        let builder = tracer.span_builder("request").with_kind(SpanKind::Server);
        let span = builder.start_with_context(tracer, &parent);
        Self(span.is_recording().then(|| parent.with_span(span)))
    }

    /// Starts a child span, which ends when the returned value is dropped.
    #[must_use]
    pub fn child_span(&self, name: &'static str) -> impl Send + use<> {
        let traced = self.0.as_ref().zip(TRACER.get());
        traced.map(|(request, tracer)| Box::new(tracer.start_with_context(name, request)))
    }

    /// Ends the span, with the request's error code if it failed.
    pub fn end(
        &self,
        service: &'static str,
        operation: &'static str,
        id: RequestId,
        error: Option<&'static str>,
    ) {
        let Some(span) = self.0.as_ref().map(Context::span) else { return };
        span.update_name(format!("{service}/{operation}"));
        span.set_attributes([
            KeyValue::new("rpc.system", "aws-api"),
            KeyValue::new("rpc.service", service),
            KeyValue::new("rpc.method", operation),
            KeyValue::new("aws.request_id", id.to_string()),
        ]);
        if let Some(code) = error {
            span.set_attribute(KeyValue::new("error.type", code));
            span.set_status(Status::error(code));
        }
        span.end();
    }
}
