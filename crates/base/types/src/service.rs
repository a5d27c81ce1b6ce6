//! The names of service principals.

use std::str::FromStr;
use std::sync::Arc;

use crate::ids::text_type;
use crate::{InvalidIdentifier, Region};

const AWS_DOMAIN: &str = ".amazonaws.com";

/// The name of a service principal, such as `s3.amazonaws.com`: a lower-case DNS name with at least
/// two labels and at most 128 characters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceName(Arc<str>);

impl ServiceName {
    /// Returns the name used in credential scopes: the part before `.amazonaws.com`, or the first
    /// label for other domains.
    pub fn signing_name(&self) -> &str {
        self.split().0
    }

    /// Returns the value of `kms:ViaService` in a Region, such as `s3.eu-central-1.amazonaws.com`.
    pub fn via_service_value(&self, region: &Region) -> String {
        let (scope, domain) = self.split();
        format!("{scope}.{region}{domain}")
    }

    fn split(&self) -> (&str, &str) {
        let end = self.0.strip_suffix(AWS_DOMAIN).map(str::len).or_else(|| self.0.find('.'));
        self.0.split_at(end.unwrap_or(self.0.len()))
    }
}

text_type!(ServiceName);

impl FromStr for ServiceName {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, InvalidIdentifier> {
        let allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        let label = |label: &str| {
            (1..=63).contains(&label.len())
                && label.bytes().all(allowed)
                && !label.starts_with('-')
                && !label.ends_with('-')
        };
        let labels = text.split('.').count();
        (labels > 1 && text.len() <= 128 && text.split('.').all(label))
            .then(|| Self(text.into()))
            .ok_or_else(|| InvalidIdentifier::new("service", text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_names_parse_into_signing_name_and_via_service() {
        let region: Region = "eu-central-1".parse().unwrap();
        for (name, scope, via) in [
            ("s3.amazonaws.com", "s3", "s3.eu-central-1.amazonaws.com"),
            (
                "delivery.logs.amazonaws.com",
                "delivery.logs",
                "delivery.logs.eu-central-1.amazonaws.com",
            ),
            ("vault.example.org", "vault", "vault.eu-central-1.example.org"),
        ] {
            let service: ServiceName = name.parse().unwrap();
            assert_eq!((service.as_str(), service.signing_name()), (name, scope));
            assert_eq!(service.via_service_value(&region), via);
        }
        let long = format!("{}.org", "a".repeat(64));
        for name in
            ["", "s3", ".org", "s3.", "S3.amazonaws.com", "a b.org", "-a.org", "a..b", &long]
        {
            assert!(name.parse::<ServiceName>().is_err(), "{name}");
        }
    }
}
