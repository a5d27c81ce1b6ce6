//! Encrypts a text, decrypts it again, and prints it, with a token from `keystead token`.
//! Nodes of 0.6.0 and earlier accept such a token, but not the timed token of an access key.

use std::error::Error;

use keystead_client::kms::{DecryptRequest, EncryptRequest};
use keystead_client::{Connection, Credentials};

#[allow(clippy::print_stdout)]
#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let ca_file = std::env::var("AWS_CA_BUNDLE").map_err(|_| "set the variable AWS_CA_BUNDLE")?;
    let nodes = std::env::var("KEYSTEAD_NODES").map_err(|_| "set the variable KEYSTEAD_NODES")?;
    let ca = std::fs::read(ca_file)?;
    let connection = Connection::new(nodes.split(','), Some(&ca))?;
    let mut kms = connection.kms(Credentials::Command).await?;

    let encrypt = EncryptRequest {
        key_id: Some("alias/first".into()),
        plaintext: Some("hello".into()),
        ..Default::default()
    };
    let encrypted = kms.encrypt(encrypt).await?.into_inner();
    let decrypt =
        DecryptRequest { ciphertext_blob: encrypted.ciphertext_blob, ..Default::default() };
    let decrypted = kms.decrypt(decrypt).await?.into_inner();
    println!("{}", String::from_utf8(decrypted.plaintext.unwrap_or_default())?);
    Ok(())
}
