//! Talks to the operator: reads passphrases and shares, asks for confirmation, prints warnings.

use std::fmt::Display;
use std::io::{BufRead, IsTerminal, stdin};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_crypto::seal::passphrase::without_mark;
use keystead_crypto::seal::shares::Share;
use keystead_crypto::seal::{self, Seal, WrappedRootKey};
use keystead_lifecycle::seals::{AutomaticSeals, SecretCollector, SecretError};
use keystead_types::ClusterId;
use zeroize::Zeroizing;

use crate::output::{escape_controls, write_to_stderr};

/// Where passphrases and shares are, if nobody types them.
#[derive(Args)]
pub struct SecretArguments {
    /// File with a passphrase or a share; may be repeated; default: prompt for them.
    #[arg(long = "secret-file", value_name = "FILE")]
    files: Vec<PathBuf>,
}

impl SecretArguments {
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

/// Hardens the process to protect the secrets in its memory. Failures are only logged.
pub fn harden_process() {
    // A second attempt would fail, because a hardened process cannot write its own files in /proc.
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| {
        for failure in keystead_crypto::memory::harden_process() {
            tracing::warn!(%failure, "this process could not be hardened");
        }
    });
}

/// Prints a line with secrets redacted. Uses standard error, as standard output may go to a file.
pub fn eprint_line(text: &str) {
    // If standard error is closed, the failure cannot be reported.
    let _ = write_to_stderr(&format!("{text}\n"));
}

pub fn warn(warnings: impl IntoIterator<Item: Display>) {
    warnings.into_iter().for_each(|warning| eprint_line(&format!("warning: {warning}")));
}

fn read_file(path: &Path) -> Result<Zeroizing<String>> {
    let text = keystead_text_file::read(path);
    let text = Zeroizing::new(text.with_context(|| format!("read {}", path.display()))?);
    Ok(Zeroizing::new(text.trim_end_matches(['\r', '\n']).to_owned()))
}

/// Prompts for a secret without echo. Without a terminal, reads the next line of standard input
/// that is not empty.
pub fn ask_secret(prompt: &str) -> Result<Zeroizing<String>> {
    let nothing = "there is neither a terminal nor a line on standard input to read a secret from";
    ask_optional_secret(prompt)?.context(nothing)
}

/// Like [`ask_secret`], but returns `None` at the end of standard input.
pub fn ask_optional_secret(prompt: &str) -> Result<Option<Zeroizing<String>>> {
    if stdin().is_terminal() {
        let typed =
            rpassword::prompt_password(escape_controls(prompt)).context("ask for a secret")?;
        return Ok(Some(secret_in_line(&Zeroizing::new(typed))));
    }
    for line in stdin().lock().lines() {
        let line = Zeroizing::new(line.context("read a secret")?);
        if !without_mark(&line).trim().is_empty() {
            return Ok(Some(secret_in_line(&line)));
        }
    }
    Ok(None)
}

/// A share loses its byte order mark here. A passphrase keeps it, because an old seal may need it,
/// and a node of 0.5.0 or earlier tries only the form that it gets.
fn secret_in_line(line: &str) -> Zeroizing<String> {
    let unmarked = without_mark(line);
    let secret = if Share::parse(unmarked).is_ok() { unmarked } else { line };
    Zeroizing::new(secret.trim_end_matches('\r').to_owned())
}

/// Prompts for a new passphrase, twice if there is a terminal.
pub fn ask_new_passphrase() -> Result<Zeroizing<String>> {
    let passphrase = ask_secret("New passphrase: ")?;
    let bare = without_mark(&passphrase);
    if bare.trim() != bare {
        warn(["the new passphrase begins or ends with a space, which is a part of it"]);
    }
    if stdin().is_terminal() && without_mark(&ask_secret("Repeat the passphrase: ")?) != bare {
        bail!("the entries do not match; nothing was changed");
    }
    Ok(passphrase)
}

pub fn require_terminal() -> Result<()> {
    ensure!(stdin().is_terminal(), "cannot ask for confirmation without a terminal; use --yes");
    Ok(())
}

/// Fails unless `yes` is set or the operator confirms at the terminal.
pub fn confirm(yes: bool, question: &str) -> Result<()> {
    ensure!(yes || ask_yes_no(question)?, "nothing was changed");
    Ok(())
}

/// Asks a question at the terminal, and returns whether the answer is "yes".
pub fn ask_yes_no(question: &str) -> Result<bool> {
    Ok(ask_line(&format!("{question} Enter \"yes\" to continue: "))? == "yes")
}

pub fn ask_line(prompt: &str) -> Result<String> {
    require_terminal()?;
    write_to_stderr(prompt)?;
    let mut answer = String::new();
    stdin().lock().read_line(&mut answer)?;
    Ok(answer.trim().to_owned())
}
