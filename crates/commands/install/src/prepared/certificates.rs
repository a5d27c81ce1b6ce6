//! Checks a node's certificate as the node and its clients will check it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use keystead_lifecycle::renewal::{SigningCa, to_pem};
use keystead_net::cause::explain_tls_error;
use keystead_net::certificate_facts::{CertificateFacts, machine_time};
use keystead_net::{pem, tls};
use keystead_types::UnixMillis;
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;

pub fn verify(chain: &str, ca: &str, names: &[String]) -> Result<()> {
    verify_at(chain, ca, names, machine_time())
}

fn verify_at(chain: &str, ca: &str, names: &[String], time: UnixMillis) -> Result<()> {
    let time = UnixTime::since_unix_epoch(Duration::from_millis(time.0));
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(parse(ca.as_bytes())?);
    let provider = Arc::new(tls::provider());
    let verifier =
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build()?;
    let chain = parse(chain.as_bytes())?;
    let (leaf, intermediates) = chain.split_first().context("the chain is empty")?;
    for name in names {
        let server = ServerName::try_from(name.as_str())?;
        verifier
            .verify_server_cert(leaf, intermediates, &server, &[], time)
            .map_err(|error| explain_tls_error(&error).map_or(error.into(), anyhow::Error::msg))
            .with_context(|| format!("a client that trusts ca.pem would refuse it for {name}"))?;
    }
    Ok(())
}

/// Lets a folder work years after it was written. The checks that follow report any other fault.
pub fn renew_if_expired(chain: &mut String, issuer: &str, ca: &str) -> Result<()> {
    let (issuer, now) = (SigningCa::from_pem(issuer.as_bytes())?, machine_time());
    let Some(old) = CertificateFacts::from_pem(chain.as_bytes()).into_iter().next() else {
        return Ok(());
    };
    // The file is in clear, so only a certificate that the kit's CA has signed may lend its names.
    let is_genuine = !old.names.is_empty() && verify_at(chain, ca, &old.names, old.expires).is_ok();
    if old.expires < now && issuer.certificate.is_valid_at(now) && is_genuine {
        *chain = to_pem(&issuer.renew_for_node(&old, now, now)?);
    }
    Ok(())
}

pub fn parse(text: &[u8]) -> Result<Vec<CertificateDer<'static>>> {
    let text = pem::normalise(text);
    let parsed: Result<_, _> = CertificateDer::pem_slice_iter(&text).collect();
    parsed.ok().context("a certificate is not valid PEM")
}

pub fn ensure_key_matches(chain: &str, key: &str) -> Result<()> {
    let key = PrivateKeyDer::from_pem_slice(&pem::normalise(key.as_bytes()));
    let key = key.ok().context("the private key is not valid PEM")?;
    let pair = CertifiedKey::from_der(parse(chain.as_bytes())?, key, &tls::provider());
    pair.map(drop).context("it does not match the private key")
}
