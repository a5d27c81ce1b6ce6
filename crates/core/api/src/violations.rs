//! Collects the constraint violations of a request, and reports them in AWS's wording.

use std::fmt::{self, Write};

use smallvec::SmallVec;

use crate::error::{Error, ErrorCode};
use crate::messages;
use crate::shape::{EnumShape, ValueShape};
use crate::wire::Wire;

/// The maximum number of violations that an error lists. The rest are only counted.
const MAX_LISTED_VIOLATIONS: usize = 25;
const MAX_QUOTED_CHARS: usize = 256;

/// The violations found so far, and the path of the value being checked.
#[derive(Debug)]
pub struct Violations {
    /// True for JSON, whose decoder reports unknown enum values. Validation must not repeat them.
    decoder_checks_enums: bool,
    path: SmallVec<Segment, 4>,
    count: usize,
    messages: Vec<String>,
    decode_failure: Option<&'static str>,
    /// The first top-level field that holds a list or map with more items than any request allows.
    oversized_member: Option<&'static str>,
    /// Whether the request sent its required list of tags or tag keys empty, which AWS accepts.
    has_empty_tag_list: bool,
}

#[derive(Debug, Clone, Copy)]
enum Segment {
    Member(&'static str),
    /// A zero-based list index. Error messages count from 1.
    Item(usize),
}

impl Violations {
    pub fn new(wire: Wire) -> Self {
        Self {
            decoder_checks_enums: wire != Wire::Proto,
            path: SmallVec::new(),
            count: 0,
            messages: Vec::new(),
            decode_failure: None,
            oversized_member: None,
            has_empty_tag_list: false,
        }
    }

    /// Ends the validation.
    ///
    /// # Errors
    /// `ValidationException` with the violations, if there are any.
    pub fn finish(self) -> Result<(), Error> {
        if let Some(error) = self.item_limit_error() {
            return Err(error);
        }
        match self.into_text() {
            Some(text) => Err(Error::new(ErrorCode::ValidationException, text)),
            None => Ok(()),
        }
    }

    /// Returns the error message for all violations, or `None` if there are none.
    pub(crate) fn into_text(self) -> Option<String> {
        let (count, plural) = match self.count {
            0 => return None,
            1 => (1, ""),
            count => (count, "s"),
        };
        let texts = self.messages.join("; ");
        Some(format!("{count} validation error{plural} detected: {texts}"))
    }

    pub(crate) fn enter_member(&mut self, member: &'static str) {
        self.path.push(Segment::Member(member));
    }

    pub(crate) fn enter_item(&mut self, index: usize) {
        self.path.push(Segment::Item(index));
    }

    pub(crate) fn leave(&mut self) {
        self.path.pop();
    }

    /// Notes that the current member, a required list, was sent without items.
    pub(crate) fn note_empty_list(&mut self) {
        self.has_empty_tag_list |= self.is_at_tag_list();
    }

    fn is_at_tag_list(&self) -> bool {
        matches!(self.path.as_slice(), [Segment::Member("tags" | "tagKeys")])
    }

    pub(crate) fn record_missing(&mut self) {
        if self.has_empty_tag_list && self.is_at_tag_list() {
            return;
        }
        self.record("Value null", format_args!("not be null"));
    }

    /// Records a name that is not in the enumeration.
    pub(crate) fn record_unknown_enum_name(&mut self, shape: &EnumShape, text: &str) {
        let texts = shape.value_names.join(", ");
        self.record(&quote_value(text), format_args!("satisfy enum value set: [{texts}]"));
    }

    /// Records a number that is not in the enumeration, unless the decoder has reported it.
    pub(crate) fn record_unknown_enum_number(&mut self, shape: &EnumShape, number: i32) {
        if !self.decoder_checks_enums {
            self.record_unknown_enum_name(shape, &number.to_string());
        }
    }

    /// Records a violation if the length is outside the shape's limits.
    pub(crate) fn check_length(&mut self, shape: &ValueShape, length: usize, text: Option<&str>) {
        let length = i64::try_from(length).unwrap_or(i64::MAX);
        self.check_limits(shape, "length", length, text);
    }

    /// Whether `items` exceeds `max`. If so, records the field; the caller can stop checking it.
    pub(crate) fn record_if_too_many_items(&mut self, items: usize, max: usize) -> bool {
        let member = self.path.iter().find_map(|segment| match segment {
            Segment::Member(name) => Some(*name),
            Segment::Item(_) => None,
        });
        if items > max {
            self.oversized_member = self.oversized_member.or(member).or(Some(""));
        }
        items > max
    }

    pub(crate) fn item_limit_error(&self) -> Option<Error> {
        self.oversized_member.map(|member| match member {
            "tags" => messages::too_many_tags(),
            _ => {
                let text =
                    format!("The member '{member}' has more items than any request may have.");
                Error::new(ErrorCode::ValidationException, text)
            }
        })
    }

    pub(crate) fn check_range(&mut self, shape: &ValueShape, number: i32) {
        self.check_limits(shape, "value", number.into(), Some(&number.to_string()));
    }

    pub(crate) fn check_pattern(&mut self, shape: &ValueShape, text: &str) {
        if let Some(pattern) = shape.pattern.filter(|pattern| !pattern.matches(text)) {
            let subject = describe_value(shape, Some(text));
            let constraint = pattern.aws_syntax;
            self.record(&subject, format_args!("satisfy regular expression pattern: {constraint}"));
        }
    }

    /// Records that a timestamp is out of range.
    pub(crate) fn record_invalid_timestamp(&mut self) {
        self.record("Value", format_args!("be a timestamp of the years 1 to 9999"));
    }

    /// Records why decoding failed, and returns a serde error for the caller to pass on.
    pub(crate) fn fail_decoding<E: serde::de::Error>(&mut self, decode_failure: &'static str) -> E {
        self.decode_failure = Some(decode_failure);
        E::custom(decode_failure)
    }

    /// Returns a message that says why and where decoding failed.
    pub(crate) fn into_decode_message(self) -> String {
        self.into_decode_message_or(None)
    }

    /// Like `into_decode_message`, but gives `other` as the reason if no reason was recorded.
    pub(crate) fn into_decode_message_or(self, other: Option<&'static str>) -> String {
        let decode_failure = self.decode_failure.or(other).unwrap_or("Unexpected type of value");
        if self.path.is_empty() {
            return "The request body must be one JSON object.".to_owned();
        }
        format!("{decode_failure} at '{}'.", Path(&self.path))
    }

    fn check_limits(&mut self, shape: &ValueShape, what: &str, actual: i64, text: Option<&str>) {
        let low = shape.min.filter(|min| actual < *min).map(|min| ("greater", min));
        let high = shape.max.filter(|max| actual > *max).map(|max| ("less", max));
        if let Some((side, limit)) = low.or(high) {
            let subject = describe_value(shape, text);
            self.record(&subject, format_args!("have {what} {side} than or equal to {limit}"));
        }
    }

    fn record(&mut self, subject: &str, constraint: fmt::Arguments<'_>) {
        self.count += 1;
        if self.messages.len() < MAX_LISTED_VIOLATIONS {
            let path = Path(&self.path);
            self.messages.push(format!(
                "{subject} at '{path}' failed to satisfy constraint: Member must {constraint}"
            ));
        }
    }
}

/// Returns `Value 'x'`, or only `Value` if the value is secret or has no `text`.
fn describe_value(shape: &ValueShape, text: Option<&str>) -> String {
    match text {
        Some(text) if !shape.is_secret() => quote_value(text),
        _ => "Value".to_owned(),
    }
}

/// Returns `Value 'x'`, truncated and with control characters escaped.
fn quote_value(text: &str) -> String {
    let mut out = "Value '".to_owned();
    for (index, next) in text.chars().enumerate() {
        if index == MAX_QUOTED_CHARS {
            out.push_str("...");
            break;
        }
        if next.is_control() {
            out.extend(next.escape_default());
        } else {
            out.push(next);
        }
    }
    out.push('\'');
    out
}

/// Displays a path as AWS does: `tags.1.member.tagKey`.
struct Path<'a>(&'a [Segment]);

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, segment) in self.0.iter().enumerate() {
            if index > 0 {
                f.write_char('.')?;
            }
            match segment {
                Segment::Member(name) => f.write_str(name)?,
                Segment::Item(index) => write!(f, "{}.member", index + 1)?,
            }
        }
        Ok(())
    }
}
