//! Errors that say which file they are about.

use std::io;
use std::path::Path;

/// Returns a function that adds a path to an error.
pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
