//! `keystead encrypt` and `keystead decrypt`: files of any size, in the format of the AWS
//! Encryption SDK.

mod data_keys;

use std::fs::File;
use std::io::{IsTerminal, stdout};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use keystead_aws_client::{Client, error_code};
use keystead_background::spawn_blocking;
use keystead_cluster_client::key_name;
use keystead_esdk::{Decryptor, EncryptionContext, Encryptor};
use keystead_terminal::input_file::{self, named};
use keystead_terminal::output::escape_controls;
use keystead_terminal::output_file::{OutputFile, is_standard_output};
use keystead_terminal::prompt::eprint_line;
use keystead_terminal::{ProfileArguments, signals};

use crate::arguments::{parse_pair, to_context};

const EXTENSION: &str = "encrypted";
/// With a larger pipe, its writer and its reader wait less for each other.
const PIPE_BYTES: usize = 1 << 20;

/// Arguments of `keystead encrypt`.
#[derive(Args)]
pub struct EncryptArguments {
    /// File to encrypt; default: standard input.
    file: Option<PathBuf>,
    /// Id, ARN or alias of a symmetric key; repeat it for more keys, any of which decrypts.
    #[arg(long = "key", value_name = "KEY", required = true, value_parser = key_name::parse)]
    keys: Vec<String>,
    /// Encryption context pair, which the file has in clear; may be repeated.
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
    context: Vec<(String, String)>,
    /// Sign the file, so that those who may only decrypt cannot forge one; it is slower.
    #[arg(long)]
    sign: bool,
    /// File to write, or - for standard output; default: FILE.encrypted, or standard output.
    #[arg(short, long, value_name = "PATH")]
    out: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArguments,
}

/// Arguments of `keystead decrypt`.
#[derive(Args)]
pub struct DecryptArguments {
    /// File to decrypt; default: standard input.
    file: Option<PathBuf>,
    /// Accept only this key: an id, ARN or alias; may be repeated; default: any that the file names.
    #[arg(long = "key", value_name = "KEY", value_parser = key_name::parse)]
    keys: Vec<String>,
    /// Accept only a file whose encryption context has this pair; may be repeated.
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
    context: Vec<(String, String)>,
    /// File to write, or - for standard output; default: FILE without .encrypted, or standard output.
    #[arg(short, long, value_name = "PATH")]
    out: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArguments,
}

#[derive(Args)]
struct CommonArguments {
    /// Replace the output file if it exists.
    #[arg(long)]
    force: bool,
    /// Endpoint of the service; default: AWS_ENDPOINT_URL_KMS, else the profile's, else http://127.0.0.1:9470.
    #[arg(long, value_name = "URL")]
    endpoint_url: Option<String>,
    #[command(flatten)]
    profile: ProfileArguments,
}

pub async fn encrypt(arguments: EncryptArguments) -> Result<()> {
    let EncryptArguments { file, keys, context, sign, out, common } = arguments;
    common.profile.select();
    let out = output_path(out, file.as_deref(), |file| file.with_added_extension(EXTENSION))?;
    ensure!(
        out.is_some() || !stdout().is_terminal(),
        "the output is not text; redirect it, or use --out"
    );
    let encryptor = Encryptor::new(to_context(context)?, sign)?;
    let input = input_file::open(file.as_deref())?;
    let work = async |output| {
        let client = Client::from_environment(common.endpoint_url.as_deref()).await?;
        let (data_key, encrypted) =
            data_keys::generate(&client, &keys, encryptor.context()).await?;
        Ok(spawn_blocking(move || encryptor.encrypt(data_key.expose(), encrypted, input, output))
            .await??)
    };
    write(out.as_deref(), common.force, work).await
}

pub async fn decrypt(arguments: DecryptArguments) -> Result<()> {
    let DecryptArguments { file, keys, context, out, common } = arguments;
    common.profile.select();
    let out = output_path(out, file.as_deref(), |file| match file.extension() {
        Some(extension) if extension == EXTENSION => file.with_extension(""),
        _ => file.with_added_extension("decrypted"),
    })?;
    let (input, required) = (input_file::open(file.as_deref())?, to_context(context)?);
    let work = async |output| {
        let decryptor = spawn_blocking(|| Decryptor::open(input)).await??;
        let (stored, absent): (EncryptionContext, _) =
            required.into_iter().partition(|(name, _)| decryptor.context().contains_key(name));
        if let Some(other) =
            stored.iter().find(|(name, value)| decryptor.context()[*name] != **value)
        {
            bail!(lacks(other));
        }
        let first_absent = absent.first_key_value().map(lacks);
        let decryptor = decryptor.with_required_pairs(absent)?;
        let client = Client::from_environment(common.endpoint_url.as_deref()).await?;
        let data_key =
            data_keys::decrypt(&client, decryptor.data_keys(), decryptor.context(), &keys);
        let data_key =
            data_key.await.map_err(|error| match (error_code(&error), first_absent) {
                (Some("InvalidCiphertextException"), Some(lacks)) => {
                    anyhow!("{lacks}, or the file needs further pairs, or it is damaged")
                }
                _ => error,
            })?;
        Ok(spawn_blocking(move || decryptor.decrypt(data_key.expose(), output)).await??)
    };
    write(out.as_deref(), common.force, work).await
}

fn lacks((name, value): (&String, &String)) -> String {
    format!("the file's encryption context does not have {name}={value}")
}

/// Returns the file to write, or `None` for standard output.
fn output_path(
    out: Option<PathBuf>,
    input: Option<&Path>,
    beside: fn(&Path) -> PathBuf,
) -> Result<Option<PathBuf>> {
    let path = match out {
        Some(out) => named(Some(&out)).filter(|out| !is_standard_output(out)).map(Path::to_owned),
        None => named(input).map(beside),
    };
    // A named output may replace the input, because it appears only at the end.
    if path.is_none() {
        input_file::ensure_is_not_output(input, None)?;
    }
    Ok(path)
}

/// Runs `work`. The output file appears only if it succeeds.
async fn write(
    path: Option<&Path>,
    force: bool,
    work: impl AsyncFnOnce(File) -> Result<()>,
) -> Result<()> {
    keystead_crypto::memory::forbid_core_dumps();
    // Opening a pipe waits for its reader. Until then, a signal must end the process.
    let output = OutputFile::create(path, force)?;
    let interrupted = signals::listen()?;
    let writer = output.writer()?;
    // This fails for what is not a pipe, and beyond the limit of the user.
    let _ = rustix::pipe::fcntl_setpipe_size(&writer, PIPE_BYTES);
    let done = tokio::select! {
        done = work(writer) => done,
        () = interrupted => bail!("interrupted"),
    };
    let Some(path) = path else { return done };
    let name = escape_controls(&path.to_string_lossy());
    done.with_context(|| format!("{name} was not written"))?;
    output.finish()?;
    if std::io::stderr().is_terminal() {
        eprint_line(&format!("Wrote {name}."));
    }
    Ok(())
}
