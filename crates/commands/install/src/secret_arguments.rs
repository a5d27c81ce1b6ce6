//! Takes passphrases and shares from files or from the operator, and opens a seal with them.

use std::io::{IsTerminal, stdin};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::Args;
use keystead_crypto::seal::{self, Seal, WrappedRootKey};
use keystead_lifecycle::seals::{AutomaticSeals, SecretCollector, SecretError};
use keystead_types::ClusterId;
use zeroize::Zeroizing;

use keystead_terminal::prompt::{ask_optional_secret, ask_secret, eprint_line, warn};

/// Where passphrases and shares are, if nobody types them.
#[derive(Args)]
pub struct SecretArguments {
    /// File with a passphrase or a share; may be repeated; default: prompt for them.
    #[arg(long = "secret-file", value_name = "FILE")]
    files: Vec<PathBuf>,
}

impl SecretArguments {
    pub fn files(&self) -> &[PathBuf] {
        &self.files
    }

    fn has_files(&self) -> bool {
        !self.files.is_empty()
    }

    pub fn read_files(&self) -> impl Iterator<Item = Result<Zeroizing<String>>> {
        self.files.iter().map(|path| read_file(path))
    }

    /// Reads the secrets from the files. Without files, prompts until an empty line is entered, or
    /// reads standard input to its end.
    pub fn read_or_ask(&self) -> Result<Vec<Zeroizing<String>>> {
        let mut given: Vec<_> = self.read_files().collect::<Result<_>>()?;
        while !self.has_files()
            && let Some(more) = ask_optional_secret("Passphrase or share (an empty line ends): ")?
        {
            if more.is_empty() {
                break;
            }
            given.push(more);
        }
        Ok(given)
    }

    /// Finds a seal that opens the root key of a stopped cluster. Uses the secret files if there
    /// are any; otherwise tries the configured seals, and then prompts.
    pub fn open_seal(
        &self,
        automatic: &AutomaticSeals,
        roots: &[WrappedRootKey],
        cluster: ClusterId,
    ) -> Result<Seal> {
        let mut secrets = SecretCollector::default();
        let mut offer = |secret: &str| {
            let (progress, opened) = secrets.submit(secret, roots, cluster)?;
            if opened.is_none() {
                eprint_line(&format!(
                    "{} of {} shares",
                    progress.shares_given, progress.shares_needed
                ));
            }
            Ok::<_, SecretError>(opened)
        };
        for secret in self.read_files() {
            if let Some(seal) = offer(&secret?)? {
                return Ok(seal);
            }
        }
        let ids: Vec<&str> = roots.iter().map(|root| root.seal_id.as_str()).collect();
        if self.has_files() {
            bail!("these secrets do not open the root key; its seals: {}", ids.join(", "));
        }
        let (known, failures) = automatic.open_with_errors(roots);
        let opens = |seal: &Seal| seal::unseal(std::slice::from_ref(seal), roots, cluster).is_ok();
        if let Some(seal) = known.into_iter().find(opens) {
            return Ok(seal);
        }
        warn(failures);
        eprint_line(&format!(
            "No seal of this configuration opens the root key; its seals: {}.",
            ids.join(", ")
        ));
        loop {
            match offer(&ask_secret("Passphrase or share: ")?) {
                Ok(Some(seal)) => return Ok(seal),
                Ok(None) => {}
                Err(error) if stdin().is_terminal() => eprint_line(&error.to_string()),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn read_file(path: &Path) -> Result<Zeroizing<String>> {
    let text = keystead_files::text::read(path);
    let text = Zeroizing::new(text.with_context(|| format!("read {}", path.display()))?);
    Ok(Zeroizing::new(text.trim_end_matches(['\r', '\n']).to_owned()))
}
