//! The timestamp of a SigV4 signature: ISO 8601 basic form, in UTC, to the second.

use keystead_types::UnixMillis;
use time::format_description::well_known::Rfc2822;
use time::{Date, OffsetDateTime};

/// The date of a request, and the header that it came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AmzDate {
    pub unix_secs: i64,
    /// `yyyymmddThhmmssZ`, the second line of the string to sign.
    pub text: String,
    /// The name of the header that contained the date. The signature must cover that header.
    pub header_name: &'static str,
}

impl AmzDate {
    /// The preferred date header. A request's `Date` header is used only if this one is absent.
    pub const HEADER: &'static str = "x-amz-date";

    /// The date to put on a request that is signed now.
    pub fn at(now: UnixMillis) -> Self {
        let unix_secs = i64::try_from(now.seconds()).unwrap_or(i64::MAX);
        Self { unix_secs, text: format_iso_basic(unix_secs), header_name: Self::HEADER }
    }

    /// Reads `X-Amz-Date`, in ISO 8601 basic form only.
    pub(crate) fn from_amz_date(text: &str) -> Option<Self> {
        let unix_secs = parse_iso_basic(text)?.unix_timestamp();
        Some(Self { unix_secs, text: text.to_owned(), header_name: Self::HEADER })
    }

    /// Parses `Date`, in ISO 8601 basic form or HTTP's form (`Sun, 30 Aug 2015 12:36:00 GMT`).
    pub(crate) fn from_http_date(text: &str) -> Option<Self> {
        let date = parse_iso_basic(text).or_else(|| OffsetDateTime::parse(text, &Rfc2822).ok())?;
        let unix_secs = date.unix_timestamp();
        Some(Self { unix_secs, text: format_iso_basic(unix_secs), header_name: "date" })
    }

    /// The day, `yyyymmdd`.
    pub fn day(&self) -> &str {
        &self.text[..self.text.bytes().position(|byte| byte == b'T').unwrap_or(self.text.len())]
    }
}

/// Formats seconds since the epoch as `yyyymmddThhmmssZ`, clamping years that are out of range.
pub(crate) fn format_iso_basic(seconds: i64) -> String {
    let utc = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(if seconds < 0 {
        time::macros::datetime!(0000-01-01 00:00:00 UTC)
    } else {
        time::macros::datetime!(9999-12-31 23:59:59 UTC)
    });
    let (year, month, day) = (utc.year(), u8::from(utc.month()), utc.day());
    let (hour, minute, second) = utc.to_hms();
    format!("{year:04}{month:02}{day:02}T{hour:02}{minute:02}{second:02}Z")
}

/// Every signed request needs this, and the general parser is slow.
fn parse_iso_basic(text: &str) -> Option<OffsetDateTime> {
    let (date, time) = text.strip_suffix('Z')?.split_at_checked(8)?;
    let time = time.strip_prefix('T').filter(|time| time.len() == 6)?;
    if !date.bytes().chain(time.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let pair = |digits: &str, at: usize| digits[at..at + 2].parse::<u8>().ok();
    let (year, month) = (date[..4].parse().ok()?, pair(date, 4)?.try_into().ok()?);
    let date = Date::from_calendar_date(year, month, pair(date, 6)?).ok()?;
    Some(date.with_hms(pair(time, 0)?, pair(time, 2)?, pair(time, 4)?).ok()?.assume_utc())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn x_amz_date_and_date_headers_parse_to_the_same_instant() {
        let amz = AmzDate::from_amz_date("20150830T123600Z").unwrap();
        let http = AmzDate::from_http_date("Sun, 30 Aug 2015 12:36:00 GMT").unwrap();
        assert_eq!((amz.unix_secs, &amz.text), (http.unix_secs, &http.text));
        assert_eq!(amz.day(), "20150830");
        assert_eq!(AmzDate::at(UnixMillis(1_440_938_160_999)), amz);
    }

    #[test]
    fn malformed_dates_are_rejected() {
        for text in [
            "",
            "20150830",
            "2015-08-30T12:36:00Z",
            "20150230T123600Z",
            "20151301T123600Z",
            "20150830T246000Z",
            "20150830T123660Z",
            "20150830T12360éZ",
            "+0150830T123600Z",
            "20150830t123600z",
        ] {
            assert_eq!(AmzDate::from_amz_date(text), None, "{text}");
        }
        assert_eq!(AmzDate::from_amz_date("Sun, 30 Aug 2015 12:36:00 GMT"), None);
    }

    #[test]
    fn formatting_clamps_out_of_range_timestamps() {
        assert_eq!(format_iso_basic(i64::MAX), "99991231T235959Z");
        assert_eq!(format_iso_basic(-1), "19691231T235959Z");
        assert_eq!(format_iso_basic(i64::MIN), "00000101T000000Z");
    }
}
