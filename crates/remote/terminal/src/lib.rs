//! What all commands share: their output, their questions, the files that they read and write, and
//! their log.
#![forbid(unsafe_code)]

pub mod input_file;
mod layout;
pub mod logging;
pub mod output;
pub mod output_file;
pub mod process;
mod profile_arguments;
pub mod profile_conflict;
pub mod progress;
pub mod prompt;
pub mod screen;
pub mod signals;

pub use profile_arguments::ProfileArguments;
