//! Selects the route of a request, and writes the reply.

use std::io::Write;

use bytes::Bytes;
use http::request::Parts;
use keystead_access::context::RequestContext;
use keystead_api::Error;
use keystead_types::RequestId;
use serde_json::{Value, json};

use crate::call::{Call, Output, Services};
use crate::encryption::{Decrypt, Encrypt, Rewrap, data_key};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::macs::Hmac;
use crate::signatures::{Sign, Verify};
use crate::{batch, keys, random, sign_in, tokens};

pub const PATH_PREFIX: &str = "/v1/";
const PROTOCOL: &str = "transit";
/// To ignore one of these would send a secret in clear, or use another tenant's key.
const REFUSED_HEADERS: [&str; 2] = ["x-vault-wrap-ttl", "x-vault-namespace"];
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

    fn of_output(id: RequestId, output: Output, warning: Option<String>) -> Self {
        let (status, data, auth) = match output {
            Output::None => return Self { status: 204, body: Bytes::new() },
            Output::Data(status, data) => (status, data, Value::Null),
            Output::Auth(auth) => (200, Value::Null, auth),
        };
        let mut body = Vec::with_capacity(USUAL_REPLY_BYTES);
        // A vector takes all bytes, and each of these values can be written.
        let _ = write!(body, r#"{{"request_id":"{id}","lease_id":"","renewable":false,"#);
        let warnings = json!(warning.map(|text| [text]));
        for (before, value) in [
            (r#""lease_duration":0,"data":"#, &data),
            (r#","wrap_info":null,"warnings":"#, &warnings),
            (r#","auth":"#, &auth),
        ] {
            body.extend_from_slice(before.as_bytes());
            let _ = serde_json::to_writer(&mut body, value);
        }
        body.push(b'}');
        Self { status, body: body.into() }
    }

    fn of_fault(Fault { status, message, .. }: Fault) -> Self {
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

#[derive(Clone, Copy, PartialEq)]
enum Verb {
    Read,
    List,
    Write,
    Delete,
}

/// The future must be polled to its end, like that of `Kms::invoke`.
pub async fn serve(
    services: Services<'_>,
    head: &Parts,
    body: Result<Bytes, Error>,
    context: &mut RequestContext,
) -> Reply {
    // A request can make several changes, so it cannot be the retry of one.
    (context.protocol, context.invocation) = (Some(PROTOCOL), None);
    let path = head.uri.path().strip_prefix(PATH_PREFIX).unwrap_or_default();
    let path = Vec::from_iter(path.trim_end_matches('/').splitn(MAX_SEGMENTS, '/'));
    let (token, is_login) = (tokens::of_request(&head.headers), sign_in::is_login(&path));
    if !is_login {
        context.credentials = tokens::credentials(token);
    }
    let call = Call::new(services, context);
    let answer = async {
        let (verb, mut fields) = read(services, head, &body?)?;
        let output = match path[..] {
            _ if is_login && verb == Verb::Write => {
                Box::pin(sign_in::log_in(&call, &path, &mut fields)).await
            }
            _ if is_login => Err(wrong_method()),
            ["auth", "token", route] => {
                Box::pin(tokens::serve(&call, route, token, &mut fields)).await
            }
            _ => route(&call, verb, &path, &mut fields).await,
        };
        Ok((output?, fields.warning()))
    };
    match answer.await {
        Ok((output, warning)) => Reply::of_output(context.request_id, output, warning),
        Err(fault) if is_login => Reply::of_fault(call.refuse_login(fault).await),
        Err(fault) => Reply::of_fault(call.refuse(fault).await),
    }
}

fn read(services: Services<'_>, head: &Parts, body: &[u8]) -> Result<(Verb, Fields), Fault> {
    let is_set = |name: &&&str| head.headers.get(**name).is_some_and(|value| !value.is_empty());
    if let Some(name) = REFUSED_HEADERS.iter().find(is_set) {
        return Err(Fault::invalid(format!("the header {name} is not supported")));
    }
    match head.method.as_str() {
        "POST" | "PUT" => {
            (services.reserve)(Fields::memory_for(body)?)?;
            Ok((Verb::Write, Fields::parse(body)?))
        }
        "DELETE" => Ok((Verb::Delete, Fields::default())),
        method @ ("GET" | "LIST") => {
            let query = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
            let known = query.filter(|(name, _)| matches!(&**name, "list" | "after" | "limit"));
            let mut fields = Fields::of(known.collect())?;
            let is_list = fields.flag("list")? == Some(true) || method == "LIST";
            Ok((if is_list { Verb::List } else { Verb::Read }, fields))
        }
        _ => Err(wrong_method()),
    }
}

async fn route(
    call: &Call<'_>,
    verb: Verb,
    path: &[&str],
    fields: &mut Fields,
) -> Result<Output, Fault> {
    let is_mount = |name: &str| call.services.mounts.names.iter().any(|mount| mount == name);
    match *path {
        [mount, ..] if !is_mount(mount) => Err(unknown_path()),
        [_, "export" | "byok-export" | "backup" | "restore", ..] => {
            Err(Fault::invalid(format!("this route is not supported: {}", keys::NEVER_EXPORTED)))
        }
        [mount, "keys", ref rest @ ..] => {
            Box::pin(manage_keys(call, verb, mount, rest, fields)).await
        }
        [mount, ref rest @ ..] if verb == Verb::Write => use_key(call, mount, rest, fields).await,
        _ => Err(wrong_method()),
    }
}

async fn use_key(
    call: &Call<'_>,
    mount: &str,
    path: &[&str],
    fields: &mut Fields,
) -> Result<Output, Fault> {
    let (key, hash) = (|name| call.key_name(mount, name), path.get(2).copied());
    match *path {
        ["encrypt", name] => batch::run(Encrypt::new(key(name)?, fields)?, call, fields).await,
        ["decrypt", name] => batch::run(Decrypt(key(name)?), call, fields).await,
        ["rewrap", name] => {
            batch::run(Rewrap(Encrypt::new(key(name)?, fields)?), call, fields).await
        }
        ["datakey", kind, name] => data_key(call, key(name)?, kind, fields).await,
        ["hmac", name] | ["hmac", name, _] => {
            batch::run(Hmac::new(key(name)?, hash, fields)?, call, fields).await
        }
        ["sign", name] | ["sign", name, _] => {
            batch::run(Sign::new(call, key(name)?, hash, fields).await?, call, fields).await
        }
        ["verify", name] | ["verify", name, _] => {
            batch::run(Verify(Sign::new(call, key(name)?, hash, fields).await?), call, fields).await
        }
        ["random", ref rest @ ..] if rest.len() <= 2 => random::generate(call, rest, fields).await,
        _ => Err(unknown_path()),
    }
}

async fn manage_keys(
    call: &Call<'_>,
    verb: Verb,
    mount: &str,
    path: &[&str],
    fields: &mut Fields,
) -> Result<Output, Fault> {
    let key = |name| call.key_name(mount, name);
    match (verb, path) {
        (Verb::List, []) => keys::list(call, mount, fields).await,
        (Verb::Read, &[name]) => keys::read(call, key(name)?).await,
        (Verb::Write, &[name]) => keys::create(call, key(name)?, fields).await,
        (Verb::Delete, &[name]) => keys::delete(call, key(name)?).await,
        (Verb::Write, &[name, "rotate"]) => keys::rotate(call, key(name)?).await,
        (Verb::Write, &[name, "config"]) => keys::configure(call, key(name)?, fields).await,
        (Verb::Write, &[name, "migration", "parameters"]) => {
            keys::migration::parameters(call, key(name)?).await
        }
        (Verb::Write, &[name, "migration", "versions"]) => {
            keys::migration::import(call, key(name)?, fields).await
        }
        (_, [_, "import" | "import_version"]) => Err(Fault::invalid(
            "import is not supported: use `keystead migrate` or `keystead key import`",
        )),
        (_, [_, "trim"]) => Err(Fault::invalid("trim is not supported: all versions decrypt")),
        (_, [] | [_] | [_, "rotate" | "config"]) => Err(wrong_method()),
        _ => Err(unknown_path()),
    }
}

fn unknown_path() -> Fault {
    Fault::new(404, "unsupported path")
}

fn wrong_method() -> Fault {
    Fault::new(405, "unsupported operation")
}
