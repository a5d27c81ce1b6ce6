//! The values of all settings during a replay: as they are, and as they would be without the intruder.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::documents;
use crate::event::{account_of, name_of, text};
use crate::setting::{Entity, IamPart, KeyPart, Kind, Name, Setting};

#[derive(Debug, Clone, Default)]
pub(crate) struct Entry {
    pub present: Option<Value>,
    /// The value without the intruder. Unless `is_known`, it only lacks the intruder's access.
    pub wanted: Option<Value>,
    pub is_known: bool,
    /// The intruder's changes that the present value comes from, as places in the history.
    pub changes: Vec<usize>,
    /// Whether somebody else has edited the intruder's value.
    pub was_edited: bool,
    /// Whether `wanted` may have parts from an author who was revoked, and so may be the intruder too.
    pub is_doubtful: bool,
    /// What such authors have added to a policy.
    pub doubtful_additions: BTreeSet<String>,
    /// The place of the last change, whoever made it.
    pub last_change: usize,
    /// The intruder's value that the last change has replaced.
    pub replaced: Option<Value>,
    /// The place and the value of the intruder's last change that had an effect. It stays after a
    /// repair, which a restore can lose.
    pub harm: Option<(usize, Option<Value>)>,
}

/// One of the two values of an entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Version {
    Present,
    Wanted,
}

impl Version {
    pub fn of(self, entry: &Entry) -> Option<&Value> {
        match self {
            Self::Present => entry.present.as_ref(),
            Self::Wanted => entry.wanted.as_ref(),
        }
    }
}

impl Entry {
    pub fn is_of_intruder(&self) -> bool {
        !self.changes.is_empty()
    }

    pub fn differs(&self) -> bool {
        self.is_of_intruder() && self.present != self.wanted
    }

    pub fn may_differ(&self) -> bool {
        self.differs() || (self.is_of_intruder() && !self.is_known)
    }

    /// Takes the intruder's value for the present one again, if somebody had replaced it.
    pub fn lose_repair(&mut self) {
        if let Some((place, value)) = self.harm.clone().filter(|_| !self.differs()) {
            self.changes = vec![place];
            self.present = value;
        }
    }
}

#[derive(Default)]
pub(crate) struct Ledger {
    pub entries: BTreeMap<Setting, Entry>,
    /// The keys and entities whose creation the history has, and so all their settings.
    created: BTreeSet<Setting>,
    /// The names that a renaming has given to an entity, or has taken from it.
    renamed: BTreeMap<(String, Kind, Name), Entity>,
    /// The place of the change that is being replayed, and whether it is the intruder's.
    place: usize,
    pub is_intruder: bool,
    is_author_revoked: bool,
    /// The ids that the revocations of each person and credential have spared, unless the intruder
    /// made them.
    pub spared: BTreeMap<Setting, BTreeSet<String>>,
    /// The people of whom the trail proves that they are not revoked.
    pub admitted_people: BTreeSet<Setting>,
    /// The ARNs of users and roles, by their unique ids.
    pub arns: BTreeMap<String, String>,
}

impl Ledger {
    pub fn begin_change(&mut self, place: usize, is_intruder: bool, is_author_revoked: bool) {
        self.is_author_revoked = is_author_revoked;
        self.place = place;
        self.is_intruder = is_intruder;
    }

    pub fn present(&self, setting: &Setting) -> Option<&Value> {
        self.entries.get(setting)?.present.as_ref()
    }

    pub fn wanted(&self, setting: &Setting) -> Option<&Value> {
        self.entries.get(setting)?.wanted.as_ref()
    }

    /// Returns the entry of a setting, if it has another value because of the intruder.
    pub fn changed(&self, setting: &Setting) -> Option<&Entry> {
        self.entries.get(setting).filter(|entry| entry.differs())
    }

    /// Whether this key or entity exists only because of the intruder.
    pub fn is_made_by_intruder(&self, existence: &Setting) -> bool {
        self.changed(existence).is_some_and(|entry| entry.wanted.is_none())
    }

    pub fn has_creation_of(&self, setting: &Setting) -> bool {
        setting.owner().is_some_and(|owner| self.created.contains(&owner))
    }

    /// Returns the settings of the key or entity with this existence, which comes first of them.
    pub fn settings_of<'a>(
        &'a self,
        existence: &Setting,
    ) -> impl Iterator<Item = (&'a Setting, &'a Entry)> + use<'a> {
        let owner = Some(existence.clone());
        let following = self.entries.range(existence.clone()..);
        following.take_while(move |(setting, _)| setting.owner() == owner)
    }

    /// Returns the names and the entries of an account's aliases.
    pub fn aliases_of<'a>(
        &'a self,
        account: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a Entry)> {
        let first = Setting::Alias { account: account.to_owned(), name: String::new() };
        self.entries.range(first..).map_while(move |(setting, entry)| match setting {
            Setting::Alias { account: owner, name } if owner == account => {
                Some((name.as_str(), entry))
            }
            _ => None,
        })
    }

    /// Returns the entity that has this name now.
    pub fn entity(&self, account: &str, kind: Kind, name: &str) -> Entity {
        let name = Name(name.to_owned());
        let renamed = self.renamed.get(&(account.to_owned(), kind, name.clone())).cloned();
        renamed.unwrap_or(Entity { account: account.to_owned(), kind, name, number: 0 })
    }

    /// Returns the managed policy or the provider with this ARN.
    pub fn entity_by_arn(&self, kind: Kind, arn: &str) -> Entity {
        self.entity(account_of(arn), kind, arn)
    }

    /// Whether this is the ARN of a user or a role, with its present name or its first one.
    pub fn is_arn_of(&self, arn: &str, entity: &Entity) -> bool {
        let name = name_of(arn);
        let is_first_name = entity.number == 0 && entity.name.0.eq_ignore_ascii_case(name);
        Kind::of_principal(arn) == Some(entity.kind)
            && account_of(arn) == entity.account
            && (is_first_name || self.entity(&entity.account, entity.kind, name) == *entity)
    }

    pub fn present_name(&self, entity: &Entity) -> String {
        let name = self.present(&entity.part(IamPart::Name));
        name.map_or(entity.name.0.as_str(), text).to_owned()
    }

    pub fn rename(&mut self, entity: &Entity, old_name: &str, new_name: &str) {
        let key = |name: &str| (entity.account.clone(), entity.kind, Name(name.to_owned()));
        let name = Name(old_name.to_owned());
        let successor = Entity { name, number: self.place + 1, ..entity.clone() };
        self.renamed.insert(key(old_name), successor);
        self.renamed.insert(key(new_name), entity.clone());
        self.reveal(entity.part(IamPart::Name), Some(old_name.into()));
        self.set(entity.part(IamPart::Name), new_name);
    }

    /// Notes what a record shows about the value before its change.
    pub fn reveal(&mut self, setting: Setting, earlier: Option<Value>) {
        let entry = self.entries.entry(setting).or_default();
        if !entry.is_of_intruder() && entry.present.is_none() {
            entry.wanted.clone_from(&earlier);
            entry.present = earlier;
            entry.is_known = true;
        }
    }

    /// Writes the existence of a new key or entity. Its settings are known from now on.
    pub fn create(&mut self, existence: Setting, value: impl Into<Value>) {
        self.created.insert(existence.clone());
        self.add(existence, value);
    }

    /// Writes a value of which the operation shows that there was none before.
    pub fn add(&mut self, setting: Setting, value: impl Into<Value>) {
        self.reveal(setting.clone(), None);
        self.set(setting, value);
    }

    pub fn set(&mut self, setting: Setting, value: impl Into<Value>) {
        self.write(setting, Some(value.into()));
    }

    /// Notes what the value before a change has probably been, unless the history tells.
    pub fn assume(&mut self, setting: &Setting, earlier: Option<Value>) {
        if !self.entries.contains_key(setting) {
            self.reveal(setting.clone(), earlier);
        }
    }

    /// Removes a key or an entity with all its settings.
    pub fn delete(&mut self, existence: Setting) {
        self.assume(&existence, Some(true.into()));
        let settings = self.settings_of(&existence).map(|(setting, _)| setting.clone());
        for setting in Vec::from_iter(settings) {
            // The commands that create the entity again need its name.
            if !matches!(setting, Setting::Iam(_, IamPart::Name)) || !self.is_intruder {
                self.write(setting, None);
            }
        }
    }

    /// Writes a value that is only a step of a repair, if it replaces the intruder's.
    pub fn set_in_passing(&mut self, setting: Setting, value: impl Into<Value>) {
        match self.entries.get_mut(&setting).filter(|entry| entry.differs() && entry.is_known) {
            Some(entry) if !self.is_intruder => entry.present = Some(value.into()),
            _ => self.set(setting, value),
        }
    }

    pub fn write(&mut self, setting: Setting, value: Option<Value>) {
        let is_known = self.has_creation_of(&setting);
        let new_entry = || Entry { is_known, ..Entry::default() };
        let entry = self.entries.entry(setting.clone()).or_insert_with(new_entry);
        entry.last_change = self.place;
        if self.is_intruder {
            entry.changes.push(self.place);
            if !entry.is_known {
                entry.wanted = without_intruder(&setting, value.as_ref());
            }
            if value != entry.wanted {
                entry.harm = Some((self.place, value.clone()));
            }
            entry.present = value;
            return;
        }
        entry.is_doubtful |= self.is_author_revoked;
        if self.is_author_revoked && setting.is_document() {
            let added = documents::additions(entry.present.as_ref(), value.as_ref());
            entry.doubtful_additions.extend(added);
        }
        let is_edit = setting.is_document() && entry.differs();
        let merged = value.as_ref().filter(|_| is_edit).and_then(|edited| {
            // The editor has read the policy with ARNs in place of unique ids.
            let arn_of =
                |name: &str| Some(self.arns.get(name).map_or(name, String::as_str).to_owned());
            let of_intruder = documents::with_principals(entry.present.as_ref()?, arn_of);
            // The editor may have left out a doubtful Allow on purpose.
            let earlier = entry.wanted.as_ref().map(|wanted| match entry.is_doubtful {
                true => {
                    documents::without_lost_allows(wanted, &of_intruder, &entry.doubtful_additions)
                }
                false => wanted.clone(),
            });
            documents::merge(
                earlier.as_ref(),
                &of_intruder,
                &documents::with_principals(edited, arn_of),
            )
        });
        entry.replaced = entry.present.take().filter(|_| is_edit);
        entry.was_edited = merged.is_some();
        if merged.is_none() {
            entry.changes.clear();
            // The record has no readable policy.
            entry.is_known = value != Some(Value::Null);
        }
        entry.wanted = merged.or_else(|| value.clone());
        entry.present = value;
    }
}

/// Returns what a setting should be whose earlier value is not known.
fn without_intruder(setting: &Setting, value: Option<&Value>) -> Option<Value> {
    match setting {
        Setting::Key(key, KeyPart::Policy) => {
            Some(documents::key_policy_without_strangers(value?, account_of(key)))
        }
        Setting::Iam(role, IamPart::Trust) => documents::without_strangers(value?, &role.account),
        // Somebody may have disabled the key for a good reason, so EnableKey stays undecided.
        Setting::Key(_, KeyPart::State) => Some("Enabled".into()),
        _ => None,
    }
}
