//! The console's HTTP server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinError;

use crate::backend::Backend;
use crate::form::Form;
use crate::guard::{Guard, add_security_headers};
use crate::pages::{self, Answer, Site};

const MAX_CONNECTIONS: usize = 64;
const MAX_FORM_BYTES: usize = 1 << 20;
const HTML: &str = "text/html; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";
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
                let Ok((stream, _)) = console.listener.accept().await else {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                };
                let console = console.clone();
                tokio::spawn(async move {
                    let service = service_fn(|request| async {
                        // A change of two calls must not stop between them when the browser gives up.
                        let console = console.clone();
                        let mut response =
                            tokio::spawn(async move { console.respond(request).await }).await?;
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

    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let (head, body) = request.into_parts();
        let refusal = || response(StatusCode::FORBIDDEN, TEXT, NOT_SIGNED_IN);
        let Some(page) = self.guard.page(&head) else { return refusal() };
        let query = Form::parse(head.uri.query().unwrap_or_default().as_bytes());
        if !self.guard.has_session(&head.headers) {
            let cookie = (page == "login").then(|| self.guard.redeem(query.get("token"))).flatten();
            return cookie.map_or_else(refusal, |cookie| {
                with_header(redirect("keys"), header::SET_COOKIE, &cookie)
            });
        }
        let answer = match (head.method.clone(), page) {
            (Method::GET, "" | "login") => return redirect("keys"),
            (Method::GET, "console.css") => {
                return response(StatusCode::OK, "text/css", include_str!("../assets/console.css"));
            }
            (Method::GET, "icon.svg") => {
                return response(
                    StatusCode::OK,
                    "image/svg+xml",
                    include_str!("../assets/icon.svg"),
                );
            }
            (Method::GET, _) => pages::get(&self.site, page, query).await,
            (Method::POST, _) => match Limited::new(body, MAX_FORM_BYTES).collect().await {
                Ok(body) => pages::post(&self.site, page, Form::parse(&body.to_bytes())).await,
                Err(_) => {
                    return response(
                        StatusCode::PAYLOAD_TOO_LARGE,
                        TEXT,
                        "The form is larger than 1 MiB.\n",
                    );
                }
            },
            _ => return response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "Use GET or POST.\n"),
        };
        match answer {
            Answer::Page(status, html) => response(status, HTML, html),
            Answer::Redirect(location) => redirect(&location),
            Answer::Download { name, content } => with_header(
                response(StatusCode::OK, "application/octet-stream", content),
                header::CONTENT_DISPOSITION,
                &format!("attachment; filename=\"{name}\""),
            ),
        }
    }
}

fn response(status: StatusCode, kind: &str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    with_header(response, header::CONTENT_TYPE, kind)
}

fn redirect(location: &str) -> Response<Full<Bytes>> {
    with_header(response(StatusCode::SEE_OTHER, TEXT, ""), header::LOCATION, location)
}

fn with_header<B>(mut response: Response<B>, name: header::HeaderName, value: &str) -> Response<B> {
    response.headers_mut().extend(HeaderValue::from_str(value).ok().map(|value| (name, value)));
    response
}
