//! Checks a key policy as PutKeyPolicy does, and finds the line of a mistake.

use keystead_policy::{Document, Kind, NamedPrincipal, PolicyError, Reason};
use keystead_review_api::Mistake;
use keystead_state_machine::Policy;

use super::reviewer::Reviewer;

pub(super) fn parse_key_policy(reviewer: &Reviewer<'_>, text: &str) -> Result<Policy, Mistake> {
    let most = reviewer.region.settings.quotas.max_policy_bytes;
    if text.len() > most {
        return Err(Mistake {
            message: format!("the policy is larger than {most} bytes"),
            line: None,
        });
    }
    let document = Document::parse(Kind::Key, text).map_err(|error| Mistake {
        message: error.to_string(),
        line: line_of_error(text, &error),
    })?;
    if let Some(unknown) = document.principals().find(|named| !reviewer.view.has_principal(named)) {
        let name = name_of(unknown);
        let line = text.lines().position(|line| {
            line.contains(&format!("{name}\"")) || line.contains(&format!(":{name}:"))
        });
        let message = match unknown {
            NamedPrincipal::UniqueId(_) => format!(
                "{name} is the id of a user or role that was deleted; remove it from the policy"
            ),
            _ => format!("the principal {name} does not exist"),
        };
        return Err(Mistake { message, line: line.map(|index| index + 1) });
    }
    Ok(Policy::from_other_region(reviewer.view, text))
}

pub(super) fn name_of(principal: &NamedPrincipal) -> String {
    match principal {
        NamedPrincipal::Wildcard => "*".to_owned(),
        NamedPrincipal::Account(account) => account.to_string(),
        NamedPrincipal::Arn(name)
        | NamedPrincipal::UniqueId(name)
        | NamedPrincipal::Service(name)
        | NamedPrincipal::Federated(name)
        | NamedPrincipal::CanonicalUser(name) => name.clone(),
    }
}

fn line_of_error(text: &str, error: &PolicyError) -> Option<usize> {
    match &error.reason {
        Reason::InvalidJson(_) => {
            serde_json::from_str::<serde_json::Value>(text).err().map(|error| error.line().max(1))
        }
        Reason::ForbiddenCharacter(character) => {
            text.lines().position(|line| line.contains(*character)).map(|index| index + 1)
        }
        _ => line_of_position(text, &error.position),
    }
}

/// Returns the line of the value at a position such as `Statement[2].Action` in valid JSON. If that
/// is missing, returns the line of what should contain it.
fn line_of_position(text: &str, position: &str) -> Option<usize> {
    // The path of each open object or list, and for a list the index of its current item.
    let mut open: Vec<(String, Option<usize>)> = Vec::new();
    let (mut path, mut line, mut expects_name, mut best) = (String::new(), 1, false, None);
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        let is_start = !character.is_whitespace() && !",:]}".contains(character);
        match character {
            '\n' => line += 1,
            '"' => {
                let name = read_string(&mut characters);
                if std::mem::take(&mut expects_name) {
                    let (outer, _) = open.last()?;
                    path = if outer.is_empty() { name } else { format!("{outer}.{name}") };
                }
            }
            '}' | ']' => expects_name = open.pop().is_none(),
            ',' => match open.last_mut()? {
                (outer, Some(index)) => {
                    *index += 1;
                    path = format!("{outer}[{index}]");
                }
                _ => expects_name = true,
            },
            _ => {}
        }
        let leads_there = position
            .strip_prefix(&path)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
        if is_start && leads_there && best.is_none_or(|(len, _)| path.len() > len) {
            best = Some((path.len(), line));
        }
        if character == '{' || character == '[' {
            expects_name = character == '{';
            open.push((path.clone(), (!expects_name).then_some(0)));
            path += if expects_name { "" } else { "[0]" };
        }
    }
    best.map(|(_, line)| line)
}

fn read_string(characters: &mut std::str::Chars<'_>) -> String {
    let mut text = String::new();
    while let Some(character) = characters.next().filter(|character| *character != '"') {
        text.extend(if character == '\\' { characters.next() } else { Some(character) });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_has_the_line_of_its_value_or_of_its_container() {
        let text = "{\n\"Statement\": [\n{\"Sid\": \"a\\\"]\"},\n{\n\"Action\": [\"a\",\n\"b\"],\n\"Effect\": 1}]}";
        let lines = [
            ("Statement", 2),
            ("Statement[0].Sid", 3),
            ("Statement[1].Principal", 4),
            ("Statement[1].Action[1]", 6),
            ("Statement[1].Effect", 7),
        ];
        for (position, line) in lines {
            assert_eq!(line_of_position(text, position), Some(line), "{position}");
        }
    }
}
