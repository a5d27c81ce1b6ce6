//! Chooses a few values of a condition key that stand for all others.

use std::collections::HashSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::atom::{ONE, number_text, time_text};
use super::globs::{Glob, distinct_texts};
use super::space::{Budget, Failure, Values};
use crate::condition::{Condition, PolicyValues};
use crate::pattern::Pattern;
use crate::value::{Decimal, parse_timestamp};

/// Stands for a text that no policy mentions.
pub(super) const OTHER_TEXT: &str = "other";
const OTHER_ADDRESSES: [&str; 2] = ["203.0.113.77", "2001:db8::77"];

pub(super) struct Candidates {
    pub values: Vec<String>,
    /// Whether each possible value compares with all values of the tests like one of these.
    pub are_exhaustive: bool,
}

impl Candidates {
    pub fn of(values: &Values, tests: &[&Condition], budget: &Budget) -> Result<Self, Failure> {
        let mut all = Comparisons::default();
        tests.iter().filter_map(|test| test.values()).for_each(|values| all.add(values));
        let counts = [all.globs.len(), all.numbers.len(), all.times.len(), all.addresses.len()];
        budget.spend(4 * counts.iter().sum::<usize>())?;
        let kinds = counts.map(|count| count > 0);
        let [has_texts, has_numbers, has_times, has_addresses] = kinds;
        let (mut values, are_exhaustive) = match values {
            Values::OneOf(values) => (values.clone(), true),
            Values::NumbersFrom(first) => (all.whole_numbers(*first, number_text), !has_texts),
            Values::TimesFrom(first) => (all.whole_numbers(*first, time_text), !has_texts),
            Values::Address => {
                let written = all.literals.iter().filter(|text| text.parse::<IpAddr>().is_ok());
                (all.address_texts().chain(written.cloned()).collect(), !has_texts)
            }
            Values::Text => {
                let mut texts = all.texts(budget)?;
                texts.extend(all.fractions().filter(|_| has_numbers || has_times));
                texts.extend(all.address_texts().filter(|_| has_addresses));
                (texts, kinds.iter().filter(|has| **has).count() < 2)
            }
        };
        let mut seen = HashSet::new();
        values.retain(|value| seen.insert(value.clone()));
        Ok(Self { values, are_exhaustive })
    }
}

/// All that a key is compared with.
#[derive(Default)]
struct Comparisons {
    globs: Vec<Glob>,
    literals: Vec<String>,
    numbers: Vec<Decimal>,
    times: Vec<Decimal>,
    /// The addresses at and beside the ends of each range.
    addresses: Vec<IpAddr>,
}

impl Comparisons {
    fn add(&mut self, values: &PolicyValues) {
        match values {
            PolicyValues::Text(all) => all.iter().for_each(|one| self.add_text(one, false)),
            PolicyValues::TextIgnoringCase(all) => {
                all.iter().for_each(|it| self.add_text(it, true))
            }
            PolicyValues::Bool(_) => {
                ["true", "false"].iter().for_each(|it| self.add_text(&Pattern::of_text(it), true));
            }
            PolicyValues::Binary(all) => {
                all.iter().for_each(|one| self.add_text(&Pattern::of_text(one), false));
            }
            PolicyValues::Arn(all) => {
                for arn in all {
                    let sections: Option<Vec<_>> = arn.0.iter().map(Pattern::as_literal).collect();
                    self.literals.extend(sections.map(|sections| sections.join(":")));
                    self.globs.push(Glob::of_arn(&arn.0));
                }
            }
            PolicyValues::Number(_, all) => self.numbers.extend(all),
            PolicyValues::Date(_, all) => self.times.extend(all),
            PolicyValues::Ip(all) => {
                for (first, last) in all.iter().map(|network| network.bounds()) {
                    let near = [(first, 1), (first, 0), (last, 0), (last, 1), (first, -1)];
                    self.addresses.extend(near.map(|(address, steps)| moved(address, steps)));
                }
            }
        }
    }

    fn add_text(&mut self, pattern: &Pattern, ignores_case: bool) {
        self.literals.extend(pattern.as_literal());
        self.globs.push(Glob::of_text(pattern, ignores_case));
    }

    fn texts(&self, budget: &Budget) -> Result<Vec<String>, Failure> {
        let mut other = OTHER_TEXT.to_owned();
        while self.literals.contains(&other) {
            other.push('s');
        }
        let mut texts = [&[other][..], &self.literals].concat();
        if !self.globs.iter().all(Glob::is_literal) {
            texts.extend(distinct_texts(&self.globs, budget)?);
        }
        Ok(texts)
    }

    fn whole_numbers(&self, first: u64, write: fn(Decimal) -> String) -> Vec<String> {
        let first = Decimal::from(first) * ONE;
        let written = self.literals.iter().filter_map(|text| parse_timestamp(text));
        let bounds = self.numbers.iter().chain(&self.times).copied().chain(written);
        let near = bounds.flat_map(|bound| [0, ONE, -ONE].map(|step| bound / ONE * ONE + step));
        [first].into_iter().chain(near.filter(|number| *number >= first)).map(write).collect()
    }

    fn fractions(&self) -> impl Iterator<Item = String> {
        [0, ONE, -ONE, 1, -1].into_iter().flat_map(|step| {
            let numbers = self.numbers.iter().map(move |bound| number_text(bound + step));
            numbers.chain(self.times.iter().map(move |bound| time_text(bound + step)))
        })
    }

    fn address_texts(&self) -> impl Iterator<Item = String> {
        let near = self.addresses.iter().map(IpAddr::to_string);
        OTHER_ADDRESSES.map(str::to_owned).into_iter().chain(near)
    }
}

fn moved(address: IpAddr, steps: i32) -> IpAddr {
    match address {
        IpAddr::V4(it) => Ipv4Addr::from_bits(it.to_bits().wrapping_add_signed(steps)).into(),
        IpAddr::V6(it) => {
            Ipv6Addr::from_bits(it.to_bits().wrapping_add_signed(steps.into())).into()
        }
    }
}
