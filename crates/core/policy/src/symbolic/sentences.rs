//! Writes a formula for people.

use super::formula::{Formula, Shape};

const MAX_SENTENCES: usize = 12;
const MAX_SENTENCE_BYTES: usize = 400;

impl Formula {
    /// Returns sentences that all apply. Each begins with "if" or "denied if".
    pub fn sentences(&self) -> Vec<String> {
        let mut parts = Vec::new();
        self.split(true, &mut parts);
        let more = parts.len() > MAX_SENTENCES;
        let more = more.then(|| format!("if further conditions hold {}", self.fingerprint()));
        let shown = parts.into_iter().take(MAX_SENTENCES);
        shown.map(|(part, must_hold)| part.sentence(must_hold)).chain(more).collect()
    }

    fn split<'a>(&'a self, must_hold: bool, found: &mut Vec<(&'a Self, bool)>) {
        match &self.shape {
            Shape::Constant(_) => {}
            Shape::Not(inner) => inner.split(!must_hold, found),
            Shape::Junction(decisive, parts) if *decisive != must_hold => {
                parts.iter().for_each(|part| part.split(must_hold, found));
            }
            _ if found.len() > MAX_SENTENCES || found.contains(&(self, must_hold)) => {}
            _ => found.push((self, must_hold)),
        }
    }

    fn sentence(&self, must_hold: bool) -> String {
        let mut text = String::from(if must_hold { "if " } else { "denied if " });
        self.write(None, &mut text);
        if text.len() <= MAX_SENTENCE_BYTES {
            return text;
        }
        format!("{}… {}", &text[..text.floor_char_boundary(MAX_SENTENCE_BYTES)], self.fingerprint())
    }

    /// `around` is the kind of the junction that has this formula as a part.
    fn write(&self, around: Option<bool>, text: &mut String) {
        match &self.shape {
            _ if text.len() > MAX_SENTENCE_BYTES => {}
            Shape::Constant(_) => {}
            Shape::Atom(atom) => text.push_str(&atom.text),
            Shape::Not(inner) => {
                text.push_str("not (");
                inner.write(None, text);
                text.push(')');
            }
            Shape::Junction(is_or, _) if around == Some(!is_or) => {
                text.push('(');
                self.write(None, text);
                text.push(')');
            }
            Shape::Junction(is_or, parts) => {
                for (index, part) in parts.iter().enumerate() {
                    if index > 0 {
                        text.push_str(if *is_or { " or " } else { " and " });
                    }
                    part.write(Some(*is_or), text);
                }
            }
        }
    }
}
