//! Arranges a table in lines: with aligned columns for a pipe, and within the width of a terminal.
//!
//! No value is ever cut. A table that is too wide takes these steps until it fits, and notes below it
//! say what the reader no longer sees in the rows:
//!
//! 1. Columns without any value are left out.
//! 2. An account that all principals share is named only once.
//! 3. The columns that the command calls optional are left out.
//! 4. A date that all records share is named only once.
//! 5. Long values continue on further lines.
//! 6. Each row becomes a block with a line for each column, as in psql's expanded display.

#[cfg(test)]
mod tests;
mod wrap;

use console::measure_text_width as width_of;
use keystead_types::{AccountId, UnixMillis};

use crate::screen::{Tone, paint};
use wrap::wrap;

const GAP: &str = "  ";
/// Text of several words is hard to read in a narrower column.
const MIN_TEXT_WIDTH: usize = 20;
/// In a narrower column, hardly any word would fit.
const MIN_WORD_WIDTH: usize = 12;
const PRINCIPAL_COLUMNS: [&str; 3] = ["Assumed by", "Owner", "Principal"];

/// A column whose cells are escaped already.
#[derive(Clone)]
pub(crate) struct Column {
    pub name: String,
    pub cells: Vec<String>,
}

impl Column {
    fn texts(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.name).chain(&self.cells).map(String::as_str)
    }

    fn full_width(&self) -> usize {
        self.texts().map(width_of).max().unwrap_or_default()
    }

    /// Returns the least width at which no word is broken.
    fn width_for_words(&self) -> usize {
        let longest = self.texts().flat_map(|text| text.split(' ')).map(width_of).max();
        longest.unwrap_or_default().max(MIN_TEXT_WIDTH).min(self.full_width())
    }

    /// Removes a start that all values share, and returns it. `start_of` finds it in one value.
    fn remove_shared_start(&mut self, start_of: fn(&str) -> Option<&str>) -> Option<String> {
        let mut values = self.cells.iter().filter(|cell| !cell.is_empty());
        let shared = start_of(values.next()?)?.to_owned();
        if !values.all(|value| start_of(value) == Some(&shared)) {
            return None;
        }
        for cell in self.cells.iter_mut().filter(|cell| !cell.is_empty()) {
            cell.drain(..shared.len());
        }
        Some(shared)
    }
}

/// Returns the lines for a pipe. Scripts read them, so their form must stay.
pub(crate) fn aligned(columns: &[Column]) -> Vec<String> {
    let length = |text: &str| text.chars().count();
    let widths = columns.iter().map(|column| column.texts().map(length).max().unwrap_or_default());
    let widths = Vec::from_iter(widths);
    let line = |row: Option<usize>| {
        let cells = columns.iter().zip(&widths).map(|(column, width)| {
            let text = row.map_or(&column.name, |row| &column.cells[row]);
            format!("{text:width$}")
        });
        Vec::from_iter(cells).join(GAP).trim_end().to_owned()
    };
    header_and_rows(columns).map(line).collect()
}

/// Returns lines of at most `screen_width` characters. The `optional` columns go in their order.
pub(crate) fn fitted(columns: Vec<Column>, optional: &[&str], screen_width: usize) -> Vec<String> {
    let mut table = Narrowing { columns, notes: Vec::new(), screen_width };
    if !table.fits(Column::full_width) {
        table.remove_blank_columns();
    }
    let complete = table.columns.clone();
    if !table.fits(Column::full_width) {
        table.shorten_principals();
    }
    if !table.fits(Column::width_for_words) {
        table.leave_out(optional);
    }
    if !table.fits(Column::width_for_words) {
        table.shorten_times();
    }
    let Some(widths) = table.widths() else { return blocks(&complete, screen_width) };
    let rows = header_and_rows(&table.columns);
    let mut lines = Vec::from_iter(rows.flat_map(|row| table.lines_of_row(&widths, row)));
    lines.extend(table.notes.iter().flat_map(|note| wrap(note, screen_width, screen_width)));
    lines
}

struct Narrowing {
    columns: Vec<Column>,
    notes: Vec<String>,
    screen_width: usize,
}

impl Narrowing {
    fn fits(&self, width_of_column: fn(&Column) -> usize) -> bool {
        total_width(self.columns.iter().map(width_of_column)) <= self.screen_width
    }

    fn remove_blank_columns(&mut self) {
        let has_value = |column: &Column| column.cells.iter().any(|cell| !cell.is_empty());
        if self.columns.iter().any(has_value) {
            self.columns.retain(has_value);
        }
    }

    fn shorten_principals(&mut self) {
        let is_principal = |column: &&mut Column| PRINCIPAL_COLUMNS.contains(&column.name.as_str());
        for column in self.columns.iter_mut().filter(is_principal) {
            if let Some(account) = remove_shared_account(&mut column.cells) {
                self.notes.push(format!("{}: in account {account}.", column.name));
            }
        }
    }

    fn shorten_times(&mut self) {
        // In other columns, such as that of an expiry, the date matters more than the time.
        for column in self.columns.iter_mut().filter(|column| column.name == "Time") {
            if let Some(start) = column.remove_shared_start(date_of) {
                self.notes.push(format!("{}: on {}.", column.name, start.trim_end_matches('T')));
            }
        }
    }

    fn leave_out(&mut self, optional: &[&str]) {
        let mut left_out = Vec::new();
        for name in optional {
            let position = self.columns.iter().position(|column| column.name == *name);
            if let Some(position) = position.filter(|_| !self.fits(Column::width_for_words)) {
                left_out.push(self.columns.remove(position).name);
            }
        }
        if !left_out.is_empty() {
            self.notes.push(format!("Use --json or a wider terminal for {}.", left_out.join(", ")));
        }
    }

    /// Narrows the columns until the table fits: first all that have several words, and then the
    /// last one, whose long words can move to a line of their own without covering other cells.
    fn widths(&self) -> Option<Vec<usize>> {
        let full = |column: &Column| column.full_width().min(self.screen_width);
        let mut widths = Vec::from_iter(self.columns.iter().map(full));
        let excess = |widths: &[usize]| {
            total_width(widths.iter().copied()).saturating_sub(self.screen_width)
        };
        let for_words = Vec::from_iter(self.columns.iter().map(Column::width_for_words));
        while excess(&widths) > 0 {
            let flexible = (0..widths.len()).filter(|&column| widths[column] > for_words[column]);
            let Some(widest) = flexible.max_by_key(|&column| widths[column]) else { break };
            widths[widest] -= 1;
        }
        let last = self.columns.last()?;
        let least = width_of(&last.name).max(MIN_WORD_WIDTH);
        let remaining_excess = excess(&widths);
        let last_width = widths.last_mut()?;
        *last_width -= remaining_excess.min(last_width.saturating_sub(least));
        (excess(&widths) == 0).then_some(widths)
    }

    /// A word that is wider than its column stays whole, so that people can copy it. It then begins
    /// further to the left, if necessary on the next line.
    fn lines_of_row(&self, widths: &[usize], row: Option<usize>) -> Vec<String> {
        let mut levels = Vec::<Vec<(usize, String)>>::new();
        let mut column_start = 0_usize;
        for (column, &width) in self.columns.iter().zip(widths) {
            let text = row.map_or(&column.name, |row| &column.cells[row]);
            let tone = row.and_then(|_| Tone::of(&column.name, text));
            let parts = wrap(text, width, self.screen_width);
            levels.resize(levels.len().max(parts.len()), Vec::new());
            for (level, part) in levels.iter_mut().zip(parts).filter(|(_, part)| !part.is_empty()) {
                let start = column_start.min(self.screen_width.saturating_sub(width_of(&part)));
                level.push((start, paint(&part, tone)));
            }
            column_start += width + GAP.len();
        }
        let mut lines = Vec::new();
        for level in levels {
            let mut line = String::new();
            for (start, part) in level {
                if !line.is_empty() && width_of(&line) + GAP.len() > start {
                    lines.push(std::mem::take(&mut line));
                }
                line += &" ".repeat(start - width_of(&line));
                line += &part;
            }
            lines.push(line);
        }
        lines
    }
}

/// Writes `user/maria` for the ARNs of principals, if they are all of one account. Returns its id.
fn remove_shared_account(cells: &mut [String]) -> Option<AccountId> {
    let names = || cells.iter().flat_map(|cell| cell.split(", "));
    let mut accounts = names().filter_map(split_principal).map(|(account, _)| account);
    let shared = accounts.next()?;
    if accounts.any(|account| account != shared) {
        return None;
    }
    for cell in cells {
        let short = |name| split_principal(name).map_or(name, |(_, rest)| rest);
        *cell = Vec::from_iter(cell.split(", ").map(short)).join(", ");
    }
    Some(shared)
}

/// Splits the ARN of a principal into its account and the rest.
fn split_principal(text: &str) -> Option<(AccountId, &str)> {
    let rest = text.strip_prefix("arn:aws:iam::").or_else(|| text.strip_prefix("arn:aws:sts::"))?;
    let (account, rest) = rest.split_once(':')?;
    Some((account.parse().ok()?, rest))
}

/// Returns the date of a time in RFC 3339, with the `T` after it.
fn date_of(text: &str) -> Option<&str> {
    text.parse::<UnixMillis>().ok()?;
    text.get(..=text.find('T')?)
}

fn total_width(widths: impl Iterator<Item = usize>) -> usize {
    widths.map(|width| width + GAP.len()).sum::<usize>().saturating_sub(GAP.len())
}

/// Returns `None` for the header, and then the position of each row.
fn header_and_rows(columns: &[Column]) -> impl Iterator<Item = Option<usize>> + use<> {
    let row_count = columns.first().map_or(0, |column| column.cells.len());
    std::iter::once(None).chain((0..row_count).map(Some))
}

fn blocks(columns: &[Column], screen_width: usize) -> Vec<String> {
    let name_width = columns.iter().map(|column| width_of(&column.name)).max().unwrap_or_default();
    let value_width = screen_width.saturating_sub(name_width + GAP.len()).max(MIN_WORD_WIDTH);
    let mut lines = Vec::new();
    for row in header_and_rows(columns).flatten() {
        lines.extend((row > 0).then(String::new));
        for column in columns.iter().filter(|column| !column.cells[row].is_empty()) {
            let tone = Tone::of(&column.name, &column.cells[row]);
            let mut name = column.name.as_str();
            for part in wrap(&column.cells[row], value_width, value_width) {
                lines.push(format!("{name:name_width$}{GAP}{}", paint(&part, tone)));
                name = "";
            }
        }
    }
    lines
}
