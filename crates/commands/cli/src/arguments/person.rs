//! The option that chooses a person, and the column that shows one.

use serde_json::Value;

pub const PERSON_HELP: &str =
    "Verified name of a person who signs in; or the issuer and the subject, as 'URL SUBJECT'";
pub const PERSON_COLUMN: &str = "Person";

/// Adds the column for the person, but only to a table that names one. Other tables stay as scripts
/// know them.
pub fn columns_with_person<'c>(columns: &[&'c str], rows: &[Value]) -> Vec<&'c str> {
    let has_person = rows.iter().any(|row| !row[PERSON_COLUMN].is_null());
    columns.iter().copied().chain(has_person.then_some(PERSON_COLUMN)).collect()
}
