//! Prints the plan or the result of a revocation.

use anyhow::Result;
use keystead_access_changes::revocation::{self, Conclusion};
use keystead_review_api::credentials::{Credential, Person, Revocation};
use keystead_terminal::output;
use keystead_terminal::prompt::warn;
use serde_json::{Value, json};

use super::list::date;

pub struct Report(Revocation);

impl Report {
    /// `region` is the Region that the command has named, if any. The printed commands name it too.
    pub fn new(mut revocation: Revocation, region: &str) -> Self {
        for entry in &mut revocation.still_works {
            let region = entry.region.as_deref().unwrap_or(region);
            if let Some(command) = entry.command.as_mut().filter(|_| !region.is_empty()) {
                *command += &format!(" --region {region}");
            }
        }
        Self(revocation)
    }

    /// Returns the target with its account, if the target is a person.
    pub fn person(&self) -> Option<(&str, &Person)> {
        self.0.account.as_deref().zip(self.0.person.as_ref())
    }

    pub fn not_ended_count(&self) -> usize {
        self.0.not_ended_count
    }

    pub fn differs_from(&self, other: &Self) -> bool {
        revocation::differ(&self.0, &other.0)
    }

    pub fn conclusion(&self, accepts_missing_id: bool) -> &'static str {
        Conclusion::of(&self.0, accepts_missing_id).sentence()
    }

    pub fn warn(&self) {
        let advice = ", and spare the new access key with --spare";
        warn(
            self.0
                .leaves_no_administrator
                .then(|| revocation::NO_ADMINISTRATOR.to_owned() + advice),
        );
    }

    pub fn to_json(&self, is_done: bool) -> Value {
        let still_works = self.0.still_works.iter().map(|entry| {
            json!({ "What": entry.what, "IsChecked": entry.is_checked, "Command": entry.command })
        });
        json!({
            "IsDone": is_done,
            "IsTargetFound": self.0.is_target_found,
            "Person": self.0.person,
            "Ended": Vec::from_iter(self.0.ended.iter().map(row)),
            "Spared": self.spared_rows(),
            "NotEnded": self.not_ended_rows(),
            "NotEndedCount": self.0.not_ended_count,
            "StillWorks": Vec::from_iter(still_works),
            "LeavesNoAdministrator": self.0.leaves_no_administrator,
            "Notes": self.0.notes,
        })
    }

    pub fn print(&self, title: &str) -> Result<()> {
        let ended = Vec::from_iter(self.0.ended.iter().map(row));
        let used = Vec::from_iter(ended.iter().filter(|row| !row["LastUsed"].is_null()).cloned());
        let tables = [
            (title, &["Id", "Kind", "Owner", "MadeBy"][..], ended),
            ("Of those, these were in use", &["Id", "Owner", "LastUsed"], used),
            (
                "Credentials that are spared",
                &["Id", "Kind", "Owner", "IsSecretSeen", "LastUsed"],
                self.spared_rows(),
            ),
            (
                "Credentials that you cannot end",
                &["Id", "Kind", "Owner", "Reason"],
                self.not_ended_rows(),
            ),
        ];
        for (title, columns, rows) in tables.iter().filter(|(.., rows)| !rows.is_empty()) {
            output::print_section(title, columns, rows)?;
        }
        revocation::remarks(&self.0).into_iter().try_for_each(output::print_escaped)?;
        self.print_remaining("What still works:", true)?;
        self.print_remaining("Not checked:", false)
    }

    fn print_remaining(&self, title: &str, is_checked: bool) -> Result<()> {
        let entries = self.0.still_works.iter().filter(|entry| entry.is_checked == is_checked);
        let mut previous = None;
        for entry in entries {
            if previous.is_none() {
                output::print_line(title)?;
            }
            if previous.replace(&entry.what) != Some(&entry.what) {
                output::print_escaped(&format!("- {}", entry.what))?;
            }
            if let Some(command) = &entry.command {
                output::print_escaped(&format!("    {command}"))?;
            }
        }
        Ok(())
    }

    fn spared_rows(&self) -> Vec<Value> {
        let rows = self.0.spared.iter().map(|spared| {
            let mut row = row(&spared.credential);
            row["IsSecretSeen"] = spared.is_secret_seen.into();
            row
        });
        rows.collect()
    }

    fn not_ended_rows(&self) -> Vec<Value> {
        let rows = self.0.not_ended.iter().map(|not_ended| {
            let mut row = row(&not_ended.credential);
            row["Reason"] = not_ended.reason.as_str().into();
            row
        });
        rows.collect()
    }
}

fn row(credential: &Credential) -> Value {
    json!({
        "Id": credential.id,
        "Kind": credential.kind,
        "Account": credential.account,
        "Owner": credential.owner,
        "MadeBy": credential.made_by,
        "LastUsed": date(credential.last_used),
    })
}
