//! Serves the Region of a fixture on a loopback port, and sends it signed requests.
#![allow(clippy::unwrap_used)]

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use keystead_crypto::bearer_token;
use keystead_net::listener::Listener;
use keystead_net::{client, trusted_cas};
use keystead_region::accounts::NewAccount;
use keystead_region::clock;
use keystead_region::region::RequestSettings;
use keystead_server::{Frontend, FrontendOptions, Readiness};
use keystead_transit::Mounts;
use keystead_types::json_operation::JsonService;
use rustls::RootCertStore;
use serde_json::{Value, json};

use crate::fixture::Fixture;

pub const KMS: JsonService = JsonService {
    target_prefix: "TrentService.",
    signing_name: "kms",
    event_source: "kms.amazonaws.com",
};
const MAX_REPLY_BYTES: usize = 1 << 20;

/// The owner's account has the mounts, and may see the health of the cluster.
pub struct Endpoint {
    pub fixture: Fixture,
    address: SocketAddr,
}

/// A client with one set of credentials.
pub struct Client {
    address: SocketAddr,
    access_key_id: String,
    secret: String,
    session_token: Option<String>,
}

#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub body: Value,
}

impl Endpoint {
    /// The port is served until the runtime of the test ends.
    pub async fn start() -> Self {
        let fixture = Fixture::new(RequestSettings::default(), Vec::new()).await;
        let account = fixture.owner.account;
        let options = FrontendOptions {
            health_account: Some(account),
            transit: Some(Mounts::of_account(account)),
            ..FrontendOptions::default()
        };
        let regions = vec![fixture.region.clone()];
        let readiness = Arc::new(Readiness::new(regions.clone()));
        let front = Arc::new(Frontend::new(regions, readiness, options));
        let listener = Listener::bind("127.0.0.1:0".parse().unwrap(), None).await.unwrap();
        let address = listener.address();
        #[expect(clippy::disallowed_methods, reason = "tests need no supervisor")]
        tokio::spawn(listener.serve(front, Box::pin(std::future::pending()), Duration::ZERO));
        Self { fixture, address }
    }

    pub fn root_of(&self, account: &NewAccount) -> Client {
        self.client(&json!({
            "AccessKeyId": account.access_key_id.as_str(),
            "SecretAccessKey": account.secret.as_str(),
        }))
    }

    pub fn owner(&self) -> Client {
        self.root_of(&self.fixture.owner)
    }

    pub fn stranger(&self) -> Client {
        self.root_of(&self.fixture.stranger)
    }

    /// Takes an `AccessKey` of IAM, or the `Credentials` of STS.
    pub fn client(&self, credentials: &Value) -> Client {
        Client {
            address: self.address,
            access_key_id: credentials["AccessKeyId"].as_str().unwrap().to_owned(),
            secret: credentials["SecretAccessKey"].as_str().unwrap().to_owned(),
            session_token: credentials["SessionToken"].as_str().map(str::to_owned),
        }
    }

    /// Creates a user in the owner's account. Without actions, it has no policy.
    pub async fn user(&self, name: &str, actions: &[&str]) -> Client {
        let owner = self.owner();
        let user = ("UserName", name);
        owner.iam("CreateUser", &[user]).await.ok();
        if !actions.is_empty() {
            let document = policy("Allow", actions);
            let parameters = [user, ("PolicyName", "own"), ("PolicyDocument", &document)];
            owner.iam("PutUserPolicy", &parameters).await.ok();
        }
        self.client(&owner.iam("CreateAccessKey", &[user]).await.ok()["AccessKey"])
    }

    /// Every change of the state raises this number.
    pub fn log_index(&self) -> u64 {
        self.fixture.region.server.view().applied_index()
    }

    pub fn last_event(&self) -> Value {
        self.fixture.events().pop().unwrap()
    }
}

impl Client {
    pub async fn call(&self, service: &JsonService, operation: &str, input: &Value) -> Reply {
        let request = self
            .post("/")
            .header("content-type", "application/x-amz-json-1.1")
            .header("x-amz-target", format!("{}{operation}", service.target_prefix));
        Reply::of(&self.send_signed(service.signing_name, request, input.to_string().into()).await)
    }

    pub async fn kms(&self, operation: &str, input: Value) -> Reply {
        self.call(&KMS, operation, &input).await
    }

    pub async fn review(&self, operation: &str, input: Value) -> Reply {
        self.call(&keystead_review_api::SERVICE, operation, &input).await
    }

    /// Returns the ARN of the new key.
    pub async fn create_key(&self, input: Value) -> String {
        self.kms("CreateKey", input).await.ok()["KeyMetadata"]["Arn"].as_str().unwrap().to_owned()
    }

    pub async fn iam(&self, action: &str, parameters: &[(&str, &str)]) -> Reply {
        self.query("iam", "2010-05-08", action, parameters).await
    }

    pub async fn sts(&self, action: &str, parameters: &[(&str, &str)]) -> Reply {
        self.query("sts", "2011-06-15", action, parameters).await
    }

    /// The body of a successful reply is the action's result, without its envelope.
    async fn query(
        &self,
        service: &str,
        version: &str,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Reply {
        let mut form = format!("Action={action}&Version={version}");
        for (name, value) in parameters {
            form.push_str(&format!("&{name}="));
            form.extend(value.bytes().map(|byte| format!("%{byte:02X}")));
        }
        let request = self
            .post("/")
            .header("content-type", "application/x-www-form-urlencoded")
            .header("accept", "application/json");
        let mut reply = Reply::of(&self.send_signed(service, request, form.into()).await);
        if reply.status == 200 {
            reply.body = reply.body[format!("{action}Response")][format!("{action}Result")].take();
        }
        reply
    }

    /// Calls Vault's API. The path follows `/v1/`.
    pub async fn vault(&self, method: &str, path: &str, input: Value) -> Reply {
        let token = bearer_token::of_access_key(&self.access_key_id, &self.secret);
        let request = self.post(&format!("/v1/{path}")).method(method);
        let request = request.header("x-vault-token", token).body(input.to_string().into());
        Reply::of(&send(request.unwrap()).await)
    }

    pub fn post(&self, path: &str) -> http::request::Builder {
        let address = self.address;
        Request::post(format!("http://{address}{path}")).header("host", address.to_string())
    }

    pub async fn send_signed(
        &self,
        service: &str,
        request: http::request::Builder,
        body: Bytes,
    ) -> http::Response<Bytes> {
        send(self.sign(service, request.body(body).unwrap())).await
    }

    pub fn sign(&self, service: &str, mut request: Request<Bytes>) -> Request<Bytes> {
        let unsigned = keystead_sigv4::Request {
            method: request.method().as_str(),
            path: request.uri().path(),
            query: "",
            headers: request.headers(),
            authority: None,
            presigned: None,
            body: request.body(),
        };
        let credentials = keystead_sigv4::Credentials {
            access_key_id: &self.access_key_id,
            secret_access_key: &self.secret,
            session_token: self.session_token.as_deref(),
        };
        let added =
            keystead_sigv4::sign(&unsigned, &credentials, "eu-west-1", service, clock::now());
        request.headers_mut().extend(added.unwrap());
        request
    }
}

async fn send(request: Request<Bytes>) -> http::Response<Bytes> {
    let tls = trusted_cas::client_config(RootCertStore::empty()).unwrap();
    let response = client::send_once(tls, request.map(Full::new)).await.unwrap();
    client::read_body(response, MAX_REPLY_BYTES).await.unwrap()
}

impl Reply {
    fn of(response: &http::Response<Bytes>) -> Self {
        let body = serde_json::from_slice(response.body()).unwrap_or_default();
        Self { status: response.status().as_u16(), body }
    }

    /// Returns the body of a reply that must be a success.
    #[track_caller]
    pub fn ok(self) -> Value {
        assert!(matches!(self.status, 200 | 204), "{self:?}");
        self.body
    }

    /// Returns the status and the code of an error of AWS. A success has an empty code.
    pub fn error(&self) -> (u16, &str) {
        let code = self.body["__type"].as_str().or(self.body["Error"]["Code"].as_str());
        (self.status, code.unwrap_or_default())
    }
}

/// Returns an identity policy with one statement about all resources.
pub fn policy(effect: &str, actions: &[&str]) -> String {
    let statement = json!({"Effect": effect, "Action": actions, "Resource": "*"});
    json!({"Version": "2012-10-17", "Statement": [statement]}).to_string()
}

/// Returns one text member of each item of a list.
#[track_caller]
pub fn texts(list: &Value, member: &str) -> Vec<String> {
    let items = list.as_array().unwrap().iter();
    items.map(|item| item[member].as_str().unwrap().to_owned()).collect()
}
