//! Reads and writes timestamps. JSON uses seconds since the Unix epoch, with millisecond precision.
//! XML uses ISO 8601, with whole seconds.

use std::fmt;

use prost_types::Timestamp;
use serde::de::{self, Visitor};
use serde::{Deserializer, Serializer};
use time::OffsetDateTime;

use super::Value;
use crate::query::Xml;
use crate::shape::ValueShape;
use crate::violations::Violations;

/// 0001-01-01T00:00:00Z, the earliest `google.protobuf.Timestamp`.
const MIN_SECONDS: i64 = -62_135_596_800;
/// 9999-12-31T23:59:59Z, the latest `google.protobuf.Timestamp`.
const MAX_SECONDS: i64 = 253_402_300_799;

impl Value for Timestamp {
    fn read<'de, D: Deserializer<'de>>(
        deserializer: D,
        _: &'static ValueShape,
        violations: &mut Violations,
    ) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TimestampVisitor { violations })
    }

    fn write<S: Serializer>(&self, _: &ValueShape, serializer: S) -> Result<S::Ok, S::Error> {
        match self.nanos / 1_000_000 {
            0 => serializer.serialize_i64(self.seconds),
            // The conversion is exact: milliseconds of the years 1 to 9999 have at most 15 digits.
            #[allow(clippy::cast_precision_loss, reason = "less than 2^53")]
            millis => serializer.serialize_f64(
                self.seconds.saturating_mul(1000).saturating_add(millis.into()) as f64 / 1000.0,
            ),
        }
    }

    fn write_xml(&self, _: &ValueShape, xml: &mut Xml) {
        xml.push_escaped(&iso8601(self.seconds));
    }

    fn check(&self, _: &ValueShape, violations: &mut Violations) {
        let valid_nanos = (0..1_000_000_000).contains(&self.nanos);
        if !valid_nanos || !(MIN_SECONDS..=MAX_SECONDS).contains(&self.seconds) {
            violations.record_invalid_timestamp();
        }
    }

    fn fmt_debug(&self, _: &ValueShape, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:09}", self.seconds, self.nanos)
    }
}

/// Formats Unix seconds like `2026-11-24T13:00:00Z`. Clamps them to the years 1 to 9999.
fn iso8601(seconds: i64) -> String {
    let utc = OffsetDateTime::from_unix_timestamp(seconds.clamp(MIN_SECONDS, MAX_SECONDS))
        .expect("invariant: every second of these years has a date");
    let (date, (hour, minute, second)) = (utc.date(), utc.to_hms());
    format!("{date}T{hour:02}:{minute:02}:{second:02}Z")
}

/// Reads a number of seconds, whole or with a fraction.
struct TimestampVisitor<'a> {
    violations: &'a mut Violations,
}

impl TimestampVisitor<'_> {
    fn timestamp_from_millis<E: de::Error>(self, millis: i128) -> Result<Timestamp, E> {
        let seconds = i64::try_from(millis.div_euclid(1000)).unwrap_or(i64::MAX);
        if !(MIN_SECONDS..=MAX_SECONDS).contains(&seconds) {
            return Err(self.violations.fail_decoding("Timestamp out of range"));
        }
        let nanos = i32::try_from(millis.rem_euclid(1000) * 1_000_000).unwrap_or_default();
        Ok(Timestamp { seconds, nanos })
    }
}

impl Visitor<'_> for TimestampVisitor<'_> {
    type Value = Timestamp;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number of seconds")
    }

    fn visit_i64<E: de::Error>(self, seconds: i64) -> Result<Timestamp, E> {
        self.timestamp_from_millis(i128::from(seconds) * 1000)
    }

    fn visit_u64<E: de::Error>(self, seconds: u64) -> Result<Timestamp, E> {
        self.timestamp_from_millis(i128::from(seconds) * 1000)
    }

    fn visit_f64<E: de::Error>(self, seconds: f64) -> Result<Timestamp, E> {
        // The conversion saturates, and a saturated value is rejected as out of range.
        #[allow(clippy::cast_possible_truncation, reason = "rounded before, saturating")]
        let millis = (seconds * 1000.0).round() as i128;
        self.timestamp_from_millis(millis)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xml_timestamps_are_formatted_as_iso_8601() {
        assert_eq!(iso8601(1_795_525_200), "2026-11-24T13:00:00Z");
        assert_eq!(iso8601(i64::MIN), "0001-01-01T00:00:00Z");
        assert_eq!(iso8601(i64::MAX), "9999-12-31T23:59:59Z");
    }
}
