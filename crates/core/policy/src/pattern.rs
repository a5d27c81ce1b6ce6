//! Patterns with wildcards and variables, parsed once.
//!
//! The value of a variable is always literal text: wildcards in it have no effect, and a colon in
//! it does not begin a new ARN section.

use std::sync::LazyLock;

use crate::context::Context;
use crate::cost::{Cost, LOOKUP_STEPS};
use crate::error::Reason;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Atom {
    Text(String),
    /// `?`, which matches one character.
    AnyChar,
    /// `*`, which matches any sequence of characters.
    AnyString,
    /// `${key, 'default'}`. Holds the key in lower case, and the default if there is one.
    Variable(String, Option<String>),
}

/// The features that a pattern may use.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Syntax {
    pub(crate) wildcards: bool,
    pub(crate) variables: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Pattern(pub(crate) Vec<Atom>);

impl Pattern {
    pub(crate) fn parse(mut text: &str, syntax: Syntax) -> Result<Self, Reason> {
        let mut pattern = Self::default();
        while let Some(c) = text.chars().next() {
            if syntax.variables && text.starts_with("${") {
                let (inside, rest) = split_variable(text)?;
                pattern.push_variable(inside)?;
                text = rest;
                continue;
            }
            match c {
                '*' if syntax.wildcards => pattern.0.push(Atom::AnyString),
                '?' if syntax.wildcards => pattern.0.push(Atom::AnyChar),
                _ => pattern.push_text(&text[..c.len_utf8()]),
            }
            text = &text[c.len_utf8()..];
        }
        Ok(pattern)
    }

    fn push_variable(&mut self, inside: &str) -> Result<(), Reason> {
        if let "*" | "?" | "$" = inside {
            self.push_text(inside);
            return Ok(());
        }
        let bad = || Reason::invalid_text("a policy variable", inside);
        let (key, default) = match inside.split_once(',') {
            None => (inside.trim(), None),
            Some((key, default)) => {
                let default = default.trim();
                let quoted = default.strip_prefix('\'').and_then(|text| text.strip_suffix('\''));
                (key.trim(), Some(quoted.ok_or_else(bad)?.to_owned()))
            }
        };
        if !key.contains(':') || key.chars().any(|c| matches!(c, '$' | '{' | '*' | '?' | '\'')) {
            return Err(bad());
        }
        self.0.push(Atom::Variable(key.to_lowercase(), default));
        Ok(())
    }

    fn push_text(&mut self, text: &str) {
        match self.0.last_mut() {
            Some(Atom::Text(last)) => last.push_str(text),
            _ => self.0.push(Atom::Text(text.to_owned())),
        }
    }

    pub(crate) fn any() -> Self {
        Self(vec![Atom::AnyString])
    }

    /// Whether the pattern is exactly `*`.
    pub(crate) fn is_any(&self) -> bool {
        self.0 == [Atom::AnyString]
    }

    pub(crate) fn all_variables_resolve(&self, context: &Context) -> bool {
        self.0.iter().all(|atom| match atom {
            Atom::Variable(key, default) => default.is_some() || context.variable(key).is_some(),
            _ => true,
        })
    }

    /// Whether the pattern matches the whole text. A variable without a value matches nothing.
    pub(crate) fn matches(&self, text: &str, context: &Context) -> bool {
        self.all_variables_resolve(context) && matches(&self.0, text, context)
    }

    /// Like [`Self::matches`], for the pattern of an action, which has no variables.
    pub(crate) fn matches_action(&self, lowercase_action: &str) -> bool {
        static NO_VARIABLES: LazyLock<Context> = LazyLock::new(Context::new);
        matches(&self.0, lowercase_action, &NO_VARIABLES)
    }

    /// Whether the pattern has no wildcards and equals `text`, ignoring case. Compares atom by
    /// atom, because expanding many long variables into one string could exhaust memory.
    pub(crate) fn equals_ignoring_case(&self, text: &str, context: &Context) -> bool {
        let mut rest = text.chars().flat_map(char::to_lowercase);
        let mut follows = |literal: &str| {
            literal.chars().flat_map(char::to_lowercase).all(|next| rest.next() == Some(next))
        };
        self.0.iter().all(|atom| atom.literal(context).is_some_and(&mut follows))
            && rest.next().is_none()
    }

    /// Returns the cost of [`Self::matches`]. The atoms between two `*` may be tried at every byte.
    pub(crate) fn cost(&self, context: &Context) -> Cost {
        let steps = |run: &[Atom]| run.iter().map(|atom| atom.cost_in_steps(context)).sum::<u64>();
        let mut searched = self.0.split(|atom| *atom == Atom::AnyString);
        searched.next();
        searched.next_back();
        let per_byte = searched.map(|run| if run.len() > 1 { steps(run) } else { 1 }).max();
        Cost { per_string: 1 + steps(&self.0), per_byte: per_byte.unwrap_or(0) }
    }

    /// Returns the keys of the pattern's variables, in lower case.
    pub(crate) fn variables(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|atom| match atom {
            Atom::Variable(key, _) => Some(key.as_str()),
            _ => None,
        })
    }

    pub(crate) fn has_variables(&self) -> bool {
        self.0.iter().any(|atom| matches!(atom, Atom::Variable(..)))
    }

    /// Splits the pattern at its first colons into at most `count` sections.
    pub(crate) fn split_sections(&self, count: usize) -> Vec<Self> {
        let mut done = Vec::new();
        let mut current = Self::default();
        for atom in &self.0 {
            let Atom::Text(text) = atom else {
                current.0.push(atom.clone());
                continue;
            };
            let mut rest = text.as_str();
            // Colons in the last section are ordinary characters.
            while let Some((before, after)) = rest.split_once(':')
                && done.len() + 1 < count
            {
                if !before.is_empty() {
                    current.push_text(before);
                }
                done.push(std::mem::take(&mut current));
                rest = after;
            }
            if !rest.is_empty() {
                current.push_text(rest);
            }
        }
        done.push(current);
        done
    }

    /// Appends `:*` `missing` times: a partial resource ARN matches every ARN that begins with it.
    pub(crate) fn pad_sections(mut self, missing: usize) -> Self {
        for _ in 0..missing {
            self.push_text(":");
            self.0.push(Atom::AnyString);
        }
        self
    }

    pub(crate) fn equals_literal(&self, text: &str) -> bool {
        matches!(self.0.as_slice(), [Atom::Text(only)] if only == text)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Splits `${inside}rest` into `inside` and `rest`. A quoted default may contain a brace.
fn split_variable(text: &str) -> Result<(&str, &str), Reason> {
    let body = text.strip_prefix("${").unwrap_or(text);
    let mut quoted = false;
    for (at, c) in body.char_indices() {
        match c {
            '\'' => quoted = !quoted,
            '}' if !quoted => return Ok((&body[..at], &body[at + 1..])),
            _ => {}
        }
    }
    Err(Reason::invalid_text("a policy variable", text))
}

impl Atom {
    /// Returns the cost of matching this atom once. One step compares eight bytes.
    fn cost_in_steps(&self, context: &Context) -> u64 {
        let lookup = match self {
            Self::Variable(key, _) => LOOKUP_STEPS + key.len() as u64,
            _ => 1,
        };
        lookup + self.literal(context).map_or(0, str::len) as u64 / 8
    }

    pub(crate) fn literal<'a>(&'a self, context: &'a Context) -> Option<&'a str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Variable(key, default) => context.variable(key).or(default.as_deref()),
            Self::AnyChar | Self::AnyString => None,
        }
    }

    fn strip_front<'t>(&self, text: &'t str, context: &Context) -> Option<&'t str> {
        match self {
            Self::AnyChar => {
                let mut chars = text.chars();
                chars.next().map(|_| chars.as_str())
            }
            _ => text.strip_prefix(self.literal(context)?),
        }
    }

    fn strip_back<'t>(&self, text: &'t str, context: &Context) -> Option<&'t str> {
        match self {
            Self::AnyChar => {
                let mut chars = text.chars();
                chars.next_back().map(|_| chars.as_str())
            }
            _ => text.strip_suffix(self.literal(context)?),
        }
    }
}

/// Matches without backtracking. A run (the atoms between two `*`) matches a fixed number of
/// characters, so it suffices to take the leftmost match of each run.
fn matches(atoms: &[Atom], text: &str, context: &Context) -> bool {
    let mut runs = atoms.split(|atom| *atom == Atom::AnyString).peekable();
    let front = |run: &[Atom], text| {
        run.iter().try_fold(text, |rest, atom| atom.strip_front(rest, context))
    };
    let first = runs.next().unwrap_or_default();
    let Some(mut rest) = front(first, text) else { return false };
    if runs.peek().is_none() {
        return rest.is_empty();
    }
    while let Some(run) = runs.next() {
        if runs.peek().is_none() {
            let back = run.iter().rev().try_fold(rest, |rest, atom| atom.strip_back(rest, context));
            return back.is_some();
        }
        match skip_past_run(run, rest, context, front) {
            Some(after) => rest = after,
            None => return false,
        }
    }
    true
}

/// Returns the text after the first match of a run of atoms.
fn skip_past_run<'t>(
    run: &[Atom],
    text: &'t str,
    context: &Context,
    front: impl Fn(&[Atom], &'t str) -> Option<&'t str>,
) -> Option<&'t str> {
    let mut from = text;
    loop {
        // Skip ahead to the leading literal with a linear-time substring search.
        if let Some(literal) = run.first().and_then(|atom| atom.literal(context)) {
            from = &from[from.find(literal)?..];
        }
        if let Some(after) = front(run, from) {
            return Some(after);
        }
        let mut chars = from.chars();
        chars.next()?;
        from = chars.as_str();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL_SYNTAX: Syntax = Syntax { wildcards: true, variables: true };

    fn pattern_matches(pattern: &str, text: &str) -> bool {
        let mut context = Context::new();
        context.add("aws:username", "a*b");
        Pattern::parse(pattern, FULL_SYNTAX).unwrap().matches(text, &context)
    }

    #[test]
    fn patterns_must_match_the_whole_string() {
        for (pattern, text, expected) in [
            ("", "", true),
            ("", "a", false),
            ("*", "", true),
            ("**", "ab", true),
            ("a*", "abc", true),
            ("a*c", "abcbc", true),
            ("a*c", "abcb", false),
            ("*b?d*", "abbcd", true),
            ("?", "ä", true),
            ("?", "", false),
            ("a*a", "a", false),
            ("*ab", "aab", true),
            ("*?*", "", false),
            ("*a?*b", "xaab", true),
            ("${aws:username}", "a*b", true),
            ("${aws:username}", "axb", false),
            ("${*}${?}${$}", "*?$", true),
            ("${aws:nobody, 'x}y'}*", "x}y!", true),
            ("${aws:nobody}", "", false),
        ] {
            assert_eq!(pattern_matches(pattern, text), expected, "{pattern} on {text}");
        }
        for bad in ["${", "${aws:username", "${username}", "${aws:a, b}", "${}", "${aws:${x}}"] {
            assert!(Pattern::parse(bad, FULL_SYNTAX).is_err(), "{bad}");
        }
    }

    #[test]
    fn colons_in_variables_do_not_split_arn_sections() {
        let pattern =
            Pattern::parse("arn:aws:iam::*:user/${aws:username}:x:y", FULL_SYNTAX).unwrap();
        let sections = pattern.split_sections(6);
        assert_eq!(sections.len(), 6);
        assert!(
            sections[0].equals_literal("arn") && sections[3].is_empty() && sections[4].is_any()
        );
        let mut context = Context::new();
        context.add("aws:username", "b:c");
        assert!(sections[5].matches("user/b:c:x:y", &context));
    }
}
