//! Reads the certificate of a client from a file, as people save it.

use std::path::Path;

use anyhow::{Result, bail};
use keystead_net::pinned_certificates::describe;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

/// Returns the client's own certificate from a file that may also have its issuers and its key.
pub fn read_of_client(path: &Path) -> Result<Vec<u8>> {
    let bytes = keystead_files::text::read_raw(path)?;
    let mut found = match describe(&bytes) {
        Some(_) => vec![bytes],
        None => {
            let text = keystead_net::pem::normalise(&keystead_files::text::decode(bytes)?);
            CertificateDer::pem_slice_iter(&text)
                .map_while(Result::ok)
                .map(|der| der.to_vec())
                .collect()
        }
    };
    if found.len() > 1 {
        found.retain(|der| describe(der).is_some_and(|one| !one.is_ca));
        found.dedup();
    }
    let [der] = &found[..] else {
        bail!("the file must have exactly one certificate of a client, in PEM or DER")
    };
    Ok(der.clone())
}
