//! Takes a request of HTTP, and writes the reply.

use std::io::Write;

use bytes::Bytes;
use http::request::Parts;
use keystead_api::Error;
use keystead_auth::context::RequestContext;
use keystead_auth::transit_input::TRANSIT_PROTOCOL;
use keystead_types::RequestId;
use serde_json::{Map, Value, json};

use crate::call::{Call, Output, Services};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::kv::{self, KvRequest, failed_writes};
use crate::request::Request;
use crate::verb::{Verb, wrong_method};
use crate::{headers, parameters, sign_in, tokens};

pub const PATH_PREFIX: &str = "/v1/";
const ALIAS_HINT: &str = ". A policy cannot allow the use of a key by the ARN of its alias: use the \
                          resource * with the condition key kms:ResourceAliases";
const MAX_SEGMENTS: usize = 8;
const USUAL_REPLY_BYTES: usize = 512;

pub struct Reply {
    pub status: u16,
    /// JSON, or empty.
    pub body: Bytes,
}

impl Reply {
    pub(crate) fn new(status: u16, body: &Value) -> Self {
        Self { status, body: serde_json::to_vec(body).unwrap_or_default().into() }
    }

    fn of_output(id: RequestId, output: Output, warnings: &[&str]) -> Self {
        let (mut at_top, mut data_text) = (Map::new(), None);
        let (status, data, auth) = match output {
            Output::None if warnings.is_empty() => return Self { status: 204, body: Bytes::new() },
            // Otherwise a misspelt setting would seem to have been set.
            Output::None => (200, Value::Null, Value::Null),
            Output::Data(status, data) => (status, data, Value::Null),
            Output::DataText(text) => {
                data_text = Some(text);
                (200, Value::Null, Value::Null)
            }
            Output::DataAlsoAtTop(members) => {
                at_top.clone_from(&members);
                (200, members.into(), Value::Null)
            }
            Output::Auth(auth) => (200, Value::Null, auth),
        };
        let mut body = Vec::with_capacity(USUAL_REPLY_BYTES);
        // A vector takes all bytes, and each of these values can be written.
        let _ = write!(body, r#"{{"request_id":"{id}","lease_id":"","renewable":false,"#);
        let warnings = json!((!warnings.is_empty()).then_some(warnings));
        body.extend_from_slice(br#""lease_duration":0,"data":"#);
        match data_text {
            Some(text) => body.extend_from_slice(text.as_bytes()),
            None => _ = serde_json::to_writer(&mut body, &data),
        }
        for (before, value) in
            [(r#","wrap_info":null,"warnings":"#, &warnings), (r#","auth":"#, &auth)]
        {
            body.extend_from_slice(before.as_bytes());
            let _ = serde_json::to_writer(&mut body, value);
        }
        for (name, value) in at_top {
            let _ = write!(body, ",{}:{value}", Value::from(name));
        }
        body.push(b'}');
        Self { status, body: body.into() }
    }

    pub(crate) fn of_fault(Fault { status, message, .. }: Fault) -> Self {
        Self::new(
            status,
            &json!({ "errors": Some(message).filter(|it| !it.is_empty()).as_slice() }),
        )
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Self {
        Self::of_fault(error.into())
    }
}

/// The future must be polled to its end, like that of `Kms::invoke`.
pub async fn serve(
    services: Services<'_>,
    head: &Parts,
    body: Result<Bytes, Error>,
    context: &mut RequestContext,
) -> Reply {
    // A request can make several changes, so it cannot be the retry of one.
    (context.protocol, context.invocation) = (Some(TRANSIT_PROTOCOL), None);
    let whole_path = head.uri.path().strip_prefix(PATH_PREFIX).unwrap_or_default();
    let path = Vec::from_iter(whole_path.trim_end_matches('/').splitn(MAX_SEGMENTS, '/'));
    let token = headers::token(&head.headers);
    let is_login = sign_in::is_login(&path);
    if !is_login {
        context.credentials = tokens::credentials(token);
    }
    let call = Call::new(services, context);
    // The mount decides the status of any failure, so it is found first.
    let kv_mount = match kv::mount_in(&head.method, &path) {
        Some(name) => Box::pin(call.kv_mount(name)).await,
        None => Ok(None),
    };
    let may_be_kv = !matches!(kv_mount, Ok(None));
    let answer = async {
        let body = body?;
        let (verb, mut fields) = read(services, head, &body, may_be_kv)?;
        let request = match kv_mount? {
            Some(mount) => {
                let request = KvRequest::read(mount, (head, verb), &path, &mut fields, &body)?;
                Request::Kv(Box::new(request))
            }
            None => {
                let is_mount = call.is_mount(path.first().copied().unwrap_or_default()).await?;
                if !is_mount && let Some(cause) = failed_writes::misdirection(&call, head, &path) {
                    return Err(Fault::new(404, cause));
                }
                Request::read(&call, verb, (&path, is_mount), &mut fields)?
            }
        };
        drop(body);
        let (warnings, uses_key) = (fields.into_warnings(), request.uses_key());
        match request.run(&call, token).await {
            Err(mut fault) if uses_key && fault.is_denial() => {
                fault.message = format!("{}{ALIAS_HINT}", fault.message.trim_end_matches('.'));
                Err(fault)
            }
            output => Ok((output?, warnings)),
        }
    };
    let fault = match answer.await {
        Ok((output, warnings)) => {
            let warnings = warnings.iter().map(String::as_str).chain(call.warning.get().copied());
            return Reply::of_output(context.request_id, output, &Vec::from_iter(warnings));
        }
        Err(fault) if is_login || headers::has_inline_login(&head.headers) => {
            call.refuse_login(fault).await
        }
        Err(fault) => call.refuse(fault).await,
    };
    if (may_be_kv && failed_writes::is_kv_write(&head.method, whole_path))
        || failed_writes::misdirection(&call, head, &path).is_some()
    {
        return Reply::of_fault(failed_writes::with_noticed_status(fault));
    }
    Reply::of_fault(fault)
}

fn read(
    services: Services<'_>,
    head: &Parts,
    body: &[u8],
    is_kv: bool,
) -> Result<(Verb, Fields), Fault> {
    headers::check(&head.headers)?;
    let query = head.uri.query().unwrap_or_default();
    (services.reserve)(Fields::memory_for(body, query)?)?;
    let mut query = Fields::of_query(query)?;
    match head.method.as_str() {
        "POST" | "PUT" | "PATCH" if is_kv => Ok((Verb::Write, read_kv_body(head, body, query)?)),
        "POST" | "PUT" => Ok((Verb::Write, Fields::of_body(body, query, parameters::is_known)?)),
        "DELETE" => Ok((Verb::Delete, query)),
        method @ ("GET" | "LIST") => {
            let given: parameters::Read = query.take();
            let is_list = given.list.flag()? == Some(true) || method == "LIST";
            Ok((if is_list { Verb::List } else { Verb::Read }, query))
        }
        _ => Err(wrong_method()),
    }
}

fn read_kv_body(head: &Parts, body: &[u8], query: Fields) -> Result<Fields, Fault> {
    Fields::of_body(body, query, parameters::is_known).map_err(|fault| {
        let is_like_vault =
            !headers::is_form(&head.headers) && failed_writes::is_no_json_for_vault(body);
        if is_like_vault { fault.like_vault() } else { fault }
    })
}
