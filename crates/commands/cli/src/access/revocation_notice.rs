//! Says what a command that ends only some credentials leaves working, and how to end that too.

use std::io::{IsTerminal, stderr};

use keystead_terminal::prompt::eprint_line;
use keystead_types::ServiceName;

pub fn after_access_key(id: &str) {
    eprint_line(&format!(
        "Any access keys and KMIP certificates that it has created still work. After a leak, run \
         `keystead credentials revoke {id} --with-descendants`."
    ));
}

pub fn after_service_key(service: &ServiceName) {
    eprint_line(&format!(
        "Any other access key of the service still works, with its sessions, and any grants stay. \
         `keystead service suspend {service}` refuses all requests of the service."
    ));
}

pub fn after_user() {
    eprint_line(
        "Any credentials that the user has created for others still work, and a certificate for \
         this name would work for a new user of the name. Revoke them with `keystead credentials \
         revoke`: give --user with the user's unique id from the audit trail, or --certificate.",
    );
}

pub fn after_kmip_certificate() {
    eprint_line(
        "Any other certificates of the client still work, and a removed one can be enrolled again. \
         After a leak, run `keystead credentials revoke FINGERPRINT`.",
    );
}

pub fn after_operator() {
    eprint_line(
        "Any access keys, join tokens and shares that the operator has obtained still work. \
         `keystead credentials revoke FINGERPRINT --with-descendants` revokes those access keys.",
    );
}

/// Scripts expect silence, so they get a notice only of credentials that are known to work.
pub fn after_sessions(still_working: &[String]) {
    if !still_working.is_empty() {
        eprint_line(&format!("These credentials still work: {}.", still_working.join(", ")));
    } else if !stderr().is_terminal() {
        return;
    }
    eprint_line(
        "Access keys, certificates and identity providers can start new sessions. \
         Revoke those too, with `keystead credentials revoke`.",
    );
}
