//! Prints the plan or the result of a revocation.

use anyhow::Result;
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

    /// A later use of a credential is no change of the plan.
    pub fn differs_from(&self, other: &Self) -> bool {
        let [own, other] = [self, other].map(|report| {
            let mut json = report.to_json(true);
            for list in ["Ended", "NotEnded", "Spared"] {
                let rows = json[list].as_array_mut().into_iter().flatten();
                rows.for_each(|row| row["LastUsed"] = Value::Null);
            }
            json
        });
        own != other
    }

    pub fn conclusion(&self, accepts_missing_id: bool) -> &'static str {
        let Revocation { is_target_found, ended, still_works, .. } = &self.0;
        let has_more_to_end = still_works.iter().any(|one| one.is_of_target);
        match is_target_found {
            _ if self.0.is_skipped || (accepts_missing_id && ended.is_empty()) => {
                "No further credential has ended."
            }
            Some(false) => "The revocation is stored, but its target was not found.",
            None if ended.is_empty() => {
                "The revocation is stored. Until all members are upgraded, the cluster cannot tell whether it ends anything."
            }
            _ if has_more_to_end || self.not_ended_count() > 0 => {
                "The revocation has taken effect only in part: see above what still works."
            }
            _ => "The revocation has taken effect.",
        }
    }

    pub fn warn(&self) {
        warn(self.0.leaves_no_administrator.then_some(
            "no administrator would be left: no other one has an active access key or certificate, or \
             has signed in. Create one first, and spare the new access key with --spare",
        ));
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
        if self.0.spared.iter().any(|spared| spared.is_secret_seen) {
            output::print_line(
                "Replace each spared credential whose secret was seen: a copy of it still works, \
                 and may have made the other spared ones.",
            )?;
        }
        let is_repeated = |note: &String| self.0.still_works.iter().any(|one| one.what == *note);
        self.0
            .notes
            .iter()
            .filter(|note| !is_repeated(note))
            .try_for_each(|note| output::print_escaped(note))?;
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
