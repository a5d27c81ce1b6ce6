//! Divides a record of KMS into the parts that recur, and the fields of one request.
//!
//! A term depends on only one of them. So an index that has the terms of a part need not parse it again.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use serde::Deserialize;

use super::{Field, Record};

pub(crate) struct Parts<'a> {
    /// The caller; the operation, client and error; and the resources and account.
    pub recurring: [&'a [u8]; 3],
    own: Record<'a>,
}

impl<'a> Parts<'a> {
    /// Returns `None` for a record of another form. No object that a client can fill comes before
    /// `requestParameters`.
    pub fn of(line: &'a [u8]) -> Option<Self> {
        const PARAMETERS: &str = r#","requestParameters":"#;
        static FIELDS: LazyLock<[Finder<'_>; 2]> =
            LazyLock::new(|| [r#"},"eventTime":""#, PARAMETERS].map(Finder::new));
        let (caller, rest) = line.split_at(FIELDS[0].find(line)?);
        let rest = rest.get(r#"},"eventTime":"0000-00-00T00:00:00"#.len()..)?;
        let rest = rest.strip_prefix(br#"Z","eventSource":"kms.amazonaws.com""#)?;
        let (operation, rest) = rest.split_at(FIELDS[1].find(rest)?);
        let rest = &mut std::str::from_utf8(rest).ok()?;
        let own = Record {
            request_parameters: take(rest, PARAMETERS)?,
            additional_event_data: take(
                rest,
                r#","responseElements":null,"additionalEventData":"#,
            )?,
            request_id: take::<&str>(rest, r#","requestID":"#)?.into(),
            event_id: take::<&str>(rest, r#","eventID":"#)?.into(),
            ..Record::default()
        };
        // The short fingerprint of a KMIP client would depend on two parts.
        let data = &own.additional_event_data;
        if data.keystead_certificate.is_empty() && !data.keystead_certificate_uri.is_empty() {
            return None;
        }
        Some(Self { recurring: [caller, operation, rest.as_bytes()], own })
    }

    /// Calls `visit` with the terms that are not in the recurring parts.
    pub fn visit_own_terms(&self, mut visit: impl FnMut(Field, &str)) {
        self.own.visit_terms(|field, value| {
            // These two have a value even where their fields are missing.
            if !matches!(field, Field::ReadOnly | Field::Result) {
                visit(field, value);
            }
        });
    }

    /// The same for the terms that only the third format of indexes has.
    pub fn visit_own_credential_terms(&self, visit: impl FnMut(Field, &str)) {
        self.own.visit_certificate_terms(visit);
    }
}

/// Takes `prefix` and the value after it from the start of `text`.
fn take<'a, T: Deserialize<'a>>(text: &mut &'a str, prefix: &str) -> Option<T> {
    let rest = text.strip_prefix(prefix)?;
    let mut values = serde_json::Deserializer::from_str(rest).into_iter();
    let value = values.next()?.ok()?;
    *text = &rest[values.byte_offset()..];
    Some(value)
}
