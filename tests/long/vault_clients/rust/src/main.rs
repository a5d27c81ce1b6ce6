//! Calls the transit API with vaultrs, which fails if a reply lacks a member that it expects.

use vaultrs::api::transit::KeyType;
use vaultrs::api::transit::requests::{CreateKeyRequest, UpdateKeyConfigurationRequest};
use vaultrs::client::{Client, VaultClient, VaultClientSettingsBuilder};
use vaultrs::sys::{self, ServerStatus, mount};
use vaultrs::token;
use vaultrs::transit::{data, key};

const MOUNT: &str = "rust";
const DATA: &str = "aGk=";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut client = VaultClient::new(VaultClientSettingsBuilder::default().build()?)?;
    sys::health(&client).await?;
    assert!(matches!(client.status().await?, ServerStatus::OK));
    client.lookup().await?;
    let child = token::new(&client, None).await?;
    client.set_token(&child.client_token);
    client.lookup().await?;
    client.renew(Some("1h")).await?;

    mount::enable(&client, MOUNT, "transit", None).await?;
    assert!(mount::list(&client).await?.contains_key("rust/"));
    key::create(&client, MOUNT, "aes", None).await?;
    let old = data::encrypt(&client, MOUNT, "aes", DATA, None).await?.ciphertext;
    key::rotate(&client, MOUNT, "aes").await?;
    let new = data::rewrap(&client, MOUNT, "aes", &old, None).await?.ciphertext;
    let mut retirement = UpdateKeyConfigurationRequest::builder();
    key::update(&client, MOUNT, "aes", Some(retirement.min_decryption_version(2_u64))).await?;
    assert_eq!(key::read(&client, MOUNT, "aes").await?.min_decryption_version, 2);
    assert_eq!(data::decrypt(&client, MOUNT, "aes", &new, None).await?.plaintext, DATA);
    assert!(data::decrypt(&client, MOUNT, "aes", &old, None).await.is_err());

    let mut signer = CreateKeyRequest::builder();
    key::create(&client, MOUNT, "ed", Some(signer.key_type(KeyType::Ed25519))).await?;
    key::read(&client, MOUNT, "ed").await?;
    data::sign(&client, MOUNT, "ed", DATA, None).await?;
    assert_eq!(key::list(&client, MOUNT).await?.keys, ["aes", "ed"]);

    client.revoke().await?;
    assert!(client.lookup().await.is_err());
    Ok(())
}
