//! Keeps secrets out of errors and logs when a user has pasted one in the place of a file name.

use std::path::Path;

use parking_lot::RwLock;

/// The text that replaces a secret.
pub const REDACTED: &str = "(redacted)";

const PEM_BEGIN: &str = "-----BEGIN";
const PEM_END: &str = "-----END";
/// `-----BEGIN` in base64, as in a Kubernetes Secret.
const ENCODED_PEM_BEGIN: &str = "LS0tLS1CRUdJT";
/// The starts of PEM parser errors. A list of the bytes of one line follows, which may be a key.
const PEM_ERRORS: [&str; 2] = ["illegal section start: [", "missing section end marker: ["];

/// The shortest run of base64 that counts as a key. A 32-byte key has 43 characters.
const MIN_KEY_LEN: usize = 40;

static REGISTERED_SECRETS: RwLock<Vec<String>> = RwLock::new(Vec::new());

/// Whether a text contains PEM, plain or in base64.
pub fn has_pem(text: &str) -> bool {
    text.contains(PEM_BEGIN) || text.contains(ENCODED_PEM_BEGIN)
}

/// Whether a text looks like a key in base64. A URL or an ARN never does, and neither does a path
/// below an existing directory.
pub fn looks_like_key(text: &str) -> bool {
    let classes = [u8::is_ascii_uppercase, u8::is_ascii_lowercase, u8::is_ascii_digit];
    let is_key = |run: &str| {
        run.len() >= MIN_KEY_LEN && classes.iter().all(|class| run.as_bytes().iter().any(class))
    };
    let is_name = || {
        text.contains("://")
            || text.starts_with("arn:")
            || exists_or_has_existing_ancestor(Path::new(text))
    };
    text.split(|letter| !is_base64(letter)).any(is_key) && !is_name()
}

/// Whether a path exists or is below a directory that does. Base64 may begin with a slash, so the
/// root directory does not count.
pub fn exists_or_has_existing_ancestor(path: &Path) -> bool {
    path.exists() || path.ancestors().any(|folder| folder.file_name().is_some() && folder.exists())
}

fn is_base64(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '+' | '/' | '=')
}

/// Registers a value, which [`redact_text`] then removes from all errors and log lines.
pub fn register_secret(value: &str) {
    let mut hidden = REGISTERED_SECRETS.write();
    // Errors may quote a value plain or escaped, and a JSON log line escapes it once more.
    let escape = |text: &str| {
        let quoted = format!("{text:?}");
        quoted[1..quoted.len() - 1].to_owned()
    };
    let once = escape(value);
    // A running node reads its configuration again and again.
    for form in [escape(&once), once, value.to_owned()] {
        if !hidden.contains(&form) {
            hidden.push(form);
        }
    }
}

/// Calls [`register_secret`] for each command line argument that looks like a key, and for the
/// passwords in the URLs of arguments and variables.
pub fn register_secret_arguments() {
    for (name, value) in std::env::vars_os() {
        if ["AWS_ENDPOINT_URL", "KEYSTEAD_"]
            .iter()
            .any(|start| name.to_string_lossy().starts_with(start))
        {
            register_passwords(&value.to_string_lossy());
        }
    }
    for argument in std::env::args_os().skip(1).filter_map(|text| text.into_string().ok()) {
        let flag = argument.split_once('=').filter(|(name, _)| name.starts_with("--"));
        let value = flag.map_or(argument.as_str(), |(_, value)| value);
        register_passwords(value);
        if !has_pem(value) && looks_like_key(value) {
            register_secret(value);
        }
    }
}

/// Registers `USER:PASSWORD@` of each URL in a text.
fn register_passwords(text: &str) {
    let users = text.split("://").skip(1).filter_map(|rest| Some(&rest[..=rest.rfind('@')?]));
    users.filter(|user| user.contains(':')).for_each(register_secret);
}

/// Replaces PEM and the registered secrets in a text. If the text is JSON, it stays valid.
pub fn redact_text(text: &str) -> String {
    let hidden = REGISTERED_SECRETS.read();
    let text = hidden.iter().fold(text.to_owned(), |text, value| text.replace(value, REDACTED));
    let text = redact_spans(&text, PEM_BEGIN, pem_length);
    let text = redact_spans(&text, ENCODED_PEM_BEGIN, |rest| {
        prefix_length(rest, |letter| is_base64(letter) || matches!(letter, '\n' | '\r' | '\\'))
    });
    PEM_ERRORS.iter().fold(text, |text, start| {
        let bytes = |letter: char| letter.is_ascii_digit() || matches!(letter, ',' | ' ' | ']');
        redact_spans(&text, start, |rest| start.len() + prefix_length(&rest[start.len()..], bytes))
    })
}

/// Redacts each span that begins with `start`. `length` returns the span's length.
fn redact_spans(mut text: &str, start: &str, length: impl Fn(&str) -> usize) -> String {
    let mut kept = String::new();
    while let Some(at) = text.find(start) {
        kept.extend([&text[..at], REDACTED]);
        text = &text[at + length(&text[at..]).max(start.len())..];
    }
    kept + text
}

/// Returns the length of the PEM section that starts `text`. The END line may be missing.
fn pem_length(text: &str) -> usize {
    let length = prefix_length(text, |letter| {
        is_base64(letter) || letter.is_whitespace() || matches!(letter, '-' | '\\' | ':' | ',')
    });
    let end = text[..length].find(PEM_END).map(|at| at + PEM_END.len());
    let dashes = end.and_then(|end| Some(end + text[end..length].find("-----")? + "-----".len()));
    dashes.unwrap_or(length)
}

/// Returns the length of the prefix that `belongs` accepts, without trailing `\` and newlines.
fn prefix_length(text: &str, belongs: impl Fn(char) -> bool) -> usize {
    let end = text.find(|letter| !belongs(letter)).unwrap_or(text.len());
    text[..end].trim_end_matches(['\\', '\n']).len()
}

#[cfg(test)]
mod tests;
