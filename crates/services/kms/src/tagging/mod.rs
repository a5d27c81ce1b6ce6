//! The Resource Groups Tagging API, for keys.

mod changes;
mod get_resources;

use bytes::Bytes;
use futures::future::BoxFuture;
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::{Fault, JsonRequest};
use keystead_auth::pipeline::Reply;
use keystead_types::json_operation::JsonService;
use keystead_types::{JsonOperation, json_operations};
use serde_json::Value;

use self::changes::{TagResources, UntagResources};
use self::get_resources::GetResources;
use crate::service::Kms;

pub const SERVICE: JsonService = JsonService {
    target_prefix: "ResourceGroupsTaggingAPI_20170126.",
    signing_name: "tagging",
    event_source: "tagging.amazonaws.com",
};

json_operations! {
    pub const OPERATIONS of SERVICE;
    GetResources -> Value: Read;
    TagResources -> Value: Change;
    UntagResources -> Value: Change;
}

impl Kms {
    /// Authenticates, throttles, authorises, executes and audits one call of the tagging API. The
    /// future must be polled to its end, like that of [`Kms::invoke`].
    pub fn invoke_tagging<'a>(
        &'a self,
        context: &'a RequestContext,
        operation: &'a str,
        body: Bytes,
    ) -> BoxFuture<'a, Reply<Bytes, Fault>> {
        Box::pin(async move {
            let request = JsonRequest { region: &self.region, audit: &self.audit, context };
            match operation {
                GetResources::NAME => {
                    let handler = get_resources::Handler { kms: self, request: context, body };
                    request.read(GetResources::DECLARATION, &handler).await
                }
                TagResources::NAME => changes::run::<TagResources>(self, request, body).await,
                UntagResources::NAME => changes::run::<UntagResources>(self, request, body).await,
                _ => {
                    let text = "Keystead has only GetResources, TagResources and UntagResources of the tagging API.";
                    let fault = Fault::new("UnsupportedOperationException", text);
                    Err(request.reject(&SERVICE, fault).await).into()
                }
            }
        })
    }
}

fn invalid(text: &str) -> Fault {
    Fault::new("InvalidParameterException", text)
}
