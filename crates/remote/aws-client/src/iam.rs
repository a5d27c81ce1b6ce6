//! Calls to IAM. Its answers are XML, and are returned as JSON in which every scalar is a string.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use xmlparser::{ElementEnd, Token, Tokenizer};

use crate::client::{Client, mark_unfinished};
use crate::sts::unescape;
use crate::transport::NoAnswer;

const SERVICE: (&str, &str) = ("iam", "2010-05-08");
/// No answer of IAM nests its elements this deeply.
const MAX_DEPTH: usize = 32;

impl Client {
    /// Calls an IAM operation at the endpoint of KMS, and returns its result.
    pub async fn call_iam(&self, action: &str, fields: &[(&str, &str)]) -> Result<Value> {
        self.call_iam_with_header(action, fields, None).await
    }

    async fn call_iam_with_header(
        &self,
        action: &str,
        fields: &[(&str, &str)],
        header: Option<(&'static str, &str)>,
    ) -> Result<Value> {
        let response = self.call_query(SERVICE, action, fields, header).await?;
        let result = parse_result(&String::from_utf8_lossy(response.body()), action);
        result.with_context(|| {
            NoAnswer(format!("{} did not answer {action} as IAM does", self.endpoint()))
        })
    }

    /// Like [`Self::change`], for IAM.
    pub async fn change_iam(&self, action: &'static str, fields: &[(&str, &str)]) -> Result<Value> {
        self.change_iam_with_header(action, fields, None).await
    }

    pub async fn change_iam_with_header(
        &self,
        action: &'static str,
        fields: &[(&str, &str)],
        header: Option<(&'static str, &str)>,
    ) -> Result<Value> {
        // IAM's errors state no outcome, so a change could not move on from a node without a quorum.
        self.find_serving_machine().await;
        let answer = self.call_iam_with_header(action, fields, header).await;
        answer.map_err(|error| mark_unfinished(action, error))
    }
}

/// An element whose end has not been read yet.
struct OpenElement<'a> {
    name: &'a str,
    text: String,
    children: Vec<(&'a str, Value)>,
}

impl OpenElement<'_> {
    fn into_value(self) -> Value {
        match self.children.first() {
            None => json!(self.text),
            Some(("member", _)) => self.children.into_iter().map(|(_, item)| item).collect(),
            Some(_) => self.children.into_iter().collect(),
        }
    }
}

/// Returns `None` unless `xml` is a complete response to `action`.
fn parse_result(xml: &str, action: &str) -> Option<Value> {
    let mut open = Vec::new();
    for token in Tokenizer::from(xml) {
        match token.ok()? {
            Token::ElementStart { .. } if open.len() == MAX_DEPTH => return None,
            Token::ElementStart { local, .. } => {
                let name = local.as_str();
                open.push(OpenElement { name, text: String::new(), children: Vec::new() });
            }
            Token::Text { text } => open.last_mut()?.text.extend(unescape(text.as_str())),
            Token::ElementEnd { end: ElementEnd::Close(..) | ElementEnd::Empty, .. } => {
                let element = open.pop()?;
                if let Some(parent) = open.last_mut() {
                    parent.children.push((element.name, element.into_value()));
                } else if element.name == format!("{action}Response") {
                    return Some(element.into_value()[format!("{action}Result")].clone());
                }
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANSWER: &str = "<ListUsersResponse xmlns='x'>\n <ListUsersResult><Users>\n\
        <member><UserName>member</UserName><Path>/a&amp;b/</Path><Tags/></member>\
        </Users></ListUsersResult></ListUsersResponse>";

    #[test]
    fn a_list_of_one_item_is_an_array() {
        let expected = json!({ "Users": [{ "UserName": "member", "Path": "/a&b/", "Tags": "" }] });
        assert_eq!(parse_result(ANSWER, "ListUsers"), Some(expected));
    }

    #[test]
    fn a_truncated_or_foreign_answer_is_no_result() {
        for length in 0..ANSWER.len() {
            assert_eq!(parse_result(&ANSWER[..length], "ListUsers"), None, "{length}");
        }
        assert_eq!(parse_result("<html>Welcome</html>", "ListUsers"), None);
    }
}
