//! `keystead key import`: wraps key material locally and imports it into a key.

mod openssh;
mod private_key;

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_api::Timestamp;
use keystead_api::kms::{
    ExpirationModelType, GetParametersForImportRequest, ImportKeyMaterialRequest,
};
use keystead_aws_client::Client;
use keystead_cluster_client::{Kms, key_name};
use keystead_crypto::OperationError;
use keystead_crypto::import::{self, WrappingAlgorithm};
use keystead_crypto::material::{KeyMaterial, MaterialError};
use keystead_crypto::public_key::PublicKey;
use keystead_crypto::spec::{self, MAX_HMAC_KEY_LEN, UsageAlgorithms};
use keystead_terminal::output;
use keystead_terminal::prompt::eprint_line;
use keystead_types::{KeySpec, UnixMillis};
use serde_json::json;
use zeroize::Zeroizing;

/// The size limit of the input, which is more than any single key needs.
const MAX_FILE_BYTES: usize = 16 * 1024;
const STDIN_PATH: &str = "-";
/// The first byte of PKCS#8 in DER and in BER.
const ASN1_SEQUENCE_TAG: u8 = 0x30;

/// Arguments of `keystead key import`.
#[derive(Args)]
pub struct ImportArguments {
    /// Key id, ARN or alias of a key with the origin EXTERNAL.
    #[arg(long = "key", alias = "key-id", value_name = "KEY", value_parser = key_name::parse)]
    key_id: String,
    /// File with the key material, or `-` for standard input: raw bytes of a symmetric or HMAC key;
    /// PKCS#8 (PEM, DER or BER) of an RSA, elliptic curve or Ed25519 key; OpenSSH's format of an
    /// Ed25519 key.
    file: PathBuf,
    /// Expiration time of the key material, such as 2027-01-31T00:00:00Z; default: never.
    #[arg(long, value_name = "TIME")]
    expires: Option<UnixMillis>,
    /// NEW_KEY_MATERIAL adds key material to a symmetric key for rotation, EXISTING_KEY_MATERIAL
    /// reimports what it had; default: new for the first import only.
    #[arg(long, value_name = "TYPE")]
    import_type: Option<String>,
    /// Description of the key material; symmetric keys only.
    #[arg(long)]
    description: Option<String>,
    /// Wrapping algorithm: RSAES_OAEP_SHA_256 (default for symmetric and HMAC keys),
    /// RSA_AES_KEY_WRAP_SHA_256 (default for other keys), or either with SHA_1.
    #[arg(long, value_name = "ALGORITHM", value_parser = parse_wrapping_algorithm)]
    wrapping_algorithm: Option<WrappingAlgorithm>,
    /// Wrapping key spec: RSA_2048, RSA_3072 or RSA_4096.
    #[arg(long, value_name = "SPEC", default_value = "RSA_4096")]
    wrapping_key_spec: KeySpec,
}

pub async fn run(client: &Client, json: bool, arguments: &ImportArguments) -> Result<()> {
    let content = read_input(&arguments.file)?;
    let metadata = client.describe_key(&arguments.key_id).await?;
    let spec: KeySpec = metadata.key_spec().as_text().parse().context("read the key's spec")?;
    let name = output::escape_controls(&arguments.file.to_string_lossy());
    let material = parse_material(spec, content, &name)?;
    let algorithm =
        arguments.wrapping_algorithm.unwrap_or_else(|| WrappingAlgorithm::default_for(spec));

    // This command accepts an alias, but the import operations do not.
    let key = metadata.arn();
    let wrapping = (algorithm, arguments.wrapping_key_spec);
    let mut request = wrapped_for_import(client, key, wrapping, &material, &name).await?;
    if let Some(expires) = arguments.expires {
        request.set_expiration_model(ExpirationModelType::KeyMaterialExpires);
        request.valid_to = Some(Timestamp { seconds: expires.seconds().try_into()?, nanos: 0 });
    }
    request.key_material_description.clone_from(&arguments.description);
    let mut input = json!(request);
    // The server judges the user's text.
    input["ImportType"] = json!(arguments.import_type);
    let answer = client.send_json_change::<ImportKeyMaterialRequest>(&input).await?;
    if json {
        output::print_object(true, &answer.json)
    } else {
        output::print_escaped(answer.key_id())
    }
}

/// Wraps key material for a key. Returns the request that imports it without an expiration.
pub async fn wrapped_for_import(
    client: &Client,
    key: &str,
    (algorithm, wrapping_key_spec): (WrappingAlgorithm, KeySpec),
    material: &[u8],
    name: &str,
) -> Result<ImportKeyMaterialRequest> {
    // The user may have named a spec that wraps nothing, and the server refuses that.
    let input = json!({
        "KeyId": key,
        "WrappingAlgorithm": algorithm.as_str(),
        "WrappingKeySpec": wrapping_key_spec.as_str(),
    });
    let given = client.send_json::<GetParametersForImportRequest>(&input).await?.message;
    let public = PublicKey::parse(wrapping_key_spec, given.public_key())?;
    let wrapped = import::wrap(&public, algorithm, material).map_err(|error| match error {
        OperationError::InvalidLength => anyhow::anyhow!(
            "{name} is too long for {}; use --wrapping-algorithm RSA_AES_KEY_WRAP_SHA_256",
            algorithm.as_str()
        ),
        other => other.into(),
    })?;
    Ok(ImportKeyMaterialRequest {
        key_id: Some(key.to_owned()),
        import_token: given.import_token,
        encrypted_key_material: Some(wrapped.into()),
        expiration_model: Some(ExpirationModelType::KeyMaterialDoesNotExpire.into()),
        ..Default::default()
    })
}

/// Reads a file into a zeroising buffer, without leaving copies in other buffers.
fn read_input(path: &Path) -> Result<Zeroizing<Vec<u8>>> {
    let failed = || format!("read {}", path.display());
    let file = if path == Path::new(STDIN_PATH) {
        File::from(io::stdin().as_fd().try_clone_to_owned().with_context(failed)?)
    } else {
        let file = File::open(path).with_context(failed)?;
        warn_if_others_can_read(path, &file).with_context(failed)?;
        file
    };
    let limit = u64::try_from(MAX_FILE_BYTES + 1)?;
    let mut content = Zeroizing::new(Vec::with_capacity(MAX_FILE_BYTES + 1));
    file.take(limit).read_to_end(&mut content).with_context(failed)?;
    ensure!(content.len() <= MAX_FILE_BYTES, "{} is longer than any key", path.display());
    Ok(content)
}

fn warn_if_others_can_read(path: &Path, file: &File) -> io::Result<()> {
    let about = file.metadata()?;
    if about.is_file() && about.permissions().mode() & 0o077 != 0 {
        let name = output::escape_controls(&path.to_string_lossy());
        eprint_line(&format!("WARNING: {name} can be read by others; chmod 600 keeps it."));
    }
    Ok(())
}

/// Returns the key material in a file, decoded from PEM if necessary. Validates it as the service
/// would, so that a mistake is reported before import parameters are requested.
fn parse_material(
    spec: KeySpec,
    content: Zeroizing<Vec<u8>>,
    name: &str,
) -> Result<Zeroizing<Vec<u8>>> {
    let is_pair = spec::lookup(spec).has_public_key;
    let is_text = is_pair && content.first() != Some(&ASN1_SEQUENCE_TAG);
    let material = if is_text { private_key::pkcs8_from_text(&content, name)? } else { content };
    match KeyMaterial::import(spec, &material) {
        Ok(_) => Ok(material),
        Err(MaterialError::Malformed) => {
            let mut expected = expected_format(spec, material.len());
            if is_pair && !is_text {
                expected.push_str(&private_key::advice_for_binary(name));
            }
            bail!("{name} has no key material for {spec}: {expected}")
        }
        Err(error) => Err(error.into()),
    }
}

/// Describes the key material that a spec requires, for an error message.
fn expected_format(spec: KeySpec, len: usize) -> String {
    let raw = |lengths| format!("it must be {lengths} raw bytes, not hex or base64, and has {len}");
    match spec::lookup(spec).usages {
        [UsageAlgorithms::GenerateVerifyMac([mac, ..])] => {
            raw(format!("{} to {MAX_HMAC_KEY_LEN}", mac.key_len))
        }
        _ if spec == KeySpec::SymmetricDefault => raw("32".into()),
        _ if matches!(
            spec,
            KeySpec::EccNistP256
                | KeySpec::EccNistP384
                | KeySpec::EccNistP521
                | KeySpec::EccSecgP256k1
        ) =>
        {
            "it must be a sound private key of exactly this kind, with a named curve \
             (openssl pkey -ec_param_enc named_curve)"
                .into()
        }
        _ => "it must be a sound private key of exactly this kind".into(),
    }
}

fn parse_wrapping_algorithm(name: &str) -> Result<WrappingAlgorithm, String> {
    name.parse().map_err(|()| {
        let names = WrappingAlgorithm::ALL.map(WrappingAlgorithm::as_str);
        format!("it is none of {}", names.join(", "))
    })
}
