//! The authorization code flow for a command (RFC 8252): a browser on this machine signs in, and
//! brings the code to a port on the loopback address.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::process::Stdio;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::join_all;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Request, Response, StatusCode, Uri};
use http_body_util::Full;
use keystead_net::body::RequestBody;
use keystead_net::draining::DrainSignal;
use keystead_net::listener::{Body, Listener, ListenerError, ResponseFuture, Service, TlsSession};
use keystead_sign_in::{Attempt, Callback, Provider, Tokens};
use keystead_terminal::prompt::{eprint_line, warn};
use tokio::sync::mpsc;

/// RFC 8252 prefers an IP address and any free port. But Entra ID's forms take only `localhost`, and
/// Okta only a fixed port.
pub const DEFAULT_REDIRECT_URI: &str = "http://localhost:9479/callback";
const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(15 * 60);
const RESPONSE_GRACE: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct RedirectUri {
    host: String,
    /// `None` for `localhost`.
    address: Option<IpAddr>,
    /// 0 for any free port.
    port: u16,
    /// As it was given, because providers compare the text.
    path: String,
}

impl FromStr for RedirectUri {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let expected =
            "expected http://, a loopback address and a path, such as http://127.0.0.1/callback";
        let uri: Uri = text.parse().context(expected)?;
        let (host, port) = (uri.host().context(expected)?, uri.port_u16());
        let address: Option<IpAddr> = host.trim_matches(['[', ']']).parse().ok();
        ensure!(address.map_or(host == "localhost", |address| address.is_loopback()), expected);
        let start = port.map_or(format!("http://{host}"), |port| format!("http://{host}:{port}"));
        let path = text.strip_prefix(&start).filter(|path| path.is_empty() || *path == uri.path());
        let path = path.context(expected)?.to_owned();
        Ok(Self { host: host.to_owned(), address, port: port.unwrap_or(0), path })
    }
}

impl RedirectUri {
    /// `localhost` has two addresses, and no other program may get the code at either.
    async fn listen(&self) -> Result<Vec<Listener>, ListenerError> {
        let address = self.address.unwrap_or(Ipv4Addr::LOCALHOST.into());
        let first = Listener::bind((address, self.port).into(), None).await?;
        let port = first.address().port();
        let mut listeners = vec![first];
        if self.address.is_none() {
            match Listener::bind((Ipv6Addr::LOCALHOST, port).into(), None).await {
                // The machine has no IPv6.
                Err(ListenerError::Bind { cause, .. }) if cause.kind() != ErrorKind::AddrInUse => {}
                second => listeners.push(second?),
            }
        }
        Ok(listeners)
    }
}

struct Receiver {
    attempt: Attempt,
    callbacks: mpsc::Sender<Callback>,
}

impl Service for Receiver {
    type ConnectionInfo = ();

    fn connection_info(&self, _: IpAddr, _: Option<TlsSession<'_>>, _: DrainSignal) {}

    /// Any web page or local user can send a request, so one with another state ends nothing.
    fn answer(self: Arc<Self>, request: Request<RequestBody>, (): ()) -> ResponseFuture {
        let callback = Callback::parse(request.uri().query().unwrap_or_default()).ok();
        let callback = callback.filter(|callback| self.attempt.is_answered_by(callback));
        let (status, text) = match callback.map(|callback| self.callbacks.try_send(callback)) {
            Some(Ok(())) => {
                (StatusCode::OK, "You can close this tab. Your terminal shows the result.\n")
            }
            _ => (
                StatusCode::BAD_REQUEST,
                "This is not the sign-in for which `keystead login` waits.\n",
            ),
        };
        let mut response = Response::new(Body::new(Full::new(Bytes::from(text))));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        Box::pin(std::future::ready(response))
    }
}

/// The ports at which the browser arrives.
pub struct Ports {
    listeners: Vec<Listener>,
    redirect_uri: String,
}

impl Ports {
    pub async fn open(redirect: &RedirectUri) -> Result<Self> {
        let listeners = redirect.listen().await.context(
            "wait for the browser; end the other sign-in, or choose another port with --redirect-uri",
        )?;
        let port = listeners[0].address().port();
        Ok(Self {
            listeners,
            redirect_uri: format!("http://{}:{port}{}", redirect.host, redirect.path),
        })
    }
}

/// Waits for the user to sign in. `more` has further parameters for the provider.
pub async fn sign_in(
    provider: &Provider,
    Ports { listeners, redirect_uri }: Ports,
    scope: &str,
    more: &[(&str, &str)],
) -> Result<Tokens> {
    let redirect_uri = &redirect_uri;
    let (callbacks, mut received) = mpsc::channel(1);
    let receiver = Arc::new(Receiver { attempt: Attempt::new()?, callbacks });
    let url = provider.authorization_url(&receiver.attempt, (redirect_uri, scope), more)?;
    // A firewall may treat this check differently from a browser, so the sign-in goes on.
    warn(provider.check_redirect((redirect_uri, scope)).await.err());
    eprint_line(&format!("To sign in, open this address in a browser on this machine:\n{url}"));
    open_in_browser(&url);
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let stopped = stopped.map(drop).shared();
    let serve = |listener: Listener| {
        listener.serve(receiver.clone(), stopped.clone().boxed(), RESPONSE_GRACE)
    };
    let wait = async {
        let callback = tokio::time::timeout(SIGN_IN_TIMEOUT, received.recv()).await;
        drop(stop);
        callback
    };
    let (_, Ok(Some(callback))) = tokio::join!(join_all(listeners.into_iter().map(serve)), wait)
    else {
        bail!(
            "the sign-in timed out; run the command again. If the provider has complained of the \
             redirect address, its administrator can add {redirect_uri} to the client"
        );
    };
    Ok(provider.redeem(&receiver.attempt, &callback, redirect_uri).await?)
}

/// Without a desktop, `xdg-open` would start a browser for text in this terminal.
fn open_in_browser(url: &str) {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let of_desktop =
        || variable("DISPLAY").or(variable("WAYLAND_DISPLAY")).map(|_| "xdg-open".to_owned());
    let Some(program) = variable("BROWSER").or_else(of_desktop) else { return };
    let mut command = tokio::process::Command::new(program);
    // If that fails, the user still has the address.
    let _ =
        command.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_comes_only_to_this_machine() {
        for text in
            [DEFAULT_REDIRECT_URI, "http://127.0.0.1/a", "http://[::1]:80", "http://localhost/"]
        {
            assert!(text.parse::<RedirectUri>().is_ok(), "{text}");
        }
        for text in [
            "https://localhost/a",
            "http://0.0.0.0/a",
            "http://localhost.example/a",
            "http://a@localhost/a",
            "http://localhost:99999/a",
            "http://localhost/a?b",
            "localhost:9479",
        ] {
            assert!(text.parse::<RedirectUri>().is_err(), "{text}");
        }
    }
}
