//! Encrypts each line of standard input, decrypts it again, and prints it.

use std::collections::HashMap;
use std::error::Error;

use keystead_client::kms::{DecryptRequest, EncryptRequest};
use keystead_client::{AccessKey, Connection, Credentials};

fn variable(name: &str) -> Result<String, String> {
    let value = std::env::var(name).map_err(|_| format!("set the variable {name}"))?;
    Ok(value.trim().to_owned())
}

#[allow(clippy::print_stdout)]
#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let ca = std::fs::read(variable("AWS_CA_BUNDLE")?)?;
    let connection = Connection::new(variable("KEYSTEAD_NODES")?.split(','), Some(&ca))?;
    // A pod has a role and a token file, and the client renews that role's session.
    let mut kms = if let Ok(token_file) = variable("AWS_WEB_IDENTITY_TOKEN_FILE") {
        let role_arn = variable("AWS_ROLE_ARN")?;
        connection.kms(Credentials::WebIdentity { role_arn, token_file: token_file.into() }).await?
    } else {
        let id = variable("AWS_ACCESS_KEY_ID")?;
        let secret = variable("AWS_SECRET_ACCESS_KEY")?;
        connection.kms_with_access_key(AccessKey::new(id, secret, variable("AWS_REGION")?))
    };

    let encryption_context = HashMap::from([("purpose".to_owned(), "example".to_owned())]);
    for line in std::io::stdin().lines() {
        let encrypt = EncryptRequest {
            key_id: Some("alias/first".into()),
            plaintext: Some(line?.into()),
            encryption_context: encryption_context.clone(),
            ..Default::default()
        };
        let encrypted = kms.encrypt(encrypt).await?.into_inner();
        let decrypt = DecryptRequest {
            ciphertext_blob: encrypted.ciphertext_blob,
            encryption_context: encryption_context.clone(),
            ..Default::default()
        };
        let decrypted = kms.decrypt(decrypt).await?.into_inner();
        println!("{}", String::from_utf8(decrypted.plaintext.unwrap_or_default())?);
    }
    Ok(())
}
