//! Prints the command with which Clevis binds a disk to the keys of a machine.

use std::str::FromStr;

use anyhow::{Context, Result, ensure};
use http::Uri;
use keystead_aws_client::Client;
use keystead_gateways::tang::jose::{self, Role};
use keystead_terminal::output::{self, OutputFormat};
use keystead_types::tang::MachineName;
use serde_json::json;

use super::keys::{self, Key};

/// The URL of the gateway, without a final slash. It needs no escaping in JSON or in single quotes.
#[derive(Clone)]
pub(super) struct BaseUrl(String);

impl FromStr for BaseUrl {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        const EXPECTED: &str = "expected http://HOST:PORT, which a path may follow";
        let text = text.trim().trim_end_matches('/');
        let url: Uri = text.parse().ok().context(EXPECTED)?;
        let is_allowed =
            |letter: char| letter.is_ascii_alphanumeric() || ":/[]._~-".contains(letter);
        let is_http = matches!(url.scheme_str(), Some("http" | "https"));
        ensure!(is_http && text.chars().all(is_allowed), EXPECTED);
        Ok(Self(text.to_owned()))
    }
}

pub(super) async fn print(
    client: &Client,
    name: &MachineName,
    BaseUrl(base): &BaseUrl,
    format: OutputFormat,
) -> Result<()> {
    let exchange = Key::current(client, name, Role::Exchange).await?;
    ensure!(exchange.is_enabled(), "the key of {name} is {}", exchange.state());
    let signing = Key::current(client, name, Role::Signing).await?;
    let thumbprint = jose::thumbprint(&keys::public_key(client, &signing.id).await?);
    let url = format!("{base}/{name}");
    let config = format!(r#"{{"url":"{url}","thp":"{thumbprint}"}}"#);
    let command = format!("clevis luks bind -d DEVICE tang '{config}'");
    match format {
        OutputFormat::Table => output::print_line(&command),
        OutputFormat::Json => output::print_object(
            true,
            &json!({
                "Name": name.as_str(),
                "KeyId": exchange.id,
                "Url": url,
                "Thumbprint": thumbprint,
                "Command": command,
            }),
        ),
    }
}
