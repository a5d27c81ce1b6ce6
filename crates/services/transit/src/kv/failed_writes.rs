//! Gives a failed write a status that every client notices.
//!
//! OpenStack's Castellan takes each status for success, except 403, 408, 412, 500, 503 and 504. It then
//! returns the id of a key that exists nowhere. So only a write that Vault refuses too may keep another.

use http::Method;
use http::request::Parts;
use serde::de::IgnoredAny;

use crate::call::Call;
use crate::fault::Fault;
use crate::mounts;

const NOTICED: [u16; 6] = [403, 408, 412, 500, 503, 504];
/// Of the noticed statuses, only this one neither blames the token nor makes a load balancer avoid the
/// node.
pub const NOT_WRITTEN_STATUS: u16 = 412;
/// The routes of KV 2 that change something. Only `keystead migrate` uses the route `migration`.
const WRITING_ROUTES: [&str; 6] = ["data", "metadata", "delete", "undelete", "destroy", "config"];

/// Whether a request would change the mount that it names, if that is a KV mount. `path` follows `/v1/`.
pub fn is_kv_write(method: &Method, path: &str) -> bool {
    [Method::POST, Method::PUT, Method::PATCH, Method::DELETE].contains(method)
        && path.split('/').nth(1).is_some_and(|route| WRITING_ROUTES.contains(&route))
}

/// Returns why a request that matches no route seems to be a write of KV from a client with a wrong
/// setting. Vault denies such a write to an ordinary token, so Castellan notices it there too.
pub(crate) fn misdirection(call: &Call<'_>, head: &Parts, path: &[&str]) -> Option<&'static str> {
    let [name, route, ..] = *path else { return None };
    if ![Method::POST, Method::PUT].contains(&head.method) || mounts::is_reserved(name) {
        return None;
    }
    let view = call.services.region.view();
    let mount = view.mount(call.services.mounts.account, name);
    match (mount.is_some_and(|mount| mount.kv_key.is_some()), route) {
        (false, "data") => Some("there is no KV mount with this name"),
        (true, route) if !super::ROUTES.contains(&route) => {
            Some("this is a mount of KV version 2: write to MOUNT/data/PATH")
        }
        _ => None,
    }
}

pub(crate) fn with_noticed_status(fault: Fault) -> Fault {
    let status = match fault.status {
        status if fault.is_as_in_vault || NOTICED.contains(&status) => status,
        // A client may try these again, also at another node.
        429 | 500.. => 503,
        _ => NOT_WRITTEN_STATUS,
    };
    Fault { status, ..fault }
}

/// Whether Vault cannot read this body either. It reads only the first value, and mends broken UTF-8.
pub(crate) fn is_no_json_for_vault(body: &[u8]) -> bool {
    let text = String::from_utf8_lossy(body);
    let mut values = serde_json::Deserializer::from_str(&text).into_iter::<IgnoredAny>();
    matches!(values.next(), Some(Err(_)))
}
