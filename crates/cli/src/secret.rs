//! Passphrases and shares: from the terminal, from standard input, or from files.

use std::io::{BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::Args;
use keystead_server::process::Seal;
use keystead_server::process::seal::{self, SealedRoot};
use keystead_server::{AutomaticSeals, SecretError, Secrets};
use keystead_types::ClusterId;
use zeroize::Zeroizing;

/// Where passphrases and shares are, if nobody types them.
#[derive(Args)]
pub struct SecretArguments {
    /// File with a passphrase or a share; may be repeated; default: prompt for them.
    #[arg(long = "secret-file", value_name = "FILE")]
    files: Vec<PathBuf>,
}

impl SecretArguments {
    fn is_given(&self) -> bool {
        !self.files.is_empty()
    }

    /// What the files hold.
    pub fn read(&self) -> impl Iterator<Item = Result<Zeroizing<String>>> {
        self.files.iter().map(|path| read_file(path))
    }

    /// What the files hold or, without any, what is typed: several at a terminal, where each line ends one
    /// and an empty line all of them.
    pub fn read_or_ask(&self) -> Result<Vec<Zeroizing<String>>> {
        let mut given: Vec<_> = self.read().collect::<Result<_>>()?;
        while !self.is_given()
            && let Some(more) = ask_more("Passphrase or share (an empty line ends): ")?
        {
            if more.is_empty() {
                break;
            }
            given.push(more);
        }
        Ok(given)
    }

    /// Opens the root key of a cluster that does not run: by its files, by the seals of the
    /// configuration, or by whatever is typed.
    pub fn open(
        &self,
        automatic: &AutomaticSeals,
        roots: &[SealedRoot],
        cluster: ClusterId,
    ) -> Result<Seal> {
        let mut secrets = Secrets::default();
        let mut offer = |secret: &str| {
            let (progress, opened) = secrets.offer(secret, roots, cluster)?;
            if opened.is_none() {
                eprint_line(&format!("{} of {} shares", progress.given, progress.needed));
            }
            Ok::<_, SecretError>(opened)
        };
        for secret in self.read() {
            if let Some(seal) = offer(&secret?)? {
                return Ok(seal);
            }
        }
        let ids: Vec<&str> = roots.iter().map(|root| root.seal_id.as_str()).collect();
        if self.is_given() {
            bail!("these secrets do not open the root key; its seals: {}", ids.join(", "));
        }
        let (known, failures) = automatic.open(roots);
        let opens = |seal: &Seal| seal::unseal(std::slice::from_ref(seal), roots, cluster).is_ok();
        if let Some(seal) = known.into_iter().find(opens) {
            return Ok(seal);
        }
        for failure in failures {
            eprint_line(&format!("warning: {failure}"));
        }
        eprint_line(&format!(
            "No seal of this configuration opens the root key; its seals: {}.",
            ids.join(", ")
        ));
        loop {
            match offer(&ask("Passphrase or share: ")?) {
                Ok(Some(seal)) => return Ok(seal),
                Ok(None) => {}
                Err(error) if std::io::stdin().is_terminal() => eprint_line(&error.to_string()),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

/// A line of text for whoever sits there; standard output may be a file.
pub fn eprint_line(text: &str) {
    // Where standard error is gone there is nobody to tell.
    let _ = writeln!(std::io::stderr(), "{}", crate::redact::text(text));
}

fn read_file(path: &Path) -> Result<Zeroizing<String>> {
    let text = std::fs::read_to_string(path);
    let text = Zeroizing::new(text.with_context(|| format!("read {}", path.display()))?);
    // Some editors begin a text with a byte order mark.
    Ok(Zeroizing::new(
        text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned(),
    ))
}

/// Asks at the terminal, without showing what is typed; else reads a line of standard input.
pub fn ask(prompt: &str) -> Result<Zeroizing<String>> {
    let nothing = "there is neither a terminal nor a line on standard input to read a secret from";
    ask_more(prompt)?.context(nothing)
}

/// The same; `None` once standard input has ended.
pub fn ask_more(prompt: &str) -> Result<Option<Zeroizing<String>>> {
    if std::io::stdin().is_terminal() {
        let typed = rpassword::prompt_password(prompt).context("ask for a secret")?;
        return Ok(Some(Zeroizing::new(typed)));
    }
    let mut line = Zeroizing::new(String::new());
    let read = std::io::stdin().lock().read_line(&mut line).context("read a secret")?;
    Ok((read > 0).then(|| Zeroizing::new(line.trim_end_matches(['\r', '\n']).to_owned())))
}

/// Asks for a new passphrase; at the terminal twice.
pub fn ask_new_passphrase() -> Result<Zeroizing<String>> {
    let passphrase = ask("New passphrase: ")?;
    if std::io::stdin().is_terminal() && *ask("Repeat the passphrase: ")? != *passphrase {
        bail!("the entries do not match; nothing was changed");
    }
    Ok(passphrase)
}

/// Checks that a person at a terminal can be asked.
///
/// # Errors
/// There is no terminal.
pub fn can_confirm() -> Result<()> {
    if !std::io::stdin().is_terminal() {
        bail!("cannot ask for confirmation without a terminal; use --yes");
    }
    Ok(())
}

/// Whether the person at the terminal agrees.
pub fn confirmed(question: &str) -> Result<bool> {
    can_confirm()?;
    write!(std::io::stderr(), "{question} Enter \"yes\" to continue: ")?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer)?;
    Ok(answer.trim() == "yes")
}
