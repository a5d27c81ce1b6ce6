//! A client that calls IAM and STS on one node, using the AWS query protocol.

use std::fmt::Write;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use http::HeaderValue;
use keystead_api::query::encode_document;

use crate::client::{AccessKey, Client, Reply, Target};
use crate::kms::{ApiResponse, INVOCATION_ID_HEADER, ServiceError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Service {
    Iam,
    Sts,
}

impl Service {
    pub(crate) fn signing_name(self) -> &'static str {
        match self {
            Self::Iam => "iam",
            Self::Sts => "sts",
        }
    }

    fn api_version(self) -> &'static str {
        match self {
            Self::Iam => "2010-05-08",
            Self::Sts => "2011-06-15",
        }
    }
}

/// An IAM or STS client that connects on its first call.
pub(crate) struct QueryClient {
    client: Client,
    service: Service,
}

impl QueryClient {
    pub(crate) fn new(target: Target, service: Service, request_timeout: Duration) -> Self {
        Self { client: Client::new(target).with_timeout(request_timeout), service }
    }

    pub(crate) fn set_access_key(&mut self, access_key: &AccessKey) {
        self.client.set_access_key(access_key);
    }

    /// Makes one attempt of a call and returns the XML response. Attempts with the same
    /// `invocation` id take effect only once.
    ///
    /// # Errors
    /// No complete response arrived; the action may or may not have taken effect.
    pub(crate) async fn call(
        &mut self,
        action: &str,
        parameters: &[(&str, &str)],
        invocation: &str,
    ) -> Result<ApiResponse<String>> {
        let extra_headers = [(INVOCATION_ID_HEADER, HeaderValue::from_str(invocation)?)];
        let form = encode_form(self.service, action, parameters);
        let request = self.client.target().signed_form_request(
            self.service.signing_name(),
            form,
            &extra_headers,
        )?;
        let reply = self.client.send(request).await?;
        Ok(ApiResponse { result: parse_reply(&reply), log_index: reply.log_index() })
    }
}

/// Returns the text of the first element called `name`. Such elements must not be nested.
pub(crate) fn xml_text<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    rest.split_once(&format!("</{name}>")).map(|(text, _)| text)
}

fn parse_reply(reply: &Reply) -> Result<String, ServiceError> {
    let body = String::from_utf8_lossy(&reply.body).into_owned();
    if reply.status == 200 {
        return Ok(body);
    }
    let code = xml_text(&body, "Code").map_or_else(|| format!("HTTP {}", reply.status), Into::into);
    let transient = reply.status >= 500 || code == "Throttling";
    Err(ServiceError { code, transient })
}

fn encode_form(service: Service, action: &str, parameters: &[(&str, &str)]) -> Bytes {
    let mut form = format!("Action={action}&Version={}", service.api_version());
    for (name, value) in parameters {
        let _ = write!(form, "&{name}={}", encode_document(value));
    }
    form.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_parameters_are_percent_encoded() {
        let parameters = [("UserName", "a-b"), ("PolicyDocument", "{\"é\": 1}")];
        let form = encode_form(Service::Iam, "PutUserPolicy", &parameters);
        let expected = "Action=PutUserPolicy&Version=2010-05-08&UserName=a-b\
                        &PolicyDocument=%7B%22%C3%A9%22%3A%201%7D";
        assert_eq!(form, expected);
    }

    #[test]
    fn xml_element_text_is_extracted_by_name() {
        assert_eq!(xml_text("<A><Arn>x</Arn></A>", "Arn"), Some("x"));
        assert_eq!(xml_text("<A></A>", "Arn"), None);
    }
}
