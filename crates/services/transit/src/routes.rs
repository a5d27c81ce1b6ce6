//! Takes a request of HTTP, and writes the reply.

use std::io::Write;

use bytes::Bytes;
use http::Method;
use http::request::Parts;
use keystead_api::Error;
use keystead_auth::context::RequestContext;
use keystead_auth::transit_input::TRANSIT_PROTOCOL;
use keystead_state_machine::proto::MountRecord;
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
    // The status of any failure depends on the addressee, so that is found first.
    let addressee = find_addressee(&call, &head.method, &path).await;
    let is_kv_write = match addressee {
        Ok(Addressee::KvMount(_)) | Err(_) => failed_writes::is_kv_write(&head.method, whole_path),
        Ok(Addressee::MisdirectedKvWrite(_)) => true,
        Ok(Addressee::Other { .. }) => false,
    };
    let answer = async {
        let addressee = addressee?;
        let body = body?;
        let is_kv = matches!(addressee, Addressee::KvMount(_));
        let (verb, mut fields) = read(services, head, &body, is_kv)?;
        let request = match addressee {
            Addressee::KvMount(mount) => {
                let request = KvRequest::read(*mount, head, verb, &path, &mut fields, &body)?;
                Request::Kv(Box::new(request))
            }
            Addressee::MisdirectedKvWrite(cause) => return Err(Fault::new(404, cause)),
            Addressee::Other { is_transit_mount } => {
                Request::read(&call, verb, (&path, is_transit_mount), &mut fields)?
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
    Reply::of_fault(if is_kv_write { failed_writes::with_noticed_status(fault) } else { fault })
}

/// What the path of a request names.
enum Addressee {
    KvMount(Box<MountRecord>),
    /// No route matches, and this is the likely cause.
    MisdirectedKvWrite(&'static str),
    Other {
        is_transit_mount: bool,
    },
}

async fn find_addressee(
    call: &Call<'_>,
    method: &Method,
    path: &[&str],
) -> Result<Addressee, Error> {
    if let Some(name) = kv::mount_in(method, path)
        && let Some(mount) = Box::pin(call.kv_mount(name)).await?
    {
        return Ok(Addressee::KvMount(Box::new(mount)));
    }
    let is_transit_mount = call.is_mount(path.first().copied().unwrap_or_default()).await?;
    if !is_transit_mount && let Some(cause) = failed_writes::misdirection(call, method, path) {
        return Ok(Addressee::MisdirectedKvWrite(cause));
    }
    Ok(Addressee::Other { is_transit_mount })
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
        let keeps_status =
            !headers::is_form(&head.headers) && failed_writes::vault_also_rejects_json(body);
        if keeps_status { fault.keeping_status() } else { fault }
    })
}
