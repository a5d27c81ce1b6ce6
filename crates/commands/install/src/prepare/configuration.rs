//! The text of a machine's `keystead.toml`.

use serde_json::Value;

use super::arguments::CLIENT_PORT;
use super::kit::Kit;

const MEMBER_PORT: u16 = 9471;
pub const OPERATOR_PORT: u16 = 9473;

pub fn of_member(kit: &Kit, host: &str) -> String {
    let address = |host: &str| format!("\"{host}:{MEMBER_PORT}\"");
    let advertise = address(host);
    let seeds = Vec::from_iter(kit.machines.iter().map(|host| address(host))).join(", ");
    let heal = self_maintenance(kit, "heal");
    let mut text = shared_settings(kit, host);
    text.push_str(&format!(
        r#"peers = ":{MEMBER_PORT}"

[cluster]
advertise = {advertise}
seeds = [{seeds}]
join_secret = "/etc/keystead/join.secret"
{heal}
[backup]
folder = "/var/backups/keystead"
"#
    ));
    if let Some(place) = &kit.buckets.backups {
        text.push_str(&format!("copy_to = [{}]\narchive = true\n", quoted(place)));
        if kit.archives_before_use {
            text.push_str("archive_before_use = true\n");
        }
        if kit.buckets.backup_directory().is_none() {
            text.push_str(&store(kit));
        }
    }
    let account = quoted(&kit.member.account);
    if kit.protocols.transit {
        text.push_str(&format!("\n[transit]\naccount = {account}\n"));
    }
    if kit.protocols.kmip {
        text.push_str(&format!("\n[kmip]\nlisten = \":5696\"\naccount = {account}\n"));
    }
    text + &audit_section(kit)
}

/// A drill's node knows no member and no bucket, so it cannot disturb the real cluster.
pub fn of_drill(kit: &Kit, host: &str) -> String {
    format!("{}\n[backup]\n{}{}", shared_settings(kit, host), store(kit), audit_section(kit))
}

/// The text ends inside the section `[listen]`.
fn shared_settings(kit: &Kit, host: &str) -> String {
    let region = &kit.region;
    let renew = kit.renews.map(|is_on| format!("renew = {is_on}\n")).unwrap_or_default();
    format!(
        r#"# Written by `keystead cluster prepare`. Check a change with `keystead config check`, then restart
# the service. All settings: /usr/share/doc/keystead/settings.md

region = "{region}"
name = "{host}"
data_dir = "/var/lib/keystead"

[tls]
certificate = "/etc/keystead/tls.crt"
key = "/etc/keystead/tls.key"
{renew}
[seal]
path = "/etc/keystead/seal.key"

[security]
require_token_proof = true
require_publish_permission = true
require_tls_for_secrets = true

[admin]
listen = ":{OPERATOR_PORT}"
client_ca = "/etc/keystead/operators.pem"

[listen]
clients = ":{CLIENT_PORT}"
operations = ":9472"
"#
    )
}

fn audit_section(kit: &Kit) -> String {
    let mut text = "\n[audit]\ndirectory = \"/var/log/keystead/trail\"\n".to_owned();
    text.push_str(&self_maintenance(kit, "drop_for_space"));
    if let Some(bucket) = &kit.buckets.audit {
        let bucket = quoted(bucket);
        text.push_str(&format!("deliver_to = {bucket}\ndeliver_every = \"1m\"\n{}", store(kit)));
    }
    text
}

/// Returns the line that turns a setting on, or nothing unless the cluster maintains itself.
fn self_maintenance(kit: &Kit, setting: &str) -> String {
    if kit.is_self_maintaining { format!("{setting} = true\n") } else { String::new() }
}

fn store(kit: &Kit) -> String {
    let region = kit.buckets.region.as_ref().unwrap_or(&kit.region);
    let mut text = format!("s3_region = {}\n", quoted(region));
    if let Some(endpoint) = &kit.buckets.endpoint {
        text.push_str(&format!("s3_endpoint = {}\n", quoted(endpoint)));
    }
    text
}

/// A JSON string without control characters is also a TOML string.
fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}
