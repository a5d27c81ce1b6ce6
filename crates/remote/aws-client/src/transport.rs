//! Sends HTTP requests and explains their failures to users. Trusts the same CAs as AWS tools.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use http::uri::Scheme;
use http::{Request, Response, Uri, header};
use http_body_util::Full;
use keystead_net::cause::NO_TLS;
use keystead_net::client::{self, RequestError};
use keystead_net::{bearer_secrets, pem, trusted_cas};
use keystead_types::ChangeOutcome;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;

use crate::guest;
use crate::machines;
use crate::profile_folder;
use crate::profile_setting::Setting;
use crate::settings;
use crate::shared_files::{expand_home, variable};
use crate::warning::warn;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
/// The schemes that promise no TLS.
const PLAIN_SCHEMES: [&str; 5] = ["http", "h2c", "tcp", "grpc", "ws"];
/// The maximum size of a response. No operation returns this much.
pub const MAX_RESPONSE_BYTES: usize = 4 * 1024 * 1024;
/// The characters to percent-encode: all but the unreserved ones of RFC 3986.
const ENCODED_CHARS: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

const REJECTED_CREDENTIAL_ERRORS: [&str; 6] = [
    "ExpiredTokenException",
    "UnrecognizedClientException",
    "InvalidSignatureException",
    // STS has these names for the same errors.
    "ExpiredToken",
    "InvalidClientTokenId",
    "SignatureDoesNotMatch",
];

/// An error response from the service.
#[derive(Debug, thiserror::Error)]
#[error("{code}{}{message}", if message.is_empty() { "" } else { ": " })]
pub struct ServiceError {
    /// The AWS error code.
    pub code: String,
    pub message: String,
    pub outcome: ChangeOutcome,
}

impl ServiceError {
    /// Returns the error of a request that has changed nothing.
    pub fn refusal(code: String, message: String) -> Self {
        Self { code, message, outcome: ChangeOutcome::NotDone }
    }
}

/// Returns the AWS error code, if the error is a response from the service.
pub fn error_code(error: &anyhow::Error) -> Option<&str> {
    error.downcast_ref::<ServiceError>().map(|error| error.code.as_str())
}

/// Returns whether a call may succeed with reloaded credentials.
pub fn has_rejected_credentials(error: &anyhow::Error) -> bool {
    error_code(error).is_some_and(|code| REJECTED_CREDENTIAL_ERRORS.contains(&code))
}

/// The failure of a request that the server may have got.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct NoAnswer(pub(crate) String);

/// Nothing answers at the endpoint.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct NoConnection(pub(crate) String);

/// The server answers, but no TLS connection came about. Most often its CA is not trusted.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct HandshakeFailure(String);

/// Whether a change may have been made in spite of this error.
pub fn may_be_done(error: &anyhow::Error) -> bool {
    outcome_of(error) != ChangeOutcome::NotDone
}

pub(crate) fn outcome_of(error: &anyhow::Error) -> ChangeOutcome {
    match error.downcast_ref::<ServiceError>() {
        Some(answer) => answer.outcome,
        None if error.is::<NoAnswer>() => ChangeOutcome::Unknown,
        None => ChangeOutcome::NotDone,
    }
}

/// A misspelt `https://` must not send a request over the network in clear.
pub fn check_scheme(endpoint: &Uri) -> Result<()> {
    let scheme = endpoint.scheme_str().unwrap_or("http");
    if is_https(endpoint) || PLAIN_SCHEMES.iter().any(|plain| scheme.eq_ignore_ascii_case(plain)) {
        return Ok(());
    }
    let text = format!("the endpoint {endpoint} has an unknown scheme; write https:// or http://");
    ensure!(bearer_secrets::may_send_to(endpoint), text);
    warn(&text);
    Ok(())
}

/// Sends a request to the host of `endpoint`, without retries. The default scheme is plain HTTP.
pub async fn send(endpoint: &Uri, request: Request<Full<Bytes>>) -> Result<Response<Bytes>> {
    send_within(TIMEOUT, endpoint, request, || tls_config(endpoint)).await
}

pub(crate) async fn send_within(
    timeout: Duration,
    endpoint: &Uri,
    mut request: Request<Full<Bytes>>,
    tls: impl FnOnce() -> Result<ClientConfig>,
) -> Result<Response<Bytes>> {
    let authority = endpoint.authority().context("the endpoint has no host")?;
    check_scheme(endpoint)?;
    let (scheme, tls) = match is_https(endpoint) {
        true => (Scheme::HTTPS, tls()?),
        false => (Scheme::HTTP, trusted_cas::client_config(RootCertStore::empty())?),
    };
    let mut url = request.uri().clone().into_parts();
    (url.scheme, url.authority) = (Some(scheme), Some(authority.clone()));
    *request.uri_mut() = url.try_into()?;
    // Set `Host` here: hyper would leave out a default port, but the signature may include it.
    request.headers_mut().insert(header::HOST, authority.as_str().parse()?);
    let connection = client::capture_connection(&mut request);
    let sending = async {
        let response = client::send_once(tls, request).await?;
        let response = client::read_body(response, MAX_RESPONSE_BYTES).await;
        response.map_err(|why| RequestError::Response(format!("the answer cannot be read: {why}")))
    };
    let Ok(response) = tokio::time::timeout(timeout, sending).await else {
        if connection.connection_metadata().is_none() {
            return Err(connect_timed_out(endpoint, timeout));
        }
        return Err(NoAnswer(format!("no answer from {endpoint} within {timeout:?}")).into());
    };
    response.map_err(|error| explain_error(endpoint, error))
}

pub(crate) async fn try_connection(tls: ClientConfig, endpoint: Uri) -> Result<()> {
    let connecting = client::connect(tls, endpoint.clone());
    match tokio::time::timeout(TIMEOUT, connecting).await {
        Ok(connected) => connected.map(drop).map_err(|error| explain_error(&endpoint, error)),
        Err(_) => Err(connect_timed_out(&endpoint, TIMEOUT)),
    }
}

fn connect_timed_out(endpoint: &Uri, timeout: Duration) -> anyhow::Error {
    explain_error(endpoint, RequestError::Connect(format!("no answer within {timeout:?}")))
}

/// Adds the endpoint and a hint to the cause of a failure.
pub fn explain_error(endpoint: &Uri, error: RequestError) -> anyhow::Error {
    match error {
        RequestError::Connect(why) => {
            anyhow!(NoConnection(why)).context(format!("connect to {endpoint}"))
        }
        RequestError::NoTls => anyhow!("connect to {endpoint}: {NO_TLS}"),
        RequestError::Handshake(why) => anyhow!(HandshakeFailure(why)).context(format!(
            "TLS handshake with {endpoint} (AWS_CA_BUNDLE names the file of a private CA)"
        )),
        RequestError::Response(why) if is_https(endpoint) => NoAnswer(why).into(),
        RequestError::Response(why) => anyhow!(NoAnswer(why))
            .context(format!("call {endpoint}; if the server has a certificate, use https://")),
    }
}

/// Returns the reason for the status 400, if the body is one short line of text. That is how
/// Keystead and Vault tell a client of plain HTTP that their port uses TLS.
pub fn plain_reason(status: u16, body: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(body).ok()?.trim();
    let is_plain = |letter: char| letter.is_ascii_alphabetic() || " .,:/".contains(letter);
    let is_short_line = (1..=100).contains(&text.len()) && text.chars().all(is_plain);
    (status == 400 && is_short_line).then_some(text)
}

pub fn is_https(endpoint: &Uri) -> bool {
    endpoint.scheme_str() == Some("https")
}

pub(crate) fn host_and_port(endpoint: &Uri) -> (String, u16) {
    let host = endpoint.host().unwrap_or_default().trim_matches(['[', ']']);
    let port = endpoint.port_u16().unwrap_or(if is_https(endpoint) { 443 } else { 80 });
    (host.to_owned(), port)
}

pub fn is_of_aws(endpoint: &Uri) -> bool {
    endpoint
        .host()
        .is_some_and(|host| host.contains(".amazonaws.com") || host.ends_with(".api.aws"))
}

pub fn encode_form<'a>(fields: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let encode = |(name, value)| format!("{name}={}", utf8_percent_encode(value, ENCODED_CHARS));
    fields.map(encode).collect::<Vec<_>>().join("&")
}

/// Returns a string member of a JSON object, or an empty string.
pub fn json_string_field<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}

/// Returns a TLS configuration that trusts the CAs in `AWS_CA_BUNDLE`, or else those in the
/// profile's `ca_bundle`, or else the system's. A `ca_bundle` that may be meant for other servers
/// than `endpoint` adds to the system's CAs instead of replacing them, unless
/// `KEYSTEAD_CA_BUNDLE_ONLY` is true.
pub fn tls_config(endpoint: &Uri) -> Result<ClientConfig> {
    if !is_ca_bundle_alone(endpoint)? {
        return tls_config_with_system_cas();
    }
    Ok(trusted_cas::client_config(read_ca_bundle()?.unwrap_or_else(trusted_cas::from_system))?)
}

pub(crate) fn is_ca_bundle_alone(endpoint: &Uri) -> Result<bool> {
    let is_for_all_servers =
        excludes_system_cas()? || (is_ca_bundle_binding() && profile_folder::selected().is_none());
    Ok(is_for_all_servers || is_endpoint_of_profile(endpoint)?)
}

/// Returns a TLS configuration that trusts the system's CAs, and also those of the CA bundle.
pub fn tls_config_with_system_cas() -> Result<ClientConfig> {
    let mut roots = trusted_cas::from_system();
    // A profile's folder has the CA of its own cluster only.
    if profile_folder::selected().is_some()
        && let Some(path) = guest::var_os("AWS_CA_BUNDLE")
    {
        roots.extend(read_cas("AWS_CA_BUNDLE", &expand_home(path.into())?)?.roots);
    }
    match read_ca_bundle() {
        Ok(bundle) => roots.extend(bundle.into_iter().flat_map(|bundle| bundle.roots)),
        Err(error) if is_ca_bundle_binding() => return Err(error),
        Err(error) => warn(&format!("only the system's CAs are trusted: {error:#}")),
    }
    Ok(trusted_cas::client_config(roots)?)
}

pub(crate) fn excludes_system_cas() -> Result<bool> {
    match variable("KEYSTEAD_CA_BUNDLE_ONLY").as_deref() {
        Some("true") => Ok(true),
        Some("false") | None => Ok(false),
        Some(_) => bail!("KEYSTEAD_CA_BUNDLE_ONLY must be true or false"),
    }
}

fn is_ca_bundle_binding() -> bool {
    guest::var_os("AWS_CA_BUNDLE").is_some() || settings::is_profile_binding()
}

pub(crate) fn is_endpoint_of_profile(endpoint: &Uri) -> Result<bool> {
    let urls = [settings::endpoint_of_profile("kms")?, settings::endpoint_of_profile("sts")?];
    let mut own = urls.iter().flatten().filter_map(|url| settings::parse_endpoint(url).ok());
    Ok(own.any(|own| own.authority() == endpoint.authority())
        || machines::endpoints()?.contains(endpoint))
}

/// Returns an endpoint as the SDKs need it: with a scheme, and without a path.
pub fn base_url(endpoint: &Uri) -> Result<String> {
    let scheme = if is_https(endpoint) { "https" } else { "http" };
    Ok(format!("{scheme}://{}", endpoint.authority().context("the endpoint has no host")?))
}

/// Returns the file of CAs that this process trusts, if one is named and exists.
pub fn ca_bundle_path() -> Result<Option<PathBuf>> {
    let path = match profile_folder::ca_bundle() {
        Some(path) => Some(path),
        None => settings::of_profile(Setting::CaBundle)?.map(PathBuf::from),
    };
    Ok(path.map(expand_home).transpose()?.filter(|path| path.exists()))
}

fn read_ca_bundle() -> Result<Option<RootCertStore>> {
    if let Some(path) = profile_folder::ca_bundle() {
        let source = profile_folder::selected().map_or("AWS_CA_BUNDLE", |_| "the profile's CA");
        return read_cas(source, &expand_home(path)?).map(Some);
    }
    let path = settings::of_profile(Setting::CaBundle)?;
    path.map(|path| read_cas("ca_bundle", &expand_home(path.into())?)).transpose()
}

/// Reads a file of CAs. `source` is the setting that names it, for errors.
pub fn read_cas(source: &str, path: &Path) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for certificate in read_certificates(source, path)? {
        roots.add(certificate)?;
    }
    Ok(roots)
}

/// Returns the certificates in a PEM file, and nothing else of it.
pub fn read_certificates(source: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let failed = || format!("read {source} {}", path.display());
    let mut certificates = Vec::new();
    let text = pem::normalise(&keystead_files::text::read_bytes(path).with_context(failed)?);
    for certificate in CertificateDer::pem_slice_iter(&text) {
        let certificate = certificate.map_err(|error| anyhow!(pem::describe_error(&error)));
        certificates.push(certificate.with_context(failed)?);
    }
    ensure!(!certificates.is_empty(), "{source} {} has no certificate", path.display());
    Ok(certificates)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_short_line_of_text_is_quoted() {
        assert_eq!(plain_reason(400, b"This port uses TLS.\n"), Some("This port uses TLS."));
        assert_eq!(plain_reason(502, b"Bad gateway"), None);
        for body in [&b""[..], b"<html>", b"two\nlines", b"\x1b[2J", &[b'a'; 101]] {
            assert_eq!(plain_reason(400, body), None);
        }
    }

    #[tokio::test]
    async fn a_timeout_leaves_the_outcome_open_only_after_connecting() {
        // The kernel accepts the connections, but no server answers a handshake or a request.
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        for (scheme, is_sent) in [("https", false), ("http", true)] {
            let url: Uri = format!("{scheme}://{}", silent.local_addr().unwrap()).parse().unwrap();
            let request = Request::post("/").body(Full::default()).unwrap();
            let error = send_within(Duration::from_secs(2), &url, request, || tls_config(&url))
                .await
                .unwrap_err();
            assert_eq!(may_be_done(&error), is_sent, "{error:#}");
        }
    }

    #[test]
    fn form_values_are_percent_encoded() {
        let fields = [("a", "a-._~Z9/+=& é"), ("b", "")];
        assert_eq!(encode_form(fields.into_iter()), "a=a-._~Z9%2F%2B%3D%26%20%C3%A9&b=");
    }
}
