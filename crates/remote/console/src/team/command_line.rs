//! The visitor's temporary credentials, with the endpoints and the CA, ready to paste.

use anyhow::Result;
use askama::Template;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use keystead_aws_client::client_settings::{ClientSettings, SettingsFormat};
use keystead_aws_client::transport::read_certificates;
use keystead_cluster_client::words::pem;
use keystead_review_api::Caller;

use super::context::Exchange;
use super::cookies::RoleSession;
use super::destination::Destination;
use super::entrance::{self, Message};
use super::settings::Settings;
use crate::frame::{COMMAND_LINE, Frame};
use crate::responses::Answer;
use crate::text::Time;

#[derive(Template)]
#[template(path = "command_line.html")]
struct CommandLinePage<'a> {
    caller: &'a Caller,
    endpoint: &'a str,
    expires: u64,
    renewal_link: String,
    shell: String,
    powershell: String,
    profile_name: &'a str,
    config: String,
    credentials: String,
    /// The name of the CA's file, if the cluster has a private CA.
    ca_file: Option<String>,
}

/// Returns the name and the text of the CA's file. Each console has its own name, so that the CAs of
/// two clusters do not replace each other.
fn read_ca(settings: &Settings) -> Result<Option<(String, String)>> {
    let Some(path) = &settings.public_ca else { return Ok(None) };
    let certificates = read_certificates("the CA's file", path)?;
    let blocks = certificates.iter().map(|der| pem("CERTIFICATE", &STANDARD.encode(der)) + "\n");
    let host = settings.url.host().replace(['[', ':', ']'], "-");
    Ok(Some((format!("keystead-{host}.pem"), blocks.collect())))
}

pub(super) fn download_ca(exchange: &Exchange<'_>) -> Answer {
    match read_ca(&exchange.shared.settings) {
        Ok(Some((name, content))) => Answer::Download { name, content },
        Ok(None) => entrance::no_such_page(),
        Err(error) => unavailable(&error),
    }
}

pub(super) fn show(
    exchange: &mut Exchange<'_>,
    here: &Destination,
    caller: &Caller,
    session: &RoleSession,
) -> Answer {
    let framed = render(&exchange.shared.settings, here, caller, session).and_then(|content| {
        let (title, section, notice) =
            ("Command line", COMMAND_LINE, exchange.cookies.take_notice());
        Ok(Frame { title, section, caller, is_team: true, notice, content }.render()?)
    });
    framed.map_or_else(|error| unavailable(&error), |html| Answer::Page(StatusCode::OK, html))
}

fn unavailable(error: &anyhow::Error) -> Answer {
    let (title, advice) = ("The settings cannot be shown", "The console's operator can fix this.");
    let message =
        Message { title, lines: vec![format!("{error:#}")], advice, ..Message::default() };
    message.show(StatusCode::INTERNAL_SERVER_ERROR)
}

fn render(
    settings: &Settings,
    here: &Destination,
    caller: &Caller,
    RoleSession { role, session, .. }: &RoleSession,
) -> Result<String> {
    let credentials = &session.credentials;
    let profile_name = &match settings.accounts.len() {
        1 => format!("keystead-{}", role.name),
        _ => format!("keystead-{role}"),
    };
    let client = ClientSettings {
        user: profile_name,
        access_key_id: &credentials.access_key_id,
        secret: &credentials.secret_access_key,
        session_token: credentials.session_token.as_ref().map(|token| token.as_str()),
        endpoint: &settings.public_endpoint,
        region: &caller.region,
        ca_path: None,
        key_arn: None,
    };
    // Other tools leave this older variable behind, and `aws` prefers it.
    let mut shell = format!("unset AWS_SECURITY_TOKEN\n{}", client.to_text(SettingsFormat::Shell)?);
    let mut powershell = format!(
        "Remove-Item Env:AWS_SECURITY_TOKEN -ErrorAction Ignore\n{}",
        client.to_text(SettingsFormat::Powershell)?
    );
    let ca = read_ca(settings)?;
    if let Some((name, text)) = &ca {
        shell += &format!(
            "export AWS_CA_BUNDLE=\"$HOME/.aws/{name}\"\n\
             export NODE_EXTRA_CA_CERTS=\"${{NODE_EXTRA_CA_CERTS:-$AWS_CA_BUNDLE}}\"\n\
             mkdir -p \"$HOME/.aws\" && cat >\"$AWS_CA_BUNDLE\" <<'END'\n{text}END\n"
        );
        powershell += &format!(
            "$env:AWS_CA_BUNDLE = (New-Item -Force -ItemType File -Path (Join-Path $HOME '.aws/{name}')).FullName\n\
             if (-not $env:NODE_EXTRA_CA_CERTS) {{ $env:NODE_EXTRA_CA_CERTS = $env:AWS_CA_BUNDLE }}\n\
             Set-Content -Encoding ascii -LiteralPath $env:AWS_CA_BUNDLE -Value @'\n{text}'@\n"
        );
    }
    let ca_file = ca.map(|(name, _)| name);
    let ca_path = ca_file.as_ref().map(|name| format!("~/.aws/{name}"));
    let (config, credentials) =
        ClientSettings { ca_path: ca_path.as_deref(), ..client }.to_split_profile()?;
    let page = CommandLinePage {
        caller,
        endpoint: &settings.public_endpoint,
        expires: session.expires.0,
        renewal_link: format!("{}&replace=yes", here.sign_in_link()),
        shell,
        powershell,
        profile_name,
        config: config.trim_start().to_owned(),
        credentials,
        ca_file,
    };
    Ok(page.render()?)
}
