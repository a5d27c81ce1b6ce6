//! `keystead key sign`, `verify` and `public-key`. KMS gets only the digest of a large file.

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use keystead_api::kms::{self, KeyUsageType, SignRequest, SigningAlgorithmSpec, VerifyRequest};
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::words::public_key_pem;
use keystead_cluster_client::{Kms, key_name};
use keystead_crypto::prehash::Prehash;
use keystead_terminal::input_file::{self, named};
use keystead_terminal::output_file::OutputFile;
use keystead_terminal::prompt::eprint_line;
use keystead_types::{MessageType, SigningAlgorithm};

use super::print_reply;

/// Sign and Verify take a message of 1 to so many bytes.
const MAX_MESSAGE_BYTES: usize = 4096;
/// Several times the longest signature, in base64 and UTF-16.
const MAX_SIGNATURE_FILE_BYTES: u64 = 64 * 1024;

#[derive(Args)]
struct Message {
    /// Key id, ARN or alias.
    #[arg(value_parser = key_name::parse)]
    key: String,
    /// The signed file; default: standard input.
    file: Option<PathBuf>,
    /// Signing algorithm, such as RSASSA_PSS_SHA_256; default: the first that the key has.
    #[arg(long)]
    algorithm: Option<SigningAlgorithm>,
}

#[derive(Args)]
pub struct SignArguments {
    #[command(flatten)]
    message: Message,
    /// File for the signature in binary, as OpenSSL reads it.
    #[arg(short, long, value_name = "PATH")]
    out: Option<PathBuf>,
    /// Replace that file if it exists.
    #[arg(long, requires = "out")]
    force: bool,
}

#[derive(Args)]
pub struct VerifyArguments {
    #[command(flatten)]
    message: Message,
    /// File with the signature, in binary or in base64.
    #[arg(long, value_name = "FILE")]
    signature: PathBuf,
}

pub(super) async fn sign(client: &Client, json: bool, arguments: SignArguments) -> Result<()> {
    input_file::ensure_is_not_output(arguments.message.file.as_deref(), arguments.out.as_deref())?;
    let out =
        arguments.out.as_deref().map(|out| OutputFile::create(named(Some(out)), arguments.force));
    let out = out.transpose()?;
    let answer = client.send(&arguments.message.to_request(client).await?).await?;
    let Some(out) = out else {
        return print_reply(json, &answer, &STANDARD.encode(answer.signature()));
    };
    out.writer()?.write_all(answer.signature()).context("write the signature")?;
    out.finish()?;
    let is_in_file = named(arguments.out.as_deref()).is_some();
    if json && is_in_file { print_reply(true, &answer, "") } else { Ok(()) }
}

pub(super) async fn verify(client: &Client, json: bool, arguments: VerifyArguments) -> Result<()> {
    let path = &arguments.signature;
    let signature = read_signature(path).with_context(|| format!("read {}", path.display()))?;
    let SignRequest { key_id, message, message_type, signing_algorithm, .. } =
        arguments.message.to_request(client).await?;
    let request = VerifyRequest {
        key_id,
        message,
        message_type,
        signing_algorithm,
        signature: Some(signature.into()),
        ..Default::default()
    };
    let algorithm = request.signing_algorithm().as_text();
    match client.send(&request).await {
        Ok(answer) => print_reply(json, &answer, "The signature is valid."),
        Err(error) if error_code(&error) == Some("KMSInvalidSignatureException") => Err(error
            .context(format!(
                "this is not the signature of this file by this key with {algorithm}"
            ))),
        Err(error) => Err(error),
    }
}

pub(super) async fn public_key(client: &Client, json: bool, key: &str) -> Result<()> {
    let answer = match client.public_key(key).await {
        Err(error) if error_code(&error) == Some("UnsupportedOperationException") => {
            return Err(error.context(format!("{key} is a symmetric key, which has no public key")));
        }
        answer => answer?,
    };
    print_reply(json, &answer, &public_key_pem(answer.public_key()))
}

impl Message {
    /// Reads the file, and returns what Sign and Verify have in common.
    async fn to_request(&self, client: &Client) -> Result<SignRequest> {
        let (mut input, mut message) = (input_file::open(self.file.as_deref())?, Vec::new());
        input
            .by_ref()
            .take(MAX_MESSAGE_BYTES as u64 + 1)
            .read_to_end(&mut message)
            .context("read the input")?;
        let fits = (1..=MAX_MESSAGE_BYTES).contains(&message.len());
        let algorithm = match self.algorithm {
            Some(algorithm) => algorithm,
            None => self.default_algorithm(client, fits).await?,
        };
        let (message_type, message) = match fits {
            true => (MessageType::Raw, message),
            false => {
                let public_key = self.public_key_for(client, algorithm).await?;
                let prehash = match public_key {
                    Some(public_key) => Prehash::for_ml_dsa(&public_key)?,
                    None => Prehash::new(algorithm).ok().with_context(|| {
                        format!("{algorithm} signs only 1 to 4,096 bytes; leave out --algorithm")
                    })?,
                };
                hash(prehash, message.as_slice().chain(input))?
            }
        };
        let algorithm = SigningAlgorithmSpec::from_text(algorithm.as_str())
            .context("the API lacks this algorithm")?;
        let message_type = kms::MessageType::from_text(message_type.as_str())
            .context("the API lacks this type of message")?;
        Ok(SignRequest {
            key_id: Some(self.key.clone()),
            signing_algorithm: Some(algorithm.into()),
            message_type: Some(message_type.into()),
            message: Some(message.into()),
            ..Default::default()
        })
    }

    async fn default_algorithm(&self, client: &Client, fits: bool) -> Result<SigningAlgorithm> {
        let metadata = client.describe_key(&self.key).await;
        let metadata = metadata.context("find the key's algorithm; --algorithm names it")?;
        ensure!(
            metadata.key_usage() == KeyUsageType::SignVerify,
            "{} is a key for {}; signatures need one for SIGN_VERIFY",
            self.key,
            metadata.key_usage().as_text()
        );
        match metadata.signing_algorithms().next().unwrap_or_default().as_text().parse()? {
            SigningAlgorithm::Ed25519Sha512 if !fits => {
                eprint_line(
                    "KMS takes 1 to 4,096 bytes for Ed25519, so this signature is Ed25519ph.",
                );
                Ok(SigningAlgorithm::Ed25519PhSha512)
            }
            first => Ok(first),
        }
    }

    /// Returns the public key if the algorithm hashes it with the message.
    async fn public_key_for(
        &self,
        client: &Client,
        algorithm: SigningAlgorithm,
    ) -> Result<Option<Vec<u8>>> {
        if algorithm != SigningAlgorithm::MlDsaShake256 {
            return Ok(None);
        }
        Ok(Some(client.public_key(&self.key).await?.public_key().to_vec()))
    }
}

fn hash(mut prehash: Prehash, mut input: impl Read) -> Result<(MessageType, Vec<u8>)> {
    let mut buffer = vec![0; 256 * 1024];
    loop {
        match input.read(&mut buffer).context("read the input")? {
            0 => return Ok(prehash.finish()?),
            len => prehash.update(&buffer[..len])?,
        }
    }
}

fn read_signature(path: &Path) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_SIGNATURE_FILE_BYTES).read_to_end(&mut bytes)?;
    ensure!(!bytes.is_empty(), "it is empty");
    ensure!((bytes.len() as u64) < MAX_SIGNATURE_FILE_BYTES, "it is longer than any signature");
    let text = keystead_files::text::read_from(bytes.as_slice()).ok();
    let decoded =
        text.and_then(|text| STANDARD.decode(String::from_iter(text.split_whitespace())).ok());
    Ok(decoded.unwrap_or(bytes))
}
