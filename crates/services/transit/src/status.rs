//! The routes that tell anyone whether the node serves requests.

use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Uri};
use keystead_region::clock;
use keystead_state_machine::View;
use keystead_types::Region;
use keystead_types::build_info::VERSION;
use serde_json::json;

use crate::fault::Fault;
use crate::fields::{Field, Fields};
use crate::parameters;
use crate::routes::Reply;

/// The status of the reply, for each state of the node.
struct Codes {
    active: u16,
    sealed: u16,
}

impl Codes {
    /// Vault's other parameters are about states that no node reports, such as standby.
    fn of_health(uri: &Uri) -> Result<Self, Fault> {
        let given: parameters::Health = Fields::of_query(uri.query().unwrap_or_default())?.take();
        Ok(Self {
            active: read_code(given.activecode, 200)?,
            sealed: read_code(given.sealedcode, 503)?,
        })
    }
}

fn read_code(field: Field, default: u16) -> Result<u16, Fault> {
    let name = field.name();
    match field.number()? {
        None | Some(0) => Ok(default),
        Some(code @ 200..1000) => Ok(code as u16),
        Some(_) => Err(Fault::invalid(format!("{name} must be from 200 to 999"))),
    }
}

/// Returns `None` for any other path. Every node that is ready counts as active.
pub async fn status(
    method: &Method,
    uri: &Uri,
    view: impl FnOnce() -> Option<Arc<View>>,
    is_ready: impl Future<Output = bool>,
) -> Option<Reply> {
    let codes = match uri.path() {
        "/v1/sys/health" => match Codes::of_health(uri) {
            Ok(codes) => codes,
            Err(fault) => return Some(Reply::of_fault(fault)),
        },
        "/v1/sys/seal-status" => Codes { active: 200, sealed: 200 },
        "/v1/sys/init" if *method == Method::GET => {
            return Some(Reply::new(200, &json!({ "initialized": true })));
        }
        "/v1/sys/leader" => return Some(Reply::new(200, &json!({ "ha_enabled": false }))),
        _ => return None,
    };
    // Vault's clients know only this word for a node that cannot serve.
    let is_sealed = !is_ready.await;
    let view = view();
    let view = view.as_deref();
    let body = json!({
        "type": "keystead",
        "initialized": true,
        "sealed": is_sealed,
        "standby": false,
        "performance_standby": false,
        "server_time_utc": clock::now().seconds(),
        "version": VERSION,
        "cluster_id": view.and_then(View::cluster_id).map(|id| id.to_string()).unwrap_or_default(),
        "cluster_name": view.and_then(View::region).map_or("", Region::as_str),
        "replication_dr_mode": "disabled",
        "replication_performance_mode": "disabled",
    });
    match if is_sealed { codes.sealed } else { codes.active } {
        // HTTP allows no body with these.
        status @ (204 | 304) => Some(Reply { status, body: Bytes::new() }),
        status => Some(Reply::new(status, &body)),
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_node_that_cannot_serve_answers_with_the_sealed_code() {
        for (query, expected) in
            [("activecode=201", 503), ("sealedcode=299", 299), ("sealedcode=7", 400)]
        {
            let uri = format!("/v1/sys/health?{query}").parse().unwrap();
            let reply = status(&Method::GET, &uri, || None, async { false })
                .now_or_never()
                .flatten()
                .unwrap();
            assert_eq!(reply.status, expected, "{query}");
        }
    }
}
