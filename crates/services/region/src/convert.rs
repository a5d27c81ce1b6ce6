//! Conversions from internal types to wire types.

use keystead_types::UnixMillis;

pub fn to_timestamp(time: UnixMillis) -> keystead_api::Timestamp {
    let seconds = i64::try_from(time.seconds()).unwrap_or(i64::MAX);
    let nanos = i32::try_from(time.0 % 1000).unwrap_or_default() * 1_000_000;
    keystead_api::Timestamp { seconds, nanos }
}

/// Converts a value of an API enum to its protobuf number.
pub fn enum_number<E: Into<i32>>(member: Option<E>) -> Option<i32> {
    member.map(Into::into)
}
