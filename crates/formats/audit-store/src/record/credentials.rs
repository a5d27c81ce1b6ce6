//! What a record says about certificates, unique ids and access keys as resources. Only indexes of the
//! third format have these terms.

use serde_json::Value;

use super::{Field, Record, Term};

pub const ACCESS_KEY_TYPE: &str = "AWS::IAM::AccessKey";
const KMIP_CLIENT_URI: &str = "urn:keystead:kmip-client";
const UNIQUE_ID_LENGTH: usize = 21;
const FINGERPRINT_DIGITS: usize = 64;
/// The session of a KMIP client is named by so many digits of its fingerprint.
const SHORT_FINGERPRINT_DIGITS: usize = 16;
const ACCESS_KEY_POINTERS: [&str; 5] = [
    "/requestParameters/accessKeyId",
    "/responseElements/accessKey/accessKeyId",
    "/responseElements/credentials/accessKeyId",
    "/responseElements/accessKeyId",
    "/responseElements/deletedAccessKeyId",
];

/// Returns how release 0.5.0 names a KMIP client's certificate, or `None` if `id` is no fingerprint.
pub fn short_fingerprint(id: &str) -> Option<&str> {
    is_hex(id, FINGERPRINT_DIGITS).then(|| &id[..SHORT_FINGERPRINT_DIGITS])
}

fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_unique_id(name: &str) -> bool {
    name.len() == UNIQUE_ID_LENGTH && (name.starts_with("AIDA") || name.starts_with("AROA"))
}

impl Term {
    /// Returns whether release 0.5.0 and its indexes can miss records with this term.
    pub fn is_of_credentials(&self) -> bool {
        let Self(field, value) = self;
        match field {
            Field::Principal => is_unique_id(value),
            Field::ResourceType => value == ACCESS_KEY_TYPE,
            Field::SourceAccessKey => {
                is_hex(value, FINGERPRINT_DIGITS) || is_hex(value, SHORT_FINGERPRINT_DIGITS)
            }
            _ => false,
        }
    }
}

impl Record<'_> {
    /// Returns the fingerprint of the certificate that made the call. A record of release 0.5.0 has
    /// only the short fingerprint of a KMIP client, and names no other certificate.
    pub fn certificate(&self) -> &str {
        let data = &self.additional_event_data;
        let is_named_by_session = data.keystead_certificate.is_empty()
            && data.keystead_certificate_uri == KMIP_CLIENT_URI
            && self.user_identity.access_key_id.is_empty();
        if is_named_by_session { self.username() } else { &data.keystead_certificate }
    }

    /// Returns the hash of that certificate's public key, which its renewals share.
    pub fn certificate_key(&self) -> &str {
        &self.additional_event_data.keystead_certificate_key
    }

    /// Returns the certificate from which the caller's session came.
    pub fn source_certificate(&self) -> &str {
        &self.additional_event_data.keystead_source_certificate
    }

    /// Returns the ids of the access keys and sessions that the call creates, changes or asks about.
    pub fn access_key_resources(&self) -> Vec<String> {
        // Most records are of KMS, and name none.
        if self.event_source == "kms.amazonaws.com" {
            return Vec::new();
        }
        let whole: Value = serde_json::from_slice(self.line).unwrap_or_default();
        let ids = ACCESS_KEY_POINTERS.iter().filter_map(|place| whole.pointer(place)?.as_str());
        let mut ids = Vec::from_iter(ids.map(str::to_owned));
        ids.dedup();
        ids
    }

    pub(crate) fn visit_credential_terms(&self, mut visit: impl FnMut(Field, &str)) {
        self.visit_certificate_terms(&mut visit);
        let identity = &self.user_identity;
        // The id of a role's session is `ROLE_ID:NAME`.
        let own = identity.principal_id.split(':').next().unwrap_or_default();
        for id in [own, &*identity.session_context.session_issuer.principal_id] {
            if is_unique_id(id) {
                visit(Field::Principal, id);
            }
        }
        if !self.access_key_resources().is_empty() {
            visit(Field::ResourceType, ACCESS_KEY_TYPE);
        }
    }

    pub(super) fn visit_certificate_terms(&self, mut visit: impl FnMut(Field, &str)) {
        for id in [self.certificate(), self.certificate_key(), self.source_certificate()] {
            if !id.is_empty() {
                visit(Field::SourceAccessKey, id);
            }
        }
    }
}
