//! Timestamps. This module does not read a clock.

use std::fmt;
use std::str::FromStr;

use ::time::OffsetDateTime;
use ::time::format_description::well_known::Rfc3339;

use crate::InvalidIdentifier;
use crate::short_text::ShortText;

/// Milliseconds since 1970-01-01T00:00:00Z.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct UnixMillis(pub u64);

impl UnixMillis {
    pub const DAY_MS: u64 = 24 * 60 * 60 * 1000;

    /// Adds milliseconds, saturating on overflow.
    #[must_use]
    pub fn plus(self, millis: u64) -> Self {
        Self(self.0.saturating_add(millis))
    }

    /// Whole seconds since the epoch.
    pub fn seconds(self) -> u64 {
        self.0 / 1000
    }

    /// Converts to a UTC date and time, saturating at the end of the year 9999.
    pub fn to_utc(self) -> OffsetDateTime {
        let nanos = i128::from(self.0) * 1_000_000;
        OffsetDateTime::from_unix_timestamp_nanos(nanos)
            .unwrap_or(::time::macros::datetime!(9999-12-31 23:59:59 UTC))
    }

    /// Formats as RFC 3339 in UTC with whole seconds, like CloudTrail's `eventTime`.
    pub fn text(self) -> ShortText<20> {
        let utc = self.to_utc();
        let ((year, month, day), (hour, minute, second)) = (utc.to_calendar_date(), utc.to_hms());
        let mut text = ShortText::new();
        text.push_digits(year.unsigned_abs(), 4).push("-").push_digits(u8::from(month), 2);
        text.push("-").push_digits(day, 2).push("T").push_digits(hour, 2);
        text.push(":").push_digits(minute, 2).push(":").push_digits(second, 2).push("Z");
        text
    }
}

impl fmt::Display for UnixMillis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text().fmt(f)
    }
}

/// Parses RFC 3339 with any offset. Rejects times before 1970.
impl FromStr for UnixMillis {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let time = OffsetDateTime::parse(text, &Rfc3339).ok();
        let millis = time.map(|time| time.unix_timestamp_nanos() / 1_000_000);
        let millis = millis.and_then(|millis| u64::try_from(millis).ok());
        millis.map(Self).ok_or_else(|| InvalidIdentifier::new("time", text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_as_rfc_3339_in_whole_seconds() {
        assert_eq!(UnixMillis(1_700_000_000_999).to_string(), "2023-11-14T22:13:20Z");
        assert_eq!(UnixMillis(u64::MAX).to_string(), "9999-12-31T23:59:59Z");
    }

    #[test]
    fn parses_rfc_3339_and_rejects_other_formats() {
        let read = |text: &str| text.parse().ok();
        assert_eq!(read("2023-11-14T22:13:20Z"), Some(UnixMillis(1_700_000_000_000)));
        assert_eq!(read("2023-11-14T23:13:20.999+01:00"), Some(UnixMillis(1_700_000_000_999)));
        for text in ["", "2023-11-14", "2023-11-14T22:13:20", "1969-12-31T23:59:59Z", "30d"] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
