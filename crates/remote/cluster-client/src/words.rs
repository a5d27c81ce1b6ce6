//! How commands and pages write names, actions and commands.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_policy::Action;
use keystead_policy::actions::KeyAccess;

pub trait Name {
    /// The last part of a principal's ARN.
    fn short(&self) -> String;
    /// Like `short`, but names the account if it is not that of the ARN `other`.
    fn short_beside(&self, other: &str) -> String;
    /// An action without `kms:`.
    fn operation(&self) -> &str;
    /// The text with a capital letter.
    fn capitalised(&self) -> String;
    /// A message for terminals, with quotation marks in place of its backticks.
    fn plain(&self) -> String;
    /// Compares in a template, where `==` would need equal types.
    fn is(&self, other: &str) -> bool;
}

impl Name for str {
    fn short(&self) -> String {
        match self.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["*"] => "Every other account".to_owned(),
            [_, _, _, _, account, "root"] => format!("account {account}"),
            [.., "federated-user/*"] => "Federated users".to_owned(),
            [_, _, "sts", _, _, name] => {
                name.split_once('/').map_or(name, |(_, rest)| rest).to_owned()
            }
            [_, _, _, _, _, name] => name.rsplit('/').next().unwrap_or(name).to_owned(),
            _ => self.to_owned(),
        }
    }

    fn short_beside(&self, other: &str) -> String {
        match self.split(':').nth(4).filter(|it| Some(*it) != other.split(':').nth(4)) {
            Some(account) if !self.ends_with(":root") => {
                format!("{} of account {account}", self.short())
            }
            _ => self.short(),
        }
    }

    fn operation(&self) -> &str {
        self.strip_prefix("kms:").unwrap_or(self)
    }

    fn plain(&self) -> String {
        self.replace('`', "\"")
    }

    fn is(&self, other: &str) -> bool {
        self == other
    }

    fn capitalised(&self) -> String {
        let mut characters = self.chars();
        characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
    }
}

/// Whether an action uses the key material, and does not read or manage the key.
pub fn is_use(action: &str) -> bool {
    Action::find(action).is_some_and(Action::is_use)
}

/// A list of actions for a table: short ones in full, long ones behind a summary.
pub struct Actions {
    pub summary: Option<String>,
    pub names: Vec<String>,
}

impl Actions {
    const MAX_SHOWN: usize = 4;

    pub fn new(actions: &[String]) -> Self {
        let names_of = |are_uses: bool| {
            let chosen = actions.iter().filter(|action| is_use(action) == are_uses);
            Vec::from_iter(chosen.map(|action| action.operation().to_owned()))
        };
        let (mut names, others) = (names_of(true), names_of(false));
        let accesses =
            actions.iter().filter_map(|name| Action::find(name)?.declaration().key_access);
        let reading = accesses.filter(|access| *access == KeyAccess::Read).count();
        let counts = [
            (names.len(), "to use it"),
            (reading, "to read about it"),
            (others.len() - reading, "to manage it"),
        ];
        let parts: Vec<_> = counts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!("{count} {what}"))
            .collect();
        names.extend(others);
        Self { summary: (names.len() > Self::MAX_SHOWN).then(|| parts.join(", ")), names }
    }
}

/// Joins the words of a command, quoted for a shell.
pub fn command(words: &[&str]) -> String {
    let quote = |word: &&str| match !word.is_empty()
        && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_/:=.,@".contains(c))
    {
        true => (*word).to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}

/// Converts the public key of GetPublicKey to PEM.
pub fn public_key_pem(der: &[u8]) -> String {
    pem("PUBLIC KEY", &STANDARD.encode(der))
}

pub fn pem(label: &str, base64: &str) -> String {
    const LINE_LEN: usize = 64;
    let lines = Vec::from_iter(base64.as_bytes().chunks(LINE_LEN).map(String::from_utf8_lossy));
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_takes_each_word_of_a_command_literally() {
        let words = ["keystead", "alias/a-b", "", "two words", "$HOME", "a;b", "*", "Ann's"];
        assert_eq!(
            command(&words),
            r"keystead alias/a-b '' 'two words' '$HOME' 'a;b' '*' 'Ann'\''s'"
        );
    }

    #[test]
    fn a_principal_of_another_account_does_not_look_like_a_local_one() {
        let key = "arn:aws:kms:eu-central-1:111122223333:key/1";
        for (principal, shown) in [
            ("arn:aws:iam::111122223333:user/team/ann", "ann"),
            ("arn:aws:iam::444455556666:user/ann", "ann of account 444455556666"),
            ("arn:aws:iam::444455556666:root", "account 444455556666"),
            ("*", "Every other account"),
        ] {
            assert_eq!(principal.short_beside(key), shown);
        }
    }
}
