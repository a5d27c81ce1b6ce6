//! The routes that tell anyone whether the node serves requests.

use keystead_region::clock;
use keystead_types::build_info::VERSION;
use serde_json::json;

use crate::routes::Reply;

/// Returns `None` for any other path. Every node that is ready counts as active.
pub async fn status(path: &str, is_ready: impl Future<Output = bool>) -> Option<Reply> {
    let if_sealed = match path {
        "/v1/sys/health" => 503,
        "/v1/sys/seal-status" => 200,
        "/v1/sys/leader" => return Some(Reply::new(200, &json!({ "ha_enabled": false }))),
        _ => return None,
    };
    // Vault's clients know only this word for a node that cannot serve.
    let is_sealed = !is_ready.await;
    let body = json!({
        "type": "keystead",
        "initialized": true,
        "sealed": is_sealed,
        "standby": false,
        "performance_standby": false,
        "server_time_utc": clock::now().seconds(),
        "version": VERSION,
    });
    Some(Reply::new(if is_sealed { if_sealed } else { 200 }, &body))
}
