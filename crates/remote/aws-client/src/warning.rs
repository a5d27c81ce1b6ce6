//! Warnings about settings that a client does not use.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use parking_lot::Mutex;

static SHOW: OnceLock<fn(&str)> = OnceLock::new();
static SHOWN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Sets how this process shows warnings. Only the first call counts.
pub fn show_warnings_with(show: fn(&str)) {
    SHOW.get_or_init(|| show);
}

/// Shows each text only once, because a gateway reads its settings again and again.
pub(crate) fn warn(text: &str) {
    let is_new = SHOWN.lock().insert(text.to_owned());
    if is_new && let Some(show) = SHOW.get() {
        show(text);
    }
}
