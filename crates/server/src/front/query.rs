//! The query protocol: a form in the body or URL, and a response in XML or JSON. The credential
//! scope names the service, and the parameter `Action` names the operation.

use std::time::Instant;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use keystead_access::authenticate::{self, AuthenticationError};
use keystead_access::caller::Caller;
use keystead_access::pipeline::{self, Attempt, RequestHandler};
use keystead_access::record::Record;
use keystead_access::request::WireRequest;
use keystead_access::token_proof;
use keystead_api::Error;
use keystead_api::query::{
    self, Fault, FaultCode, Format, IAM_NAMESPACE, Params, STS_NAMESPACE, messages,
};
use keystead_api::sigv4::{Presigned, scoped_service};
use keystead_iam::query_call::{AttemptResult, Handler, QueryCall, UnsignedCall, UnsignedHandler};
use keystead_iam::{iam, sts, unsupported};
use keystead_region::region::RegionServer;
use keystead_region::sigv4::Rejection;
use keystead_region::throttle::Class;
use keystead_state::View;
use keystead_types::RequestId;
use tonic::body::Body;

use super::{Front, add_common_headers, full_response, scoped_region};

/// The handler of an action.
#[derive(Clone, Copy)]
enum ActionHandler {
    /// Runs after the caller is authenticated.
    Signed(Handler),
    /// Runs without authentication.
    Unsigned(UnsignedHandler),
}

/// The AWS name of an action, and its handler.
type Action = (&'static str, ActionHandler);

/// A service that uses the query protocol.
pub(super) struct Service {
    /// The service name in SigV4 credential scopes.
    scope: &'static str,
    /// The `eventSource` of audit records.
    source: &'static str,
    namespace: &'static str,
    /// The implemented actions that need a signature.
    implemented: &'static [(&'static str, Handler)],
    /// The implemented actions that need no signature.
    unsigned: &'static [(&'static str, UnsignedHandler)],
    /// Finds the handler that rejects an AWS action that Keystead does not support.
    find_unsupported: fn(&str) -> Option<(&'static str, Handler)>,
}

pub(super) static STS: Service = Service {
    scope: "sts",
    source: "sts.amazonaws.com",
    namespace: STS_NAMESPACE,
    implemented: sts::OPERATIONS,
    unsigned: sts::UNSIGNED_OPERATIONS,
    find_unsupported: unsupported::sts_handler,
};

static IAM: Service = Service {
    scope: "iam",
    source: "iam.amazonaws.com",
    namespace: IAM_NAMESPACE,
    implemented: iam::OPERATIONS,
    unsigned: &[],
    find_unsupported: unsupported::iam_handler,
};

impl Service {
    /// Selects the service by the credential scope or, failing that, by the action.
    fn of(scope: Option<&str>, action: &str) -> &'static Self {
        match scope {
            Some("sts") => &STS,
            Some("iam") => &IAM,
            _ if IAM.find(action).is_some() => &IAM,
            _ => &STS,
        }
    }

    /// Rejects callers that may not use this service. Temporary credentials of a user or root user
    /// cannot call IAM, because there is no multi-factor authentication.
    ///
    /// A service principal has no IAM entities, and a request made via a service may only use keys.
    fn check_caller(&self, caller: &Caller) -> Result<(), AuthenticationError> {
        let service = caller.principal.service().is_some();
        if (service && self.scope == IAM.scope) || caller.via().is_some() {
            return Err(Rejection::InvalidToken.into());
        }
        let of_user = caller.session.as_ref().is_some_and(|session| !session.is_role_session());
        if of_user && self.scope == IAM.scope {
            return Err(Rejection::InvalidToken.into());
        }
        Ok(())
    }

    fn find(&self, action: &str) -> Option<Action> {
        if let Some((name, handler)) = self.unsigned.iter().find(|(name, _)| *name == action) {
            return Some((name, ActionHandler::Unsigned(*handler)));
        }
        let implemented = self.implemented.iter().find(|(name, _)| *name == action);
        let implemented = implemented.copied().or_else(|| (self.find_unsupported)(action));
        implemented.map(|(name, handler)| (name, ActionHandler::Signed(handler)))
    }
}

/// Returns whether a request is a GET with its parameters in the query string.
pub(super) fn is_in_url<T>(request: &Request<T>) -> bool {
    let query = request.uri().query().unwrap_or_default();
    request.method() == Method::GET && query.split('&').any(|pair| pair.starts_with("Action="))
}

pub(super) async fn serve(front: &Front, mut request: WireRequest) -> Response<Body> {
    let begun = Instant::now();
    let id = request.request_id.to_string();
    let format = format(&request.headers);
    let form = form(&mut request);
    let action = form.as_ref().ok().and_then(|form| form.get("Action")).unwrap_or_default();
    let presigned = request.presigned.as_ref();
    let scope = presigned.map_or_else(|| scoped_service(&request.headers), |it| it.scope_part(3));
    let service = Service::of(scope, action);
    let answering = answer(front, &request, (service, format), form, (&id, begun));
    let (status, body) = match answering.await {
        Ok(body) => (StatusCode::OK, body),
        Err(fault) => encode_fault(service, format, &fault, &id),
    };
    let mut response = respond(status, format, body, Some(request.request_id));
    if front.default_region().is_some_and(|region| token_proof::clients_should_send(region)) {
        response.headers_mut().insert(token_proof::HEADER, HeaderValue::from_static("true"));
    }
    response
}

/// Parses the parameters of a request. In a URL, `+` is not a space, as in SigV4 signing.
fn form(request: &mut WireRequest) -> Result<Params, Fault> {
    if let Some(body_error) = request.body_error.take() {
        return Err(body_error.into());
    }
    let malformed =
        |error: query::FormError| Fault::new(FaultCode::MalformedInput, error.to_string());
    if request.method != Method::GET {
        return query::parse(&request.body).map_err(malformed);
    }
    let text = request.uri.query().unwrap_or_default().replace('+', "%2B");
    let form = query::parse(text.as_bytes()).map_err(malformed)?;
    request.presigned =
        Presigned::read(&form).map_err(|rejection| Fault::from(Error::from(rejection)))?;
    Ok(form)
}

fn format(headers: &HeaderMap) -> Format {
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let accepted = accepted.unwrap_or_default();
    let is_json = accepted.contains("application/json") && !accepted.contains("xml");
    if is_json { Format::Json } else { Format::Xml }
}

/// Builds the error response of a node that cannot serve requests.
pub(super) fn unavailable(
    headers: &HeaderMap,
    error: Error,
    request_id: Option<RequestId>,
) -> Response<Body> {
    let id = request_id.as_ref().map(ToString::to_string).unwrap_or_default();
    let (service, format) = (Service::of(scoped_service(headers), ""), format(headers));
    let (status, body) = encode_fault(service, format, &error.into(), &id);
    respond(status, format, body, request_id)
}

fn encode_fault(
    service: &Service,
    format: Format,
    fault: &Fault,
    id: &str,
) -> (StatusCode, String) {
    let status = StatusCode::from_u16(fault.http_status());
    let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, format.fault(fault, service.namespace, id))
}

fn respond(
    status: StatusCode,
    format: Format,
    body: String,
    request_id: Option<RequestId>,
) -> Response<Body> {
    let mut response = full_response(status, format.content_type(), Bytes::from(body));
    add_common_headers(&mut response, request_id);
    response
}

/// Executes an action and writes its audit record.
pub(super) async fn answer(
    front: &Front,
    request: &WireRequest,
    (service, format): (&Service, Format),
    form: Result<Params, Fault>,
    (id, begun): (&str, Instant),
) -> Result<String, Fault> {
    // Global services are signed for us-east-1, which this node may not serve.
    let region = scoped_region(front, request).or_else(|| front.default_region());
    let region = region.ok_or_else(messages::internal)?;
    let found = form.and_then(|form| {
        let action = form.get("Action").unwrap_or_default();
        let found = service.find(action).ok_or_else(|| messages::invalid_action(action));
        found.map(|(name, handler)| (form, name, handler))
    });
    let name = found.as_ref().map_or("Unknown", |(_, name, _)| *name);
    let mut record = request.start_record(service.source, name, region.name());
    let result = match found {
        Ok((form, _, handler)) => {
            let query = Query { region, request, service, form: &form, id, format, handler };
            pipeline::run(&query, region, request, &mut record).await
        }
        Err(fault) => Err(fault),
    };
    pipeline::audit_and_finish(&front.audit, request, begun, record, result).await
}

/// One IAM or STS request in the request pipeline.
struct Query<'a> {
    region: &'a RegionServer,
    request: &'a WireRequest,
    service: &'a Service,
    form: &'a Params,
    id: &'a str,
    format: Format,
    handler: ActionHandler,
}

impl RequestHandler for Query<'_> {
    type Response = String;
    type Fault = Fault;

    fn authenticate(&self, view: &View) -> Result<Option<Caller>, Fault> {
        if matches!(self.handler, ActionHandler::Unsigned(_)) {
            return Ok(None);
        }
        let Self { region, request, service, .. } = self;
        let caller =
            authenticate::authenticate_global_service(request, region, view, service.scope)?;
        Ok(Some(caller))
    }

    async fn execute(&self, admitted: Attempt, record: &mut Record) -> AttemptResult {
        let Self { region, request, form, id, format, .. } = *self;
        let Attempt { view, caller, is_first } = admitted;
        let (handler, caller) = match (self.handler, caller) {
            (ActionHandler::Signed(handler), Some(caller)) => (handler, caller),
            (ActionHandler::Signed(_), None) => return Err(messages::internal().into()),
            (ActionHandler::Unsigned(handler), _) => {
                return handler(&UnsignedCall { region, request, id, format, form, view }, record)
                    .await;
            }
        };
        self.service.check_caller(&caller).map_err(Fault::from)?;
        let account = caller.principal.account();
        if is_first {
            region.throttle.charge(account, Class::Iam).map_err(Fault::from)?;
        }
        let _admitted = region.throttle.admit(account).map_err(Fault::from)?;
        handler(&QueryCall { region, request, id, format, form, view, caller }, record).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signed_for(service: &str) -> HeaderMap {
        let scope = format!("AKIDEXAMPLE/20150830/us-east-1/{service}/aws4_request");
        let header = format!("AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host, Signature=");
        HeaderMap::from_iter([(header::AUTHORIZATION, header.parse().unwrap())])
    }

    #[test]
    fn service_is_selected_by_credential_scope_then_by_action() {
        for (headers, action, scope) in [
            (signed_for("iam"), "ListUsers", "iam"),
            (signed_for("iam"), "GetCallerIdentity", "iam"),
            (signed_for("sts"), "ListUsers", "sts"),
            (signed_for("sts"), "", "sts"),
            (signed_for("kms"), "ListUsers", "iam"),
            (HeaderMap::new(), "ListUsers", "iam"),
            (HeaderMap::new(), "GetCallerIdentity", "sts"),
            (HeaderMap::new(), "", "sts"),
        ] {
            assert_eq!(Service::of(scoped_service(&headers), action).scope, scope, "{action}");
        }
    }

    #[test]
    fn action_lookup_is_per_service_and_case_sensitive() {
        assert!(STS.find("GetCallerIdentity").is_some());
        assert!(IAM.find("GetCallerIdentity").is_none());
        assert!(IAM.find("ListUsers").is_some());
        for action in ["ListUsers", "getCallerIdentity", ""] {
            assert!(STS.find(action).is_none(), "{action}");
        }
    }
}
