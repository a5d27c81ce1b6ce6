//! The `[otlp]` section: the OpenTelemetry collector that receives metrics and traces.

use anyhow::{Result, ensure};
use http::Uri;
use keystead_net::bearer_secrets::parse_secure_url;
use keystead_telemetry::OtlpSettings;

use super::read::{SettingsReader, parse_duration};
use super::settings;

pub fn read_otlp(read: &SettingsReader) -> Result<OtlpSettings> {
    let (ca_file, headers_file) =
        (read.path(settings::OTLP_CA_FILE)?, read.path(settings::OTLP_HEADERS_FILE)?);
    let interval = read.parse_with(settings::OTLP_INTERVAL, parse_duration)?;
    ensure!(
        interval.is_none_or(|interval| (1..=3600).contains(&interval.as_secs())),
        "otlp.interval must be between 1s and 1h"
    );
    let trace_one_in = read.number(settings::OTLP_TRACE_ONE_IN)?;
    let endpoint = read.text(settings::OTLP_ENDPOINT)?;
    let endpoint =
        endpoint.map(|text| parse_endpoint(&text, headers_file.is_some())).transpose()?;
    Ok(OtlpSettings { endpoint, ca_file, headers_file, interval, trace_one_in })
}

fn parse_endpoint(endpoint: &str, has_headers: bool) -> Result<String> {
    // This error does not quote the endpoint, which may contain a password.
    ensure!(
        !endpoint.contains(['@', '?', '#']),
        "otlp.endpoint must have no user, query or fragment; put credentials into otlp.headers_file"
    );
    let endpoint = endpoint.trim().trim_end_matches('/');
    ensure!(
        endpoint.parse().is_ok_and(|url: Uri| matches!(url.scheme_str(), Some("http" | "https"))),
        "otlp.endpoint = {endpoint:?} is not a URL such as http://collector:4318"
    );
    ensure!(
        !has_headers || parse_secure_url(endpoint).is_some(),
        "otlp.headers_file requires an otlp.endpoint with https, or http on the loopback address"
    );
    // Other programs take a URL that ends in `/v1/traces` or `/v1/metrics`, so accept those too.
    Ok(endpoint.trim_end_matches("/v1/traces").trim_end_matches("/v1/metrics").into())
}
