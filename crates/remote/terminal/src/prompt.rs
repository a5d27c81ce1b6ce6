//! Talks to the operator: reads passphrases and shares, asks for confirmation, prints warnings.

use std::fmt::Display;
use std::io::{BufRead, IsTerminal, Read, stderr, stdin};

use anyhow::{Context, Result, bail, ensure};
use keystead_crypto::seal::passphrase::without_mark;
use keystead_crypto::seal::shares::Share;
use zeroize::Zeroizing;

use crate::output::{escape_controls, write_to_stderr};

/// The same limit as for a file with a secret.
const MAX_SECRET_INPUT_MIB: u64 = 64;

/// Prints a line with secrets redacted. Uses standard error, as standard output may go to a file.
pub fn eprint_line(text: &str) {
    // If standard error is closed, the failure cannot be reported.
    let _ = write_to_stderr(&format!("{text}\n"));
}

/// Tells a person what a command without output has done. A script has the exit status.
pub fn tell_at_terminal(text: &str) {
    if stderr().is_terminal() {
        eprint_line(&escape_controls(text));
    }
}

pub fn warn(warnings: impl IntoIterator<Item: Display>) {
    warnings.into_iter().for_each(|warning| eprint_line(&format!("warning: {warning}")));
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
    let mut input = stdin().lock().take(MAX_SECRET_INPUT_MIB << 20);
    while let Some(line) = input.by_ref().lines().next() {
        let line = Zeroizing::new(line.context("read a secret")?);
        ensure!(input.limit() > 0, "read a secret: it is larger than {MAX_SECRET_INPUT_MIB} MiB");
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
