//! The inventory of keys, as `keystead audit inventory` prints it and the console exports it.

use std::collections::BTreeSet;

use anyhow::Result;
use keystead_audit_api::client::csv;
use keystead_audit_store::escape_invisible;
use keystead_review_api::{InventoryKey, ListInventory, Outsider};
use keystead_types::UnixMillis;
use serde_json::{Map, Value, json};

use crate::backend::Backend;
use crate::pager::Pager;

/// Stands in a table or a CSV file for what the caller may not read.
pub const DENIED: &str = "(access denied)";
/// The columns of a CSV file, which are members of a [`Row`].
const COLUMNS: [&str; 16] = [
    "Arn",
    "Aliases",
    "Description",
    "Tags",
    "State",
    "KeySpec",
    "KeyUsage",
    "Origin",
    "Created",
    "MaterialCreated",
    "MaterialAgeDays",
    "Rotation",
    "MaterialExpires",
    "DeletionDate",
    "LastUsed",
    "SharedWith",
];
/// Scripts may count the columns above, so a CSV file has these only on request.
const FURTHER_COLUMNS: [&str; 4] = ["OldestInUse", "InUseAgeDays", "StoredKeys", "OtherRegions"];
const OF_EARLIER_RELEASE: &str =
    "the node has an earlier release, which leaves out stored keys and older versions in use";

/// A key must meet all filters that are set. A key is kept if the caller may not see what would decide.
#[derive(Default)]
pub struct Filter {
    /// Key material or a stored key that is in use was created before this time.
    pub material_before: Option<UnixMillis>,
    /// The key existed at this time, and was not used since.
    pub unused_since: Option<UnixMillis>,
    pub only_shared: bool,
}

/// What the whole inventory lacks.
#[derive(Default)]
pub struct Shortfalls {
    /// How many of the listed keys have a part that the caller may not read.
    pub denied_keys: usize,
    pub gaps: BTreeSet<String>,
}

/// One key, as JSON has it. `AccessDenied` names the members that are left out for that reason.
pub struct Row(Map<String, Value>);

/// Calls `visit` with the rows of each page, how many keys were read so far, and how many there are.
pub async fn read(
    backend: &Backend,
    (filter, now): (&Filter, UnixMillis),
    shortfalls: &mut Shortfalls,
    mut visit: impl FnMut(Vec<Row>, (usize, usize)) -> Result<()>,
) -> Result<()> {
    let (mut pager, mut count) = (Pager::new("ListInventory"), 0);
    while let Some(marker) = pager.next_page() {
        let page = backend.review(&ListInventory { marker }).await?;
        pager.continue_at(page.next_marker)?;
        count += page.keys.len();
        shortfalls.gaps.extend(page.keys.iter().flat_map(gaps_of));
        let kept = page.keys.into_iter().filter(|key| filter.keeps(key));
        let rows = Vec::from_iter(kept.map(|key| Row::new(key, now)));
        shortfalls.denied_keys += rows.iter().filter(|row| row.has_denials()).count();
        shortfalls.gaps.extend(page.gaps);
        visit(rows, (count, page.total))?;
    }
    Ok(())
}

/// These also hold for a key that a filter drops, because they could have changed that.
fn gaps_of(key: &InventoryKey) -> Vec<String> {
    let regions = key.summary.other_regions().into_iter().map(|region| {
        format!(
            "the related keys in {region} are not covered; they have their own policies and uses"
        )
    });
    let is_earlier = key.stored_keys.is_none() && !key.hides_stored_keys;
    regions.chain(is_earlier.then(|| OF_EARLIER_RELEASE.to_owned())).collect()
}

/// Returns the creation of the oldest key material or stored key in use that the caller may see.
fn oldest_in_use(key: &InventoryKey) -> Option<u64> {
    let own = key.material.iter().flat_map(|material| [material.created, material.oldest_in_use]);
    own.chain(key.stored_keys.iter().map(|stored| stored.oldest)).flatten().min()
}

impl Filter {
    fn keeps(&self, key: &InventoryKey) -> bool {
        let is_old = |limit: UnixMillis| {
            let may_hide_old_keys = key.hides_stored_keys
                && key.summary.metadata.as_ref().is_none_or(|about| about.created < limit.0);
            key.material.is_none()
                || may_hide_old_keys
                || oldest_in_use(key).is_some_and(|time| time < limit.0)
        };
        let is_unused = |since: UnixMillis| {
            let created = key.summary.metadata.as_ref().map(|about| about.created);
            let last_use = key.summary.last_use.as_ref().and_then(|last| last.time);
            created.max(last_use).is_none_or(|time| time < since.0)
        };
        let is_shared = key.lacks_roles || key.outsiders.as_ref().is_none_or(|all| !all.is_empty());
        self.material_before.is_none_or(is_old)
            && self.unused_since.is_none_or(is_unused)
            && (is_shared || !self.only_shared)
    }
}

impl Row {
    fn new(key: InventoryKey, now: UnixMillis) -> Self {
        let count = key.stored_keys.as_ref().map(|stored| stored.count);
        let stored_keys = (!key.hides_stored_keys).then(|| Value::from(count));
        let oldest =
            (key.material.is_some() && !key.hides_stored_keys).then(|| oldest_in_use(&key));
        let other_regions = Value::from(key.summary.other_regions());
        let InventoryKey {
            summary, tags, material, may_be_used_later, outsiders, lacks_roles, ..
        } = key;
        let (about, last_use) = (summary.metadata.as_ref(), summary.last_use.as_ref());
        let age = |created: u64| now.0.saturating_sub(created) / UnixMillis::DAY_MS;
        let as_object = |tags: Vec<(String, String)>| Value::from_iter(tags);
        let members = [
            ("KeyId", Some(summary.id.into())),
            ("Arn", Some(summary.arn.into())),
            ("Aliases", summary.aliases.map(Value::from)),
            ("Description", about.map(|about| about.description.as_str().into())),
            ("Tags", tags.map(as_object)),
            ("State", about.map(|about| about.state.as_str().into())),
            ("KeySpec", about.map(|about| about.spec.as_str().into())),
            ("KeyUsage", about.map(|about| about.usage.as_str().into())),
            ("Origin", about.map(|about| about.origin.as_str().into())),
            ("Created", about.map(|about| time(Some(about.created)))),
            ("MaterialCreated", material.as_ref().map(|material| time(material.created))),
            ("MaterialAgeDays", material.map(|material| material.created.map(age).into())),
            (
                "Rotation",
                summary.rotation.map(|schedule| {
                    json!({ "PeriodInDays": schedule.period_days, "Next": time(schedule.next) })
                }),
            ),
            ("MaterialExpires", about.map(|about| time(about.material_expiry))),
            ("DeletionDate", about.map(|about| time(about.deletion_date))),
            ("LastUsed", last_use.map(|last| time(last.time))),
            ("MayBeUsedLater", Some(may_be_used_later.into())),
            ("SharedWith", outsiders.map(|all| all.into_iter().map(outsider_to_json).collect())),
            ("MayBeSharedWithOthers", Some(lacks_roles.into())),
            ("OldestInUse", oldest.map(time)),
            ("InUseAgeDays", oldest.map(|created| created.map(age).into())),
            ("StoredKeys", stored_keys),
            ("OtherRegions", about.map(|_| other_regions)),
        ];
        let (mut row, mut denied) = (Map::new(), Vec::new());
        for (name, value) in members {
            match value {
                Some(value) => drop(row.insert(name.to_owned(), value)),
                None => denied.push(name),
            }
        }
        row.insert("AccessDenied".to_owned(), denied.into());
        Self(row)
    }

    fn has_denials(&self) -> bool {
        self.0["AccessDenied"].as_array().is_some_and(|names| !names.is_empty())
    }

    /// Whether the key has stored keys, related keys, or an older version in use.
    pub fn needs_further_columns(&self) -> bool {
        let member = |name: &str| self.0.get(name);
        member("StoredKeys").and_then(Value::as_u64).is_some_and(|count| count > 0)
            || member("OtherRegions").and_then(Value::as_array).is_some_and(|all| !all.is_empty())
            || member("OldestInUse").is_some_and(|time| Some(time) != member("MaterialCreated"))
    }

    /// Returns a member as people read it.
    pub fn text(&self, name: &str) -> String {
        let Some(value) = self.0.get(name) else { return DENIED.to_owned() };
        let is_set = |flag: &str| self.0[flag] == true;
        let list = |items: Vec<String>| items.join(", ");
        match (name, value) {
            ("LastUsed", Value::Null) if is_set("MayBeUsedLater") => "(not known)".to_owned(),
            ("LastUsed", Value::Null) => "(none known)".to_owned(),
            ("LastUsed", _) if is_set("MayBeUsedLater") => format!("{} or later", plain(value)),
            ("Rotation", _) => match value["PeriodInDays"].as_u64() {
                Some(days) => format!("every {days} days"),
                None => "off".to_owned(),
            },
            ("SharedWith", Value::Array(all)) => {
                let others = is_set("MayBeSharedWithOthers").then(|| "(maybe others)".to_owned());
                list(all.iter().map(describe_outsider).chain(others).collect())
            }
            (_, Value::Array(items)) => list(items.iter().map(plain).collect()),
            (_, Value::Object(tags)) => {
                list(tags.iter().map(|(key, value)| format!("{key}={}", plain(value))).collect())
            }
            _ => plain(value),
        }
    }

    fn to_csv(&self, columns: &[&str]) -> String {
        let cells = columns.iter().copied().map(|name| match name {
            "Description" | "Tags" if self.0.contains_key(name) => csv::text_cell(&self.text(name)),
            // A number needs no quotes, and can then be sorted and compared.
            _ if self.0.get(name).is_some_and(Value::is_number) => self.text(name),
            _ => csv::cell(&self.text(name)),
        });
        Vec::from_iter(cells).join(",") + "\r\n"
    }
}

fn time(millis: Option<u64>) -> Value {
    millis.map(|millis| UnixMillis(millis / 1000 * 1000).to_string()).into()
}

fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn outsider_to_json(Outsider { principal, role, has_conditions }: Outsider) -> Value {
    json!({ "Principal": principal, "ThroughRole": role, "HasConditions": has_conditions })
}

fn describe_outsider(outsider: &Value) -> String {
    let who = match plain(&outsider["Principal"]) {
        everybody if everybody == "*" => "every account".to_owned(),
        name => name,
    };
    let role = outsider["ThroughRole"].as_str().map(|role| format!(" through {role}"));
    let conditions = if outsider["HasConditions"] == true { " under conditions" } else { "" };
    format!("{who}{}{conditions}", role.unwrap_or_default())
}

/// Writes an inventory piece by piece, which takes less memory than its rows.
#[derive(Clone, Copy)]
pub enum FileFormat {
    Csv,
    CsvWithAllColumns,
    Json,
}

impl FileFormat {
    fn columns(self) -> Vec<&'static str> {
        let further = FURTHER_COLUMNS.into_iter().filter(|_| !matches!(self, Self::Csv));
        COLUMNS.into_iter().chain(further).collect()
    }

    pub fn start(self) -> String {
        match self {
            Self::Csv | Self::CsvWithAllColumns => self.columns().join(",") + "\r\n",
            Self::Json => "{\"Keys\":[".to_owned(),
        }
    }

    pub fn row(self, row: &Row, is_first: bool) -> Result<String> {
        let separator = if is_first { "" } else { "," };
        Ok(match self {
            Self::Csv | Self::CsvWithAllColumns => row.to_csv(&self.columns()),
            Self::Json => {
                format!("{separator}\n{}", escape_invisible(&serde_json::to_string(&row.0)?))
            }
        })
    }

    /// A CSV file has only keys. Its cells say where a gap matters.
    pub fn end(self, shortfalls: &Shortfalls) -> String {
        match self {
            Self::Csv | Self::CsvWithAllColumns => String::new(),
            Self::Json => {
                format!(
                    "\n],\"Gaps\":{}}}\n",
                    escape_invisible(&json!(shortfalls.gaps).to_string())
                )
            }
        }
    }
}
