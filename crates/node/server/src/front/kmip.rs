//! Serves the connections of KMIP clients, for the default Region.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use keystead_api::{Error, ErrorCode};
use keystead_audit::AsText;
use keystead_auth::context::{ClientInfo, RequestContext};
use keystead_auth::credentials::{Credentials, EnrolledCertificate};
use keystead_auth::pipeline;
use keystead_kmip::{self as kmip, Fault};
use keystead_kmip_wire::HEADER_BYTES;
use keystead_kmip_wire::codes::Reason;
use keystead_net::pinned_certificates::{self, Description};
use keystead_net::stream_listener::{Connection, StreamService};
use keystead_region::{clock, throttle};
use keystead_state_machine::View;
use keystead_state_machine::proto::CredentialLink;
use keystead_stored_keys::{EVENT_SOURCE, Scope};
use keystead_telemetry::RequestTrace;
use keystead_types::{AccountId, ClientCertificate, KeyId, lower_hex};
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::Frontend;
use super::request::tls_details;
use crate::presented_certificate;

const MAX_CONNECTIONS_PER_CERTIFICATE: usize = 256;
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);
/// For the rest of a request that has begun, for a response, and for the read barrier.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// A client that is refused gets this time for its request, and again for reading the response.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Strangers must not fill the log.
const LOGGED_REFUSALS_PER_MINUTE: u32 = 30;

pub struct KmipService {
    /// A reset of a development node replaces the front end.
    front: Box<dyn Fn() -> Arc<Frontend> + Send + Sync>,
    account: AccountId,
    /// The number of open connections, by fingerprint.
    open: Mutex<HashMap<[u8; 32], usize>>,
    /// When the current minute began, and how many refusals it has had.
    refusals: Mutex<(Instant, u32)>,
}

/// A client whose connection counts as open while this exists.
struct Client<'s> {
    service: &'s KmipService,
    enrolled: EnrolledCertificate,
    /// What audit records say about the certificate.
    credential: Option<Arc<ClientCertificate>>,
    certificate: Description,
    bookmarks: kmip::Bookmarks,
}

struct Refusal {
    /// The label of the metric.
    reason: &'static str,
    fault: Fault,
}

impl Refusal {
    fn unknown(reason: &'static str, text: String) -> Self {
        Self { reason, fault: Fault::new(Reason::AuthenticationNotSuccessful, text) }
    }
}

impl StreamService for KmipService {
    const MAX_CONNECTIONS: usize = 2048;

    fn serve(self: Arc<Self>, mut connection: Connection) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let chain = connection.stream.get_ref().1.peer_certificates();
            let Some(certificate) = chain.and_then(<[_]>::first).map(|der| der.to_vec()) else {
                return;
            };
            match self.admit(&certificate).await {
                Ok(client) => {
                    connection.mark_known();
                    if let Err(error) = client.serve(&mut connection).await {
                        tracing::debug!(%error, peer = %connection.peer, "a KMIP connection ended early");
                    }
                }
                Err(Refusal { reason, fault }) => {
                    let subject = pinned_certificates::describe(&certificate).map(|it| it.subject);
                    self.report(connection.peer, reason, &fault.message, subject.as_deref());
                    self.record_if_known(&certificate, client_info(&connection)).await;
                    let _ = timeout(REFUSAL_TIMEOUT, refuse_first_request(&mut connection, &fault))
                        .await;
                }
            }
            let _ = timeout(REFUSAL_TIMEOUT, close(&mut connection)).await;
        })
    }

    fn report_failed_handshake(&self, peer: IpAddr, error: &io::Error) {
        self.report(peer, "handshake", &format!("The TLS handshake failed: {error}."), None);
    }
}

impl KmipService {
    /// Serves the certificates that `account` has enrolled.
    pub fn new(
        account: AccountId,
        front: impl Fn() -> Arc<Frontend> + Send + Sync + 'static,
    ) -> Self {
        let (open, refusals) = (Mutex::default(), Mutex::new((Instant::now(), 0)));
        Self { front: Box::new(front), account, open, refusals }
    }

    async fn admit(&self, der: &[u8]) -> Result<Client<'_>, Refusal> {
        let fingerprint = kmip::certificate::fingerprint(der);
        let key = self.find_key(fingerprint).await;
        let key = key.map_err(|fault| Refusal { reason: "unavailable", fault })?;
        // The cause comes first, because a client gets only the beginning of a long message.
        let named = || format!("SHA-256 {}", lower_hex(&fingerprint));
        let Some((key, certificate)) = key.zip(pinned_certificates::describe(der)) else {
            let text = format!("The certificate is not enrolled in {}: {}", self.account, named());
            return Err(Refusal::unknown("not_enrolled", text));
        };
        let Description { valid_from, expires, .. } = certificate;
        if let Some(served) = (self.front)().regions.default() {
            served.kmip_expiries.note(&fingerprint, expires);
        }
        if !(valid_from..expires).contains(&clock::now()) {
            let text = format!(
                "The certificate is valid only from {valid_from} to {expires}: {}",
                named()
            );
            return Err(Refusal::unknown("expired", text));
        }
        let mut open = self.open();
        let count = open.entry(fingerprint).or_default();
        if *count >= MAX_CONNECTIONS_PER_CERTIFICATE {
            let text = format!("The certificate has {count} connections already: {}", named());
            return Err(Refusal {
                reason: "too_many",
                fault: Fault::new(Reason::GeneralFailure, text),
            });
        }
        *count += 1;
        let enrolled = EnrolledCertificate { account: self.account, fingerprint, key };
        let credential = presented_certificate::describe(der);
        Ok(Client {
            service: self,
            enrolled,
            credential,
            certificate,
            bookmarks: kmip::Bookmarks::default(),
        })
    }

    /// Each request is authenticated again, so only a refusal needs the read barrier.
    async fn find_key(&self, fingerprint: [u8; 32]) -> Result<Option<KeyId>, Fault> {
        let front = (self.front)();
        let Some(served) = front.regions.default() else { return Ok(None) };
        let key_in =
            |view: &View| view.kmip_client(self.account, fingerprint)?.key.as_ref()?.key_id();
        match key_in(&served.server.view()) {
            Some(key) => Ok(Some(key)),
            None => Ok(key_in(&*served.server.barrier(Instant::now() + STEP_TIMEOUT).await?)),
        }
    }

    /// Strangers must not fill the audit trail, but a certificate that has lost its access belongs there.
    async fn record_if_known(&self, der: &[u8], client: ClientInfo) -> Option<()> {
        let (front, certificate) = ((self.front)(), presented_certificate::describe(der)?);
        let served = front.regions.default()?;
        let link = CredentialLink::credential(Some(self.account.number()), certificate.id.as_str());
        let view = served.server.view();
        let fingerprint = kmip::certificate::fingerprint(der);
        let cause = if view.kmip_client(self.account, fingerprint).is_some() {
            (certificate.expires <= clock::now()).then_some("The certificate has expired.")?
        } else if view.is_barred(&link) {
            "The certificate was revoked."
        } else if view.had_kmip_client(self.account, fingerprint) {
            "The enrolment of the certificate was removed."
        } else {
            return None;
        };
        drop(view);
        let turns = throttle::Connection::new(client.address);
        let mut context = RequestContext::new(client, turns, RequestTrace::start(None)).ok()?;
        context.protocol = Some(kmip::PROTOCOL);
        let mut event = context.audit_event(EVENT_SOURCE, "Connect", served.server.name());
        event.recipient_account_id = Some(AsText(self.account));
        event.set_certificate(&certificate);
        let error = Error::new(ErrorCode::UnrecognizedClientException, cause);
        let _ = pipeline::reject(&served.audit, &context, event, error).await;
        Some(())
    }

    fn open(&self) -> MutexGuard<'_, HashMap<[u8; 32], usize>> {
        self.open.lock()
    }

    fn report(&self, peer: IpAddr, reason: &'static str, cause: &str, subject: Option<&str>) {
        metrics::counter!("keystead_kmip_refused_connections_total", "reason" => reason)
            .increment(1);
        let (minute, count) = &mut *self.refusals.lock();
        if minute.elapsed() >= Duration::from_secs(60) {
            (*minute, *count) = (Instant::now(), 0);
        }
        *count = count.saturating_add(1);
        if *count <= LOGGED_REFUSALS_PER_MINUTE {
            tracing::warn!(%peer, subject, cause, "refused a KMIP connection");
        }
    }
}

fn client_info(connection: &Connection) -> ClientInfo {
    ClientInfo {
        address: connection.peer,
        is_secure: true,
        tls: Some(tls_details(connection.stream.get_ref().1)),
        user_agent: None,
        referer: None,
        source_arn: None,
        source_account: None,
        expected_policy: None,
        tang_client: None,
    }
}

impl Client<'_> {
    /// Answers one request after the other. Nothing cancels a request, so each gets its audit records.
    async fn serve(&self, connection: &mut Connection) -> io::Result<()> {
        let client = client_info(connection);
        let turns = throttle::Connection::new(connection.peer);
        let mut stopping = pin!(connection.stopping());
        loop {
            let mut header = [0; HEADER_BYTES];
            tokio::select! {
                biased;
                () = &mut stopping => return Ok(()),
                read = timeout(IDLE_TIMEOUT, connection.stream.read_exact(&mut header)) => read??,
            };
            let answer = match kmip::request_length(header) {
                Ok(length) => {
                    let request =
                        timeout(STEP_TIMEOUT, read_rest(connection, header, length)).await??;
                    self.answer(&request, (&client, &turns))
                        .await
                        .unwrap_or_else(|fault| last_answer(&request, &fault))
                }
                Err(fault) => {
                    self.service.report(
                        connection.peer,
                        "message",
                        &fault.message,
                        Some(&self.certificate.subject),
                    );
                    last_answer(&[], &fault)
                }
            };
            timeout(STEP_TIMEOUT, write(connection, &answer.response)).await??;
            // A client with a list of servers moves on only if it must connect again.
            let should_move_on = answer.has_general_failure && connection.is_port_closed();
            if answer.ends_connection || should_move_on {
                return Ok(());
            }
        }
    }

    async fn answer(
        &self,
        request: &[u8],
        (client, turns): (&ClientInfo, &Arc<throttle::Connection>),
    ) -> Result<kmip::Answer, Fault> {
        if clock::now() >= self.certificate.expires {
            return Err(Fault::new(
                Reason::AuthenticationNotSuccessful,
                "The certificate has expired.",
            ));
        }
        let front = (self.service.front)();
        let served = front.regions.default().ok_or_else(keystead_api::messages::internal)?;
        let mut context =
            RequestContext::new(client.clone(), turns.clone(), RequestTrace::start(None))?;
        context.credentials = Credentials::EnrolledCertificate(self.enrolled);
        context.certificate = self.credential.clone();
        context.protocol = Some(kmip::PROTOCOL);
        let key = (self.enrolled.account, self.enrolled.key);
        let scope = || Scope::new(served.stored_key_services(), &context, key);
        let mut answer =
            front.scheduler.run(turns, pin!(kmip::answer(request, &self.bookmarks, &scope))).await;
        // Load balancers route only new connections away from a node that is out of service.
        answer.ends_connection |= served.server.node().is_out_of_service();
        Ok(answer)
    }
}

impl Drop for Client<'_> {
    fn drop(&mut self) {
        let (mut open, fingerprint) = (self.service.open(), self.enrolled.fingerprint);
        match open.get_mut(&fingerprint) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = open.remove(&fingerprint),
        }
    }
}

fn last_answer(request: &[u8], fault: &Fault) -> kmip::Answer {
    let has_general_failure = fault.reason == Reason::GeneralFailure;
    kmip::Answer {
        response: kmip::refusal(request, fault),
        ends_connection: true,
        has_general_failure,
    }
}

/// People see the reason in the client's own log, which they would not after a TLS alert.
async fn refuse_first_request(connection: &mut Connection, fault: &Fault) -> io::Result<()> {
    let mut header = [0; HEADER_BYTES];
    connection.stream.read_exact(&mut header).await?;
    let request = match kmip::request_length(header) {
        Ok(length) => read_rest(connection, header, length).await?,
        Err(_) => Vec::new(),
    };
    write(connection, &kmip::refusal(&request, fault)).await
}

/// Returns the whole request. Its memory grows only with the bytes that arrive.
async fn read_rest(
    connection: &mut Connection,
    header: [u8; HEADER_BYTES],
    length: usize,
) -> io::Result<Vec<u8>> {
    let mut request = Vec::with_capacity(length.min(1024));
    request.extend(header);
    (&mut connection.stream).take((length - HEADER_BYTES) as u64).read_to_end(&mut request).await?;
    if request.len() < length { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(request) }
}

async fn write(connection: &mut Connection, response: &[u8]) -> io::Result<()> {
    connection.stream.write_all(response).await?;
    connection.stream.flush().await
}

/// Closing a socket that has unread bytes would reset it, and the client could lose the last response.
async fn close(connection: &mut Connection) -> io::Result<()> {
    connection.stream.shutdown().await?;
    let mut unread = (&mut connection.stream).take(1 << 20);
    tokio::io::copy(&mut unread, &mut tokio::io::sink()).await.map(drop)
}
