//! The console of one user, on the loopback address.

mod guard;

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use futures::future::BoxFuture;
use http::{Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use keystead_background::spawn_for_request;
use keystead_cluster_client::Backend;
use keystead_net::accept::next_tcp;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinError;

use crate::form::{Form, MAX_FORM_BYTES};
use crate::pages::{self, Site};
use crate::responses::{self, FullResponse, add_security_headers, redirect, with_header};
use guard::Guard;

const MAX_CONNECTIONS: usize = 64;
const NOT_SIGNED_IN: &str = "This browser is not signed in to the console. A link works only once: run \
    `keystead console` for a new one.\n";

pub struct Console {
    listener: TcpListener,
    guard: Guard,
    site: Site,
}

impl Console {
    /// Returns the console, and the link that opens it once.
    pub fn bind(address: SocketAddr, backend: Backend) -> Result<(Self, String)> {
        ensure!(
            address.ip().is_loopback(),
            "the console listens only on a loopback address, such as 127.0.0.1; from another machine, use an SSH tunnel"
        );
        let listener =
            std::net::TcpListener::bind(address).with_context(|| format!("listen on {address}"))?;
        listener.set_nonblocking(true)?;
        let (guard, link) = Guard::new(listener.local_addr()?)?;
        Ok((
            Self { listener: TcpListener::from_std(listener)?, guard, site: Site::new(backend) },
            link,
        ))
    }

    /// Serves until dropped.
    pub fn serve(self) -> BoxFuture<'static, ()> {
        let (console, slots) = (Arc::new(self), Arc::new(Semaphore::new(MAX_CONNECTIONS)));
        Box::pin(async move {
            while let Ok(slot) = slots.clone().acquire_owned().await {
                let (stream, _) = next_tcp(&console.listener).await;
                let console = console.clone();
                spawn_for_request(async move {
                    let service = service_fn(|request| async {
                        // A change of two calls must not stop between them when the browser gives up.
                        let console = console.clone();
                        let mut response =
                            spawn_for_request(async move { console.respond(request).await })
                                .await?;
                        add_security_headers(response.headers_mut());
                        Ok::<_, JoinError>(response)
                    });
                    let mut builder = http1::Builder::new();
                    // The browser shows a failed connection.
                    let _ = builder
                        .timer(TokioTimer::new())
                        .serve_connection(TokioIo::new(stream), service)
                        .await;
                    drop(slot);
                });
            }
        })
    }

    async fn respond(&self, request: Request<Incoming>) -> FullResponse {
        let (head, body) = request.into_parts();
        let refusal = || responses::text(StatusCode::FORBIDDEN, NOT_SIGNED_IN);
        let Some(page) = self.guard.page(&head) else { return refusal() };
        let query = Form::parse(head.uri.query().unwrap_or_default().as_bytes());
        if !self.guard.has_session(&head.headers) {
            let cookie = (page == "login").then(|| self.guard.redeem(query.get("token"))).flatten();
            return cookie.map_or_else(refusal, |cookie| {
                with_header(redirect("keys"), header::SET_COOKIE, &cookie)
            });
        }
        match (head.method.clone(), page) {
            (Method::GET, "" | "login") => redirect("keys"),
            (Method::GET, _) => match responses::asset(page) {
                Some(asset) => asset,
                None => pages::get(&self.site, page, query).await.into_response(),
            },
            (Method::POST, _) => match Limited::new(body, MAX_FORM_BYTES).collect().await {
                Ok(body) => {
                    let form = Form::parse(&body.to_bytes());
                    pages::post(&self.site, page, form).await.into_response()
                }
                Err(_) => responses::form_too_large(),
            },
            _ => responses::wrong_method(),
        }
    }
}
