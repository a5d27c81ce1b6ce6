//! Encrypts a text and decrypts it again.

use std::collections::HashMap;
use std::error::Error;

use keystead_client::kms::{DecryptRequest, EncryptRequest};
use keystead_client::{Connection, Credentials};

#[allow(clippy::print_stdout)]
#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let ca = std::fs::read(std::env::var("AWS_CA_BUNDLE").expect("AWS_CA_BUNDLE names a file"))?;
    let nodes = std::env::var("KEYSTEAD_NODES").expect("KEYSTEAD_NODES has the URLs of the nodes");
    let connection = Connection::new(nodes.split(','), Some(&ca))?;
    // A pod has a role and a token file. Elsewhere, the client runs `keystead token`.
    let in_pod = (std::env::var("AWS_ROLE_ARN"), std::env::var("AWS_WEB_IDENTITY_TOKEN_FILE"));
    let credentials = match in_pod {
        (Ok(role_arn), Ok(file)) => Credentials::WebIdentity { role_arn, token_file: file.into() },
        _ => Credentials::Command,
    };
    let mut kms = connection.kms(credentials).await?;

    let encryption_context = HashMap::from([("purpose".to_owned(), "example".to_owned())]);
    let encrypt = EncryptRequest {
        key_id: Some("alias/first".into()),
        plaintext: Some("hello".into()),
        encryption_context: encryption_context.clone(),
        ..Default::default()
    };
    let encrypted = kms.encrypt(encrypt).await?.into_inner();
    let decrypt = DecryptRequest {
        ciphertext_blob: encrypted.ciphertext_blob,
        encryption_context,
        ..Default::default()
    };
    let decrypted = kms.decrypt(decrypt).await?.into_inner();
    println!("{}", String::from_utf8(decrypted.plaintext.unwrap_or_default())?);
    Ok(())
}
