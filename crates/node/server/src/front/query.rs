//! AWS's query protocol, for IAM and STS: a form in the body or URL, and a response in XML or JSON.
//! The SigV4 credential scope names the service, and the parameter `Action` names the operation.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};
use keystead_api::Error;
use keystead_api::query::{self, Fault, FaultCode, Params, ResponseFormat, messages};
use keystead_auth::context::RequestContext;
use keystead_auth::credentials::Credentials;
use keystead_auth::token_proof;
use keystead_crypto::bearer_token;
use keystead_iam::service::Service;
use keystead_sigv4::{QuerySignature, scoped_region, scoped_service};
use keystead_types::RequestId;
use tonic::body::Body;

use super::Frontend;
use super::request::HttpRequest;
use super::response::{add_common_headers, full_response};
use super::routes::is_form;

pub(super) async fn serve(
    front: &Frontend,
    request: HttpRequest,
    context: &mut RequestContext,
) -> Response<Body> {
    let HttpRequest { mut received, body, .. } = request;
    let head = &received.head;
    let (request_id, format) = (context.request_id, response_format(&head.headers));
    let (form, presigned) = match parse_form(head, body.as_ref()) {
        Ok((form, presigned)) => (Ok(form), presigned),
        Err(fault) => (Err(fault), None),
    };
    let action = form.as_ref().ok().and_then(|form| form.get("Action")).unwrap_or_default();
    let scope_part = |at| presigned.as_ref().map(|presigned| presigned.credential_part(at));
    let service = Service::for_request(
        scope_part(3).unwrap_or_else(|| scoped_service(&head.headers)),
        action,
    );
    // Clients sign IAM and global STS requests for us-east-1. This node may not serve that Region.
    let scope = scope_part(2).flatten().or_else(|| scoped_region(&head.headers));
    let region =
        front.regions.signed_or_default(|| scope.filter(|_| !front.regions.share_iam())).await;
    received.presigned = presigned;
    received.set_body(body.unwrap_or_default());
    context.credentials = Credentials::Signature(received);
    let result = match region {
        Some(region) => service.invoke(&region.server, &region.audit, context, form, format).await,
        None => Err(messages::internal()),
    };
    let mut response = match result {
        Ok(body) => respond(StatusCode::OK, format, body, Some(request_id)),
        Err(fault) => fault_response(service, format, &fault, Some(request_id)),
    };
    if front.regions.default().is_some_and(|region| token_proof::is_expected(&region.server)) {
        response
            .headers_mut()
            .insert(bearer_token::PROOF_EXPECTED_HEADER, HeaderValue::from_static("true"));
    }
    response
}

/// Parses the parameters of a request, and the signature of a presigned URL. A `+` in the URL stays
/// a plus sign and does not become a space, because SigV4 reads it that way.
fn parse_form(
    head: &Parts,
    body: Result<&Bytes, &Error>,
) -> Result<(Params, Option<QuerySignature>), Fault> {
    let body = body.map_err(Error::clone)?;
    let malformed =
        |error: query::FormError| Fault::new(FaultCode::MalformedInput, error.to_string());
    let text = head.uri.query().unwrap_or_default().replace('+', "%2B");
    if head.method != Method::GET {
        let mut form = query::parse(body).map_err(malformed)?;
        form.add_url_query(&text).map_err(malformed)?;
        return Ok((form, None));
    }
    let form = query::parse(text.as_bytes()).map_err(malformed)?;
    if is_form(&head.headers) {
        form.check_body_of_get(body).map_err(malformed)?;
    }
    let presigned = QuerySignature::parse(&form).map_err(Error::from)?;
    Ok((form, presigned))
}

fn response_format(headers: &HeaderMap) -> ResponseFormat {
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let accepted = accepted.unwrap_or_default();
    let is_json = accepted.contains("application/json") && !accepted.contains("xml");
    if is_json { ResponseFormat::Json } else { ResponseFormat::Xml }
}

/// Builds the error response of a node that cannot serve requests.
pub(super) fn unavailable_response(
    headers: &HeaderMap,
    error: Error,
    request_id: Option<RequestId>,
) -> Response<Body> {
    let service = Service::for_request(scoped_service(headers), "");
    fault_response(service, response_format(headers), &error.into(), request_id)
}

fn fault_response(
    service: &Service,
    format: ResponseFormat,
    fault: &Fault,
    request_id: Option<RequestId>,
) -> Response<Body> {
    let id = request_id.as_ref().map(ToString::to_string).unwrap_or_default();
    let status = StatusCode::from_u16(fault.http_status());
    let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    respond(status, format, format.encode_fault(fault, service.namespace, &id), request_id)
}

fn respond(
    status: StatusCode,
    format: ResponseFormat,
    body: String,
    request_id: Option<RequestId>,
) -> Response<Body> {
    let mut response = full_response(status, format.content_type(), Bytes::from(body));
    add_common_headers(&mut response, request_id);
    response
}
