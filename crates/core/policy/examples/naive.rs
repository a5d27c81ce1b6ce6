//! The reference evaluator as a program, for tests that compare it with a node. It reads one case
//! per line from standard input, in the format of `tests/policies` with a single decision, and
//! writes one result per line to standard output.

#[path = "../tests/it/support/mod.rs"]
mod support;

use std::io::{self, BufRead, Write};

use serde_json::Value;
use support::{json_cases, naive};

fn main() -> io::Result<()> {
    let mut answers = io::stdout().lock();
    for line in io::stdin().lock().lines() {
        let file: Value = serde_json::from_str(&line?)?;
        let case = json_cases::parse_case(&file, &file["decision"]);
        writeln!(answers, "{}", naive::evaluate(&case).name())?;
        answers.flush()?;
    }
    Ok(())
}
