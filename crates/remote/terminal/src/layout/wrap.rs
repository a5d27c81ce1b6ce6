//! Breaks one value into lines.

use console::measure_text_width as width_of;

/// Returns at least one line. Lines end at the last space within `width`. A longer word has a line of
/// its own, and is broken only at `max_width`.
pub(super) fn wrap(text: &str, width: usize, max_width: usize) -> Vec<String> {
    if width_of(text) <= width {
        return vec![text.to_owned()];
    }
    let mut lines = Vec::new();
    let mut line = String::new();
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        if !line.is_empty() && width_of(&line) + 1 + width_of(word) > width {
            lines.push(std::mem::take(&mut line));
        }
        line.extend((!line.is_empty()).then_some(' '));
        for character in word.chars() {
            line.push(character);
            if width_of(&line) > max_width && line.len() > character.len_utf8() {
                line.pop();
                lines.push(std::mem::replace(&mut line, character.to_string()));
            }
        }
    }
    lines.push(line);
    lines
}
