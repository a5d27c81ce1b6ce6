//! XML responses and errors of the query protocol.

/// An XML writer. Element names are trusted; text content may be anything and is escaped.
#[derive(Debug, Default)]
pub struct Xml(String);

impl Xml {
    pub fn text_element(&mut self, name: &'static str, text: &str) {
        self.element(name, |xml| xml.push_escaped(text));
    }

    /// Writes an element, and calls `content` to write its children.
    pub fn element(&mut self, name: &'static str, content: impl FnOnce(&mut Self)) {
        self.element_in_namespace(name, None, content);
    }

    fn element_in_namespace(
        &mut self,
        name: &str,
        namespace: Option<&str>,
        content: impl FnOnce(&mut Self),
    ) {
        self.0.push('<');
        self.0.push_str(name);
        if let Some(namespace) = namespace {
            self.0.push_str(" xmlns=\"");
            self.push_escaped(namespace);
            self.0.push('"');
        }
        self.0.push('>');
        content(self);
        self.0.push_str("</");
        self.0.push_str(name);
        self.0.push('>');
    }

    /// Appends escaped text. Characters that XML 1.0 cannot express become U+FFFD. A carriage
    /// return becomes `&#xD;`, because parsers turn an unescaped one into a line feed.
    pub(crate) fn push_escaped(&mut self, text: &str) {
        for character in text.chars() {
            match character {
                '&' => self.0.push_str("&amp;"),
                '<' => self.0.push_str("&lt;"),
                '>' => self.0.push_str("&gt;"),
                '"' => self.0.push_str("&quot;"),
                '\'' => self.0.push_str("&apos;"),
                '\r' => self.0.push_str("&#xD;"),
                '\t' | '\n' => self.0.push(character),
                '\0'..='\u{1f}' | '\u{fffe}' | '\u{ffff}' => self.0.push('\u{fffd}'),
                other => self.0.push(other),
            }
        }
    }
}

/// Builds `<ActionResponse><ActionResult>…</ActionResult><ResponseMetadata>…` for `action`.
/// `result` writes the members of `<ActionResult>`, which is omitted if `result` is `None`.
pub fn success_response(
    action: &str,
    namespace: &str,
    request_id: &str,
    result: Option<impl FnOnce(&mut Xml)>,
) -> String {
    let mut xml = Xml::default();
    xml.element_in_namespace(&format!("{action}Response"), Some(namespace), |xml| {
        if let Some(result) = result {
            xml.element_in_namespace(&format!("{action}Result"), None, result);
        }
        xml.element("ResponseMetadata", |xml| xml.text_element("RequestId", request_id));
    });
    xml.0
}

/// Builds an error response. `sender` says whether the client is at fault.
pub fn error_response(
    namespace: &str,
    code: &str,
    message: &str,
    request_id: &str,
    sender: bool,
) -> String {
    let mut xml = Xml::default();
    xml.element_in_namespace("ErrorResponse", Some(namespace), |xml| {
        xml.element("Error", |xml| {
            xml.text_element("Type", if sender { "Sender" } else { "Receiver" });
            xml.text_element("Code", code);
            xml.text_element("Message", message);
        });
        xml.text_element("RequestId", request_id);
    });
    xml.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_the_documented_shape() {
        assert_eq!(
            error_response("urn:x", "InvalidClientTokenId", "No such key.", "id-1", true),
            "<ErrorResponse xmlns=\"urn:x\"><Error><Type>Sender</Type>\
             <Code>InvalidClientTokenId</Code><Message>No such key.</Message></Error>\
             <RequestId>id-1</RequestId></ErrorResponse>"
        );
        assert!(error_response("urn:x", "InternalFailure", "", "id-1", false).contains("Receiver"));
    }

    #[test]
    fn special_characters_are_escaped() {
        let xml =
            error_response("urn:x", "C", "</Message>&\"'\0\u{b}\u{ffff}\r\n\té😀", "]]>", true);
        assert!(xml.contains(
            "<Message>&lt;/Message&gt;&amp;&quot;&apos;\u{fffd}\u{fffd}\u{fffd}&#xD;\n\té😀\
             </Message>"
        ));
        assert!(xml.contains("<RequestId>]]&gt;</RequestId>"));
    }
}
