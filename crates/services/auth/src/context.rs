//! The protocol-independent context of a request: everything except its operation and input.

use std::cell::RefCell;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::HeaderValue;
use keystead_api::{Error, Wire, messages};
use keystead_audit::{AsText, Event, Parameters, SourceAddress, TlsDetails, event_id};
use keystead_crypto::fips::{self, Watch};
use keystead_crypto::{digest, random};
use keystead_region::clock;
use keystead_region::throttle::Connection;
use keystead_sigv4::Rejection;
use keystead_state_machine::{PRESIGNED_RETRY_VERSION, View};
use keystead_telemetry::RequestTrace;
use keystead_types::{AliasName, ClientCertificate, Principal, Region, RequestId, UnixMillis};

use crate::batch_caller::BatchCaller;
use crate::credentials::Credentials;
use crate::transit_input::{TransitInput, VaultCiphertext};

const IDS_PER_DRAW: usize = 64;
const MAX_USER_AGENT_BYTES: usize = 1024;
/// The parameters of a presigned URL that belong to its signature. A retry may be signed again.
const SIGNATURE_PARAMETERS: [&str; 7] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Security-Token",
    "X-Amz-Signature",
    "X-Amz-SignedHeaders",
];

pub struct RequestContext {
    pub request_id: RequestId,
    pub event_id: RequestId,
    /// The node's time when the request arrived.
    pub arrived_at: UnixMillis,
    pub started: Instant,
    pub credentials: Credentials,
    /// The client certificate of the connection. It counts only if `credentials` say so.
    pub certificate: Option<Arc<ClientCertificate>>,
    /// When the client certificate of the connection expires, if there is one.
    pub certificate_expires_at: Option<UnixMillis>,
    /// Whether the request has crossed a network without TLS.
    pub came_in_clear: bool,
    pub client: ClientInfo,
    /// The format of the body.
    pub wire: Wire,
    /// Set if the client sent an id by which a retry can be recognised.
    pub invocation: Option<Invocation>,
    pub connection: Arc<Connection>,
    pub trace: RequestTrace,
    /// Set for the items of a batch.
    pub batch_caller: Option<Arc<BatchCaller>>,
    /// For the audit record, unless the request has AWS's operations.
    pub protocol: Option<&'static str>,
    /// The alias that CreateKey gives the key, in the same change.
    pub new_alias: Option<AliasName>,
    /// Set if the ciphertext of Decrypt or ReEncrypt has Vault's format.
    pub vault_ciphertext: Option<Box<VaultCiphertext>>,
    pub transit_input: Option<Box<TransitInput>>,
    /// Why a Decrypt opens a stored key: the value of `keystead:StoredKeyUse`.
    pub stored_key_use: Option<&'static str>,
    /// Whether a change waits for this call. Other changes then need not give way to it.
    pub is_part_of_change: bool,
    /// Set if an adapter refuses the request for a reason that tells something about the key. The
    /// request is then authorised, and fails with this error before it uses the key.
    pub refusal: Option<Box<Error>>,
}

/// What policy conditions can test about the client. Behind a proxy, this is the original client.
#[derive(Clone)]
pub struct ClientInfo {
    pub address: IpAddr,
    /// Whether the client used TLS, to this node or to a proxy that terminates TLS.
    pub is_secure: bool,
    pub tls: Option<TlsDetails>,
    pub user_agent: Option<Arc<str>>,
    pub referer: Option<String>,
    /// `aws:SourceArn` and (below) `aws:SourceAccount`, as claimed by a calling service.
    pub source_arn: Option<String>,
    pub source_account: Option<String>,
    /// The version of the key policy or inline policy that the request may change, if it names one.
    pub expected_policy: Option<String>,
    /// The address of the machine for which a Tang gateway calls.
    pub tang_client: Option<IpAddr>,
}

/// The parts of a request that stay the same when the client retries it.
pub struct Invocation {
    /// The id that the client chose.
    pub id: HeaderValue,
    /// The encoded input: a body and a query string.
    pub body: Bytes,
    pub query: String,
}

impl RequestContext {
    /// Creates the context of a request that has just arrived, without credentials.
    /// Fails only if the random generator does.
    pub fn new(
        client: ClientInfo,
        connection: Arc<Connection>,
        trace: RequestTrace,
    ) -> Result<Self, Error> {
        let now = clock::now();
        let (request_id, event_id) = draw_ids(now)?;
        Ok(Self {
            request_id,
            event_id,
            arrived_at: now,
            started: Instant::now(),
            credentials: Credentials::Invalid(Rejection::MissingAuthentication.into()),
            certificate: None,
            certificate_expires_at: None,
            came_in_clear: false,
            client,
            wire: Wire::AwsJson,
            invocation: None,
            connection,
            trace,
            batch_caller: None,
            protocol: None,
            new_alias: None,
            vault_ciphertext: None,
            transit_input: None,
            stored_key_use: None,
            is_part_of_change: false,
            refusal: None,
        })
    }

    /// Makes this the context of the first item of a batch, whose operation changes nothing.
    pub fn begin_batch(&mut self) {
        (self.invocation, self.batch_caller) = (None, Some(Arc::default()));
    }

    /// Returns the context of a further item of the batch, with ids of its own.
    pub fn for_next_item(&self, trace: RequestTrace) -> Result<Self, Error> {
        let (request_id, event_id) = draw_ids(self.arrived_at)?;
        Ok(Self {
            request_id,
            event_id,
            arrived_at: self.arrived_at,
            started: Instant::now(),
            credentials: self.credentials.clone(),
            certificate: self.certificate.clone(),
            certificate_expires_at: self.certificate_expires_at,
            came_in_clear: self.came_in_clear,
            client: self.client.clone(),
            wire: self.wire,
            invocation: None,
            connection: self.connection.clone(),
            trace,
            batch_caller: self.batch_caller.clone(),
            protocol: self.protocol,
            new_alias: None,
            vault_ciphertext: None,
            transit_input: None,
            stored_key_use: None,
            is_part_of_change: false,
            refusal: None,
        })
    }

    /// Returns the idempotency key: a value that is the same only for this request and its retries.
    /// Fails only if the random generator does.
    pub fn idempotency_key(
        &self,
        principal: &Principal,
        operation: &str,
        view: &View,
    ) -> Result<[u8; 32], Error> {
        let Some(Invocation { id, body, query }) = &self.invocation else {
            return random::bytes().map_err(|_| messages::internal());
        };
        let mut identity = Vec::with_capacity(160);
        for part in [principal.to_string().as_bytes(), operation.as_bytes(), id.as_bytes()] {
            identity.extend_from_slice(part);
            identity.push(0);
        }
        let body_hash = match &self.credentials {
            Credentials::Signature(signed) if signed.body() == body => signed.body_hash(),
            _ => digest::sha256(body),
        };
        identity.extend_from_slice(&body_hash);
        if view.cluster_version() >= PRESIGNED_RETRY_VERSION {
            identity.extend_from_slice(without_signature(query).as_bytes());
        } else {
            identity.extend_from_slice(query.as_bytes());
        }
        Ok(digest::sha256(&identity))
    }

    /// Starts the audit event of this request. `source` is the `eventSource` of the service.
    /// It is boxed, because each future that holds it would be copied with it.
    pub fn audit_event(
        &self,
        source: &'static str,
        operation: &'static str,
        region: &Region,
    ) -> Box<Event> {
        let mut agent = self.client.user_agent.clone().unwrap_or_default();
        if agent.len() > MAX_USER_AGENT_BYTES {
            agent = agent[..agent.floor_char_boundary(MAX_USER_AGENT_BYTES)].into();
        }
        let address = SourceAddress::Ip(self.client.address);
        let mut event = Box::new(Event {
            aws_region: Some(AsText(region.clone())),
            user_agent: Some(AsText(agent)),
            request_parameters: Some(Parameters::new()),
            response_elements: Some(Parameters::new()),
            request_id: Some(AsText(self.request_id)),
            read_only: Some(true),
            resources: Some(Vec::new()),
            tls_details: self.client.tls.clone(),
            fips_watch: fips::IS_BUILD.then(Watch::default),
            ..Event::new(source, operation, self.event_id, self.arrived_at, address)
        });
        if self.protocol.is_some() {
            let data = event.additional_data_mut();
            (data.keystead_protocol, data.keystead_stored_key_use) =
                (self.protocol, self.stored_key_use);
        }
        if let Some(address) = self.client.tang_client {
            event.additional_data_mut().keystead_tang_client = Some(address.to_string());
        }
        event
    }

    /// Returns the time for expiry checks: the later of `arrived_at` and the replicated clock.
    pub fn now(&self, view: &View) -> UnixMillis {
        self.arrived_at.max(view.clock())
    }
}

fn without_signature(query: &str) -> String {
    let is_signature = |pair: &str| {
        pair.split_once('=').is_some_and(|(name, _)| SIGNATURE_PARAMETERS.contains(&name))
    };
    query.split('&').filter(|pair| !is_signature(pair)).collect::<Vec<_>>().join("&")
}

/// Returns a request id and an event id. They are public, so they can be drawn ahead: each call of the
/// generator has a high cost.
fn draw_ids(now: UnixMillis) -> Result<(RequestId, RequestId), Error> {
    thread_local! {
        static UNUSED: RefCell<Vec<[u8; 24]>> = const { RefCell::new(Vec::new()) };
    }
    let drawn = UNUSED.with_borrow_mut(|unused| {
        if unused.is_empty() {
            unused.extend_from_slice(random::bytes::<{ 24 * IDS_PER_DRAW }>().ok()?.as_chunks().0);
        }
        unused.pop()
    });
    let drawn = drawn.ok_or_else(messages::internal)?;
    let request_id = RequestId::from_random(std::array::from_fn(|at| drawn[at]));
    Ok((request_id, event_id(now, std::array::from_fn(|at| drawn[16 + at]))))
}
