//! The admin API for remote operators, on a separate listener with mutual TLS.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::Request;
use keystead_audit::{AuditTrail, Operator};
use keystead_lifecycle::renewal::{OperatorTrust, expiry_of};
use keystead_net::body::RequestBody;
use keystead_net::certificate_facts::{CertificateFacts, OPERATOR_ISSUER};
use keystead_net::draining::DrainSignal;
use keystead_net::listener::{Listener, ListenerError, ResponseFuture, Service, TlsSession};
use keystead_server::{Readiness, presented_certificate};
use tonic::Status;
use tonic::service::Routes;
use tower::ServiceExt;

use crate::CALL_TIMEOUT;
use crate::access::Role;
use crate::operator_tls::{OperatorTls, identify};
use crate::renewal::PresentedCertificate;
use crate::service::AdminService;

/// The maximum number of concurrent connections. There are few operators.
const MAX_CONNECTIONS: usize = 64;

pub struct AdminListener(Listener, Arc<OperatorTrust>);

impl AdminListener {
    pub async fn bind(address: SocketAddr, tls: OperatorTls) -> Result<Self, ListenerError> {
        let OperatorTls { identity, trust } = tls;
        Ok(Self(Listener::bind_trusted(address, Some(identity), MAX_CONNECTIONS).await?, trust))
    }

    pub fn trust(&self) -> Arc<OperatorTrust> {
        self.1.clone()
    }

    /// Returns the bound address, with the actual port.
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    pub fn listener(&self) -> &Listener {
        &self.0
    }

    /// Serves the admin API until `stop` resolves, then waits up to `grace` for calls in flight. A
    /// call that cannot be written to the audit trail fails.
    pub fn serve(
        self,
        served: Arc<Readiness>,
        audit: Arc<AuditTrail>,
        stop: BoxFuture<'static, ()>,
        grace: Duration,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let service = Arc::new(AdminService::new(served, audit));
            let routes = crate::routes(service.clone());
            let Self(listener, trust) = self;
            listener
                .serve(Arc::new(RemoteAdminService { service, routes, trust }), stop, grace)
                .await;
        })
    }
}

/// Serves the admin API to operators that a client certificate identifies.
struct RemoteAdminService {
    service: Arc<AdminService>,
    routes: Routes,
    trust: Arc<OperatorTrust>,
}

impl Service for RemoteAdminService {
    /// `None` cannot occur after a successful handshake. A call without an operator is rejected.
    type ConnectionInfo = Option<(Operator, Role, Option<Arc<PresentedCertificate>>)>;

    fn connection_info(
        &self,
        peer: IpAddr,
        session: Option<TlsSession<'_>>,
        _: DrainSignal,
    ) -> Self::ConnectionInfo {
        let certificate = session?.connection.peer_certificates()?.first()?;
        let (name, role) = identify(certificate)?;
        let presented = CertificateFacts::parse(certificate).map(|certificate| {
            let holder = expiry_of(&name, role == Role::Reader, &certificate);
            // The state knows the end of each genuine renewal already.
            if !certificate.issuer.starts_with(OPERATOR_ISSUER) {
                self.trust.note(holder.clone());
            }
            Arc::new(PresentedCertificate { certificate, holder, trust: self.trust.clone() })
        });
        let certificate = presented_certificate::describe(certificate);
        Some((Operator::Remote { name: name.into(), address: peer, certificate }, role, presented))
    }

    fn answer(
        self: Arc<Self>,
        mut request: Request<RequestBody>,
        caller: Self::ConnectionInfo,
    ) -> ResponseFuture {
        Box::pin(async move {
            if let Some((operator, role, presented)) = caller {
                let path = request.uri().path().to_owned();
                if let Err(refusal) =
                    self.service.admit(&operator, role, presented.as_deref(), &path).await
                {
                    return refusal.into_http();
                }
                request.extensions_mut().insert(operator);
                request.extensions_mut().insert(role);
                if let Some(presented) = presented {
                    request.extensions_mut().insert(presented);
                }
            }
            let answering = self.routes.clone().oneshot(request);
            match tokio::time::timeout(CALL_TIMEOUT, answering).await {
                Ok(answer) => answer.unwrap_or_else(|never| match never {}),
                Err(_) => Status::deadline_exceeded("The call took too long.").into_http(),
            }
        })
    }
}
