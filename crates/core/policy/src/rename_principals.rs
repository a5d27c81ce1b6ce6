//! Renames the principals in the text of a key policy, and changes nothing else.

/// Replaces each `AWS` principal for which `rename` returns a new name. White space, order and
/// all other strings are preserved. Text that is not a policy is returned unchanged.
pub fn rename_principals(text: &str, rename: impl Fn(&str) -> Option<String>) -> String {
    let mut scan = Rewriter { rest: text, out: String::with_capacity(text.len()), rename };
    match scan.copy_value(JsonPosition::Top) {
        Some(()) => scan.out + scan.rest,
        None => text.to_owned(),
    }
}

/// The position of a JSON value within a policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum JsonPosition {
    Top,
    /// One statement, or the list of them.
    Statement,
    /// A `Principal` or `NotPrincipal` element.
    Principal,
    /// The value of `AWS` in such an element: one principal, or a list of them.
    AwsPrincipal,
    Other,
}

impl JsonPosition {
    fn enter_field(self, name: &str) -> Self {
        match (self, name) {
            (Self::Top, "Statement") => Self::Statement,
            (Self::Statement, "Principal" | "NotPrincipal") => Self::Principal,
            (Self::Principal, "AWS") => Self::AwsPrincipal,
            _ => Self::Other,
        }
    }

    fn enter_array(self) -> Self {
        if matches!(self, Self::Statement | Self::AwsPrincipal) { self } else { Self::Other }
    }
}

/// A JSON reader that copies what it reads. Its methods return `None` for invalid JSON.
struct Rewriter<'a, R> {
    rest: &'a str,
    out: String,
    rename: R,
}

impl<'a, R: Fn(&str) -> Option<String>> Rewriter<'a, R> {
    fn copy_value(&mut self, place: JsonPosition) -> Option<()> {
        match self.peek_after_whitespace()? {
            '{' => self.copy_members('}', |scan| {
                let name = scan.read_string()?;
                scan.out.push_str(name.0);
                scan.expect(':')?;
                scan.copy_value(place.enter_field(&name.1))
            }),
            '[' => self.copy_members(']', |scan| scan.copy_value(place.enter_array())),
            '"' => {
                let (raw, text) = self.read_string()?;
                match (self.rename)(&text).filter(|_| place == JsonPosition::AwsPrincipal) {
                    Some(name) => self.out.push_str(&serde_json::to_string(&name).ok()?),
                    None => self.out.push_str(raw),
                }
                Some(())
            }
            _ => {
                let end = self.rest.find([',', '}', ']', ' ', '\t', '\n', '\r']);
                self.copy(end.unwrap_or(self.rest.len()));
                Some(())
            }
        }
    }

    /// Copies an object or an array from its opening bracket to `end`. `one` copies each item.
    fn copy_members(
        &mut self,
        end: char,
        mut one: impl FnMut(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.copy(1);
        if self.peek_after_whitespace()? == end {
            self.copy(1);
            return Some(());
        }
        loop {
            self.peek_after_whitespace()?;
            one(self)?;
            match self.peek_after_whitespace()? {
                ',' => self.copy(1),
                next if next == end => {
                    self.copy(1);
                    return Some(());
                }
                _ => return None,
            }
        }
    }

    /// Reads a string. Returns its raw text and its decoded value.
    fn read_string(&mut self) -> Option<(&'a str, String)> {
        let mut escaped = false;
        let inside = self.rest.strip_prefix('"')?;
        let end = inside.find(|c| {
            let ends = c == '"' && !escaped;
            escaped = c == '\\' && !escaped;
            ends
        })?;
        let (raw, rest) = self.rest.split_at(end + 2);
        self.rest = rest;
        Some((raw, serde_json::from_str(raw).ok()?))
    }

    fn expect(&mut self, next: char) -> Option<()> {
        (self.peek_after_whitespace()? == next).then(|| self.copy(1))
    }

    /// Copies white space and returns the next character.
    fn peek_after_whitespace(&mut self) -> Option<char> {
        let start = self.rest.find(|c: char| !c.is_ascii_whitespace())?;
        self.copy(start);
        self.rest.chars().next()
    }

    fn copy(&mut self, length: usize) {
        let (copied, rest) = self.rest.split_at(length);
        self.out.push_str(copied);
        self.rest = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn renamed(text: &str) -> String {
        rename_principals(text, |name| match name {
            "a/b" => Some("B".to_owned()),
            "B" => Some("a/b".to_owned()),
            _ => None,
        })
    }

    #[test]
    fn only_aws_principals_are_renamed_and_only_once() {
        for (given, wanted) in [
            (
                r#" { "Id" : "B", "Statement" : [ { "Principal" : { "AWS" : [ "a/b" , "B", "C" ] } } ] } "#,
                r#" { "Id" : "B", "Statement" : [ { "Principal" : { "AWS" : [ "B" , "a/b", "C" ] } } ] } "#,
            ),
            (
                r#"{"Statement":{"NotPrincipal":{"AWS":"a\/b","Service":"B"},"Sid":"B"}}"#,
                r#"{"Statement":{"NotPrincipal":{"AWS":"B","Service":"B"},"Sid":"B"}}"#,
            ),
            (
                r#"{"Statement":[{"Principal":{"AWS":"\u0042"},"Condition":{"StringEquals":{"AWS":["B",1,true]}}}]}"#,
                r#"{"Statement":[{"Principal":{"AWS":"a/b"},"Condition":{"StringEquals":{"AWS":["B",1,true]}}}]}"#,
            ),
            (r#"{"Statement":[],"x":{},"y":"\"B\\"}"#, r#"{"Statement":[],"x":{},"y":"\"B\\"}"#),
            (
                r#"{"Id":"\"","Statement":{"Principal":{"AWS":"B"}}}"#,
                r#"{"Id":"\"","Statement":{"Principal":{"AWS":"a/b"}}}"#,
            ),
        ] {
            assert_eq!(renamed(given), wanted);
        }
    }

    #[test]
    fn invalid_json_is_returned_unchanged() {
        for text in ["", "{", "{\"", "{\"a\"}", "[1 2]", "{\"a\":\"\\\"}", "{\"Statement\":[{]}"] {
            assert_eq!(renamed(text), text);
        }
        let text = r#"{"Statement":{"Principal":{"AWS":"B"} "x"}}"#;
        assert_eq!(renamed(text), text);
    }
}
