//! Gives a failed write a status that every client notices.
//!
//! OpenStack's Castellan takes each status for success, except 403, 408, 412, 500, 503 and 504. It then
//! returns the id of a key that exists nowhere. So only a write that Vault refuses too may keep another.

use http::Method;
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
/// A request with one of these segments is meant for transit, unless it also has `data`.
const TRANSIT_ROUTES: [&str; 13] = [
    "keys",
    "encrypt",
    "decrypt",
    "rewrap",
    "datakey",
    "sign",
    "verify",
    "hmac",
    "hash",
    "random",
    "restore",
    "config",
    "cache-config",
];

/// Whether a request would change the mount that it names, if that is a KV mount. `path` follows `/v1/`.
pub fn is_kv_write(method: &Method, path: &str) -> bool {
    [Method::POST, Method::PUT, Method::PATCH, Method::DELETE].contains(method)
        && path.split('/').nth(1).is_some_and(|route| WRITING_ROUTES.contains(&route))
}

/// Returns why a request that names no mount of transit, and no route of a KV mount, seems to come from
/// a client of KV with a wrong setting. A Vault with such a mount would keep the write.
pub(crate) fn misdirection(
    call: &Call<'_>,
    method: &Method,
    path: &[&str],
) -> Option<&'static str> {
    // A client may have escaped all slashes.
    let (name, rest) =
        path.split_first().filter(|(name, rest)| !rest.is_empty() || name.contains('%'))?;
    if ![Method::POST, Method::PUT].contains(method) || mounts::is_reserved(name) {
        return None;
    }
    let view = call.services.region.view();
    if view.mount(call.services.mounts.account, name).is_some_and(|mount| mount.kv_key.is_some()) {
        return Some(
            "unsupported path: this is a mount of KV version 2, so write to MOUNT/data/PATH",
        );
    }
    let is_for_transit =
        !rest.contains(&"data") && rest.iter().any(|segment| TRANSIT_ROUTES.contains(segment));
    (!is_for_transit).then_some(
        "unsupported path: there is no KV mount with this name. The name of a mount has no slash",
    )
}

pub(crate) fn with_noticed_status(fault: Fault) -> Fault {
    let status = match fault.status {
        status if fault.keeps_status || NOTICED.contains(&status) => status,
        // A client may try these again, also at another node.
        429 | 500.. => 503,
        _ => NOT_WRITTEN_STATUS,
    };
    Fault { status, ..fault }
}

/// Whether Vault cannot read this body either. It reads only the first value, and mends broken UTF-8.
pub(crate) fn vault_also_rejects_json(body: &[u8]) -> bool {
    let text = String::from_utf8_lossy(body);
    let mut values = serde_json::Deserializer::from_str(&text).into_iter::<IgnoredAny>();
    matches!(values.next(), Some(Err(_)))
}
