//! Finds one text for each combination of patterns that a text can match.
//!
//! It runs all patterns side by side as one automaton, and visits that automaton's states breadth first.

use std::collections::{BTreeSet, HashSet, VecDeque};

use super::space::{Budget, Failure};
use crate::pattern::{Atom as Part, Pattern};

/// The capital letters that are not the upper case of their own lower case.
const RARE_CAPITALS: [char; 5] = ['\u{3f4}', '\u{1e9e}', '\u{2126}', '\u{212a}', '\u{212b}'];
/// The steps that one position of the automaton counts for.
const STEPS_PER_POSITION: usize = 2;

#[derive(Clone, Copy, PartialEq)]
enum Token {
    Exactly(char),
    InAnyCase(char),
    Wildcard { repeats: bool, takes_colon: bool },
}

pub(super) struct Glob(Vec<Token>);

impl Glob {
    pub fn of_text(pattern: &Pattern, ignores_case: bool) -> Self {
        Self(tokens(pattern, if ignores_case { Token::InAnyCase } else { Token::Exactly }, true))
    }

    /// Takes the six sections of an ARN, or `*` for all of them. Only the last can have colons.
    pub fn of_arn(sections: &[Pattern]) -> Self {
        let sections = sections.iter().cycle().take(6).enumerate();
        let sections = sections.map(|(index, section)| tokens(section, Token::Exactly, index == 5));
        Self(Vec::from_iter(sections).join(&Token::Exactly(':')))
    }

    pub fn is_literal(&self) -> bool {
        self.0.iter().all(|token| matches!(token, Token::Exactly(_)))
    }
}

fn tokens(pattern: &Pattern, letter: fn(char) -> Token, takes_colon: bool) -> Vec<Token> {
    let of_part = |part: &Part| match part {
        Part::Text(text) => text.chars().map(letter).collect(),
        _ => vec![Token::Wildcard { repeats: *part != Part::AnyChar, takes_colon }],
    };
    pattern.0.iter().flat_map(of_part).collect()
}

impl Token {
    fn takes(self, next: char) -> bool {
        match self {
            Self::Exactly(letter) => letter == next,
            Self::InAnyCase(letter) => letter.to_lowercase().eq(next.to_lowercase()),
            Self::Wildcard { takes_colon, .. } => takes_colon || next != ':',
        }
    }

    fn repeats(self) -> bool {
        matches!(self, Self::Wildcard { repeats: true, .. })
    }

    /// Adds the characters that this token treats unlike all others.
    fn add_special(self, letters: &mut BTreeSet<char>) {
        match self {
            Self::Exactly(letter) => letters.extend([letter]),
            Self::InAnyCase(letter) => {
                let cases = letter.to_lowercase().chain(letter.to_uppercase()).chain([letter]);
                letters.extend(cases.chain(RARE_CAPITALS).filter(|other| self.takes(*other)));
            }
            Self::Wildcard { takes_colon, .. } => letters.extend((!takes_colon).then_some(':')),
        }
    }
}

/// Each entry is the index of a pattern, and a position that a text can have reached in it.
type State = BTreeSet<(usize, usize)>;

pub(super) fn distinct_texts(globs: &[Glob], budget: &Budget) -> Result<Vec<String>, Failure> {
    let token = |(glob, at): (usize, usize)| globs[glob].0.get(at).copied();
    let start = with_skipped_stars(globs, (0..globs.len()).map(|glob| (glob, 0)));
    let mut queue = VecDeque::from([(start, String::new())]);
    let (mut states, mut combinations, mut texts) = (HashSet::new(), HashSet::new(), Vec::new());
    while let Some((state, text)) = queue.pop_front() {
        let mut special = BTreeSet::new();
        state.iter().filter_map(|it| token(*it)).for_each(|token| token.add_special(&mut special));
        budget.spend((special.len() + 1) * (state.len() * STEPS_PER_POSITION + text.len() / 64))?;
        // A digit is valid in names and in account ids.
        let other = ('0'..='9').chain('a'..).find(|letter| !special.contains(letter));
        for letter in other.into_iter().chain(special) {
            let moves = state.iter().filter_map(|&(glob, at)| {
                let token = token((glob, at)).filter(|token| token.takes(letter))?;
                Some((glob, at + usize::from(!token.repeats())))
            });
            let next = with_skipped_stars(globs, moves);
            if states.insert(next.clone()) {
                queue.push_back((next, format!("{text}{letter}")));
            }
        }
        let matched = Vec::from_iter(state.into_iter().filter(|place| token(*place).is_none()));
        if !text.is_empty() && combinations.insert(matched) {
            texts.push(text);
        }
    }
    // The empty text comes last, as it makes a poor example.
    texts.push(String::new());
    Ok(texts)
}

fn with_skipped_stars(globs: &[Glob], places: impl Iterator<Item = (usize, usize)>) -> State {
    let mut state = State::new();
    for (glob, mut at) in places {
        while state.insert((glob, at)) && globs[glob].0.get(at).is_some_and(|it| it.repeats()) {
            at += 1;
        }
    }
    state
}
