//! Compares the state with a naive model that is based only on the meaning of the commands.

use std::collections::{BTreeMap, BTreeSet};

use crate::common::actions::{
    self, ALIAS_NAMES, ALL_ACCOUNTS, Action, KEY_COUNT, KEY_KINDS, MANAGED_ALIASES, NewKey, Step,
    steps,
};
use crate::common::*;
use keystead_state_machine::limits::{ALIASES_PER_KEY, TAGS_PER_KEY};
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Key, Material, MaterialState, View};
use keystead_types::{KeyId, KeyManager, KeySpec, KeyState, KeyUsage, Origin, UnixMillis};
use proptest::prelude::*;

/// The observable properties of a key.
#[derive(Debug, Clone, PartialEq)]
struct ModelKey {
    account: u64,
    manager: KeyManager,
    spec: KeySpec,
    usage: KeyUsage,
    origin: Origin,
    state: KeyState,
    description: String,
    created: u64,
    materials: Vec<ModelMaterial>,
    rotation: Option<(u32, u64)>,
    policy: String,
    tags: BTreeMap<String, String>,
    deletion_at: Option<u64>,
    rights_removed_at: u64,
}

/// A key material's number, creation time and, if a rotation added it, whether on demand.
type ModelMaterial = (u8, u64, Option<bool>);

#[derive(Debug, Clone, PartialEq)]
struct ModelAlias {
    target: KeyId,
    created: u64,
    updated: u64,
}

/// The whole state, without any indices.
struct Model {
    index: u64,
    clock: u64,
    /// The filler byte of the CA certificate, and the CA's creation time.
    ca: Option<(u8, u64)>,
    accounts: BTreeMap<u64, u64>,
    /// The log index at which each access key's secret was set.
    access_keys: BTreeMap<&'static str, u64>,
    keys: BTreeMap<KeyId, ModelKey>,
    aliases: BTreeMap<(u64, &'static str), ModelAlias>,
    /// When each key was last used, and by which operation.
    last_uses: BTreeMap<KeyId, (u64, u32)>,
    usage_tracked_since: Option<u64>,
    requests: BTreeMap<u32, (u64, OutcomeResult)>,
}

type ModelResult = Result<OutcomeResult, OutcomeResult>;

impl Model {
    /// Returns the model state that matches `TestNode::initialised`.
    fn initialised() -> Self {
        Self {
            index: 3,
            clock: START_MS,
            ca: None,
            accounts: ACCOUNTS.into_iter().map(|account| (account, START_MS)).collect(),
            access_keys: ACCESS_KEYS.into_iter().zip(2..).collect(),
            keys: BTreeMap::new(),
            aliases: BTreeMap::new(),
            last_uses: BTreeMap::new(),
            usage_tracked_since: None,
            requests: BTreeMap::new(),
        }
    }

    fn apply_step(&mut self, step: &Step) -> OutcomeResult {
        let authorised_at = self.index.saturating_sub(step.authorisation_lag);
        self.index += 1;
        self.clock = self.clock.max(self.clock.saturating_add_signed(step.clock_offset_ms));
        let clock = self.clock;
        self.requests.retain(|_, (at, _)| *at + 10 * MINUTE >= clock);
        if let Some((_, first)) =
            step.request_number.and_then(|request| self.requests.get(&request))
        {
            return first.clone();
        }
        let known = step.access_key.is_none_or(|key| {
            self.access_keys.get(key).is_some_and(|set_at| *set_at <= authorised_at)
        });
        let answer = if known { self.execute(authorised_at, &step.action) } else { Err(stale()) };
        let outcome = answer.unwrap_or_else(|refusal| refusal);
        if let Some(request) = step.request_number.filter(|_| outcome != stale()) {
            self.requests.insert(request, (clock, outcome.clone()));
        }
        outcome
    }

    fn execute(&mut self, at: u64, action: &Action) -> ModelResult {
        match action {
            Action::CreateAccount(account, access_key) => {
                ensure(!self.accounts.contains_key(account), Reason::AccountExists)?;
                ensure(!self.access_keys.contains_key(access_key), Reason::AccessKeyExists)?;
                self.accounts.insert(*account, self.clock);
                self.access_keys.insert(access_key, self.index);
            }
            Action::CreateCa(number) => {
                ensure(self.ca.is_none(), Reason::AuthorityExists)?;
                self.ca = Some((*number, self.clock));
            }
            Action::CreateKey(new) => return self.create_key(new),
            Action::CreateManagedKey(account, name, number) => {
                return self.create_managed_key(*account, name, *number);
            }
            Action::Enable(key) => self.set_enabled(at, *key, true)?,
            Action::Disable(key) => self.set_enabled(at, *key, false)?,
            Action::SetDescription(key, text) => {
                self.key_unless_pending_deletion(at, *key)?.description.clone_from(text)
            }
            Action::ScheduleDeletion(key, days) => {
                let deletion_at = self.clock + u64::from(*days) * DAY;
                let index = self.index;
                let key = self.key_unless_pending_deletion(at, *key)?;
                key.state = KeyState::PendingDeletion;
                key.deletion_at = Some(deletion_at);
                key.rights_removed_at = index;
                let scheduled = proto::DeletionScheduled { deletion_ms: deletion_at };
                return Ok(OutcomeResult::DeletionScheduled(scheduled));
            }
            Action::CancelDeletion(key) => {
                let clock = self.clock;
                let key = self.customer_key_unless_stale(at, key_id(*key))?;
                let deletion_at = key.deletion_at.ok_or(rejected(Reason::KeyNotPendingDeletion))?;
                ensure(deletion_at > clock, Reason::KeyNotFound)?;
                key.state = KeyState::Disabled;
                key.deletion_at = None;
            }
            Action::DeleteDueKeys(keys) => {
                keys.iter().for_each(|&key| self.delete_due(key_id(key)))
            }
            Action::CreateAlias(account, name, key) => {
                ensure(!MANAGED_ALIASES.contains(name), Reason::AliasReserved)?;
                self.alias_target(at, *account, key_id(*key))?;
                ensure(!self.aliases.contains_key(&(*account, *name)), Reason::AliasExists)?;
                let (target, created) = (key_id(*key), self.clock);
                self.mark_rights_removed(target);
                let alias = ModelAlias { target, created, updated: created };
                self.aliases.insert((*account, name), alias);
            }
            Action::UpdateAlias(account, name, key) => {
                ensure(!MANAGED_ALIASES.contains(name), Reason::AliasReserved)?;
                self.update_alias(at, (*account, name), key_id(*key))?;
            }
            Action::DeleteAlias(account, name) => {
                ensure(!MANAGED_ALIASES.contains(name), Reason::AliasReserved)?;
                let target = self.alias(&(*account, *name))?.target;
                self.customer_key_unless_stale(at, target)?;
                self.mark_rights_removed(target);
                self.aliases.remove(&(*account, *name));
            }
            Action::Tag(key, tags) => {
                let mut all = self.key_unless_pending_deletion(at, *key)?.tags.clone();
                all.extend(tags.clone());
                ensure(all.len() <= 50, Reason::TagLimit)?;
                self.key_unless_pending_deletion(at, *key)?.tags = all;
                self.mark_rights_removed(key_id(*key));
            }
            Action::Untag(key, names) => {
                self.key_unless_pending_deletion(at, *key)?
                    .tags
                    .retain(|name, _| !names.contains(name));
                self.mark_rights_removed(key_id(*key));
            }
            Action::EnableRotation(key, days) => {
                let clock = self.clock;
                let key = self.rotatable_key(at, *key)?;
                ensure((90..=2560).contains(days), Reason::Malformed)?;
                key.rotation = Some((*days, clock + u64::from(*days) * DAY));
            }
            Action::DisableRotation(key) => self.rotatable_key(at, *key)?.rotation = None,
            Action::Rotate(key, number) => {
                let clock = self.clock;
                let key = self.rotatable_key(at, *key)?;
                let on_demand = key.materials.iter().filter(|material| material.2 == Some(true));
                ensure(on_demand.count() < 25, Reason::RotationLimit)?;
                let far = key.rotation.is_none_or(|(_, next)| next > clock + 20 * MINUTE);
                ensure(far, Reason::RotationNear)?;
                let known = key.materials.iter().any(|material| material.0 == *number);
                ensure(!known, Reason::Malformed)?;
                key.materials.push((*number, clock, Some(true)));
            }
            Action::RotateDueKeys(keys) => return self.rotate_due(keys),
            Action::RecordKeyUses(uses) => {
                self.usage_tracked_since.get_or_insert(self.clock);
                for &(key, at, operation) in uses {
                    let (id, at) = (key_id(key), at.min(self.clock));
                    let known = self.last_uses.get(&id).is_some_and(|(last, _)| *last >= at);
                    if !known && self.keys.contains_key(&id) {
                        self.last_uses.insert(id, (at, operation));
                    }
                }
            }
            Action::Iam(operation) => panic!("not of this model: {operation:?}"),
            Action::Tick => {}
        }
        Ok(done())
    }

    fn create_key(&mut self, new: &NewKey) -> ModelResult {
        let id = key_id(new.number);
        ensure(self.accounts.contains_key(&new.account), Reason::AccountNotFound)?;
        ensure(!self.keys.contains_key(&id), Reason::KeyExists)?;
        ensure(new.tags.len() <= 50, Reason::TagLimit)?;
        let key = ModelKey {
            account: new.account,
            manager: KeyManager::Customer,
            spec: new.kind.0,
            usage: new.kind.1,
            origin: new.origin(),
            state: if new.imported { KeyState::PendingImport } else { KeyState::Enabled },
            description: String::new(),
            created: self.clock,
            materials: if new.imported { vec![] } else { vec![(new.number, self.clock, None)] },
            rotation: None,
            policy: new.policy.into(),
            tags: new.tags.clone(),
            deletion_at: None,
            rights_removed_at: 0,
        };
        self.keys.insert(id, key);
        Ok(key_created(new.number))
    }

    fn create_managed_key(&mut self, account: u64, name: &'static str, number: u8) -> ModelResult {
        let (id, now) = (key_id(number), self.clock);
        ensure(!id.is_multi_region(), Reason::Malformed)?;
        ensure(self.accounts.contains_key(&account), Reason::AccountNotFound)?;
        if let Some(alias) = self.aliases.get(&(account, name)) {
            return Ok(key_created((0..KEY_COUNT).find(|n| key_id(*n) == alias.target).unwrap()));
        }
        ensure(!self.keys.contains_key(&id), Reason::KeyExists)?;
        let key = ModelKey {
            account,
            manager: KeyManager::Aws,
            spec: KeySpec::SymmetricDefault,
            usage: KeyUsage::EncryptDecrypt,
            origin: Origin::AwsKms,
            state: KeyState::Enabled,
            description: name.replace("alias/aws/", "protects "),
            created: now,
            materials: vec![(number, now, None)],
            rotation: Some((365, now + 365 * DAY)),
            policy: "{}".into(),
            tags: BTreeMap::new(),
            deletion_at: None,
            rights_removed_at: 0,
        };
        self.keys.insert(id, key);
        self.aliases.insert((account, name), ModelAlias { target: id, created: now, updated: now });
        Ok(key_created(number))
    }

    fn set_enabled(&mut self, at: u64, key: u8, on: bool) -> Result<(), OutcomeResult> {
        let index = self.index;
        let key = self.key_unless_pending_deletion(at, key)?;
        ensure(key.state != KeyState::PendingImport, Reason::KeyPendingImport)?;
        if !on && key.state != KeyState::Disabled {
            key.rights_removed_at = index;
        }
        key.state = match (on, key.materials.is_empty()) {
            (false, _) => KeyState::Disabled,
            (true, false) => KeyState::Enabled,
            (true, true) => KeyState::PendingImport,
        };
        Ok(())
    }

    fn update_alias(
        &mut self,
        at: u64,
        name: (u64, &'static str),
        target: KeyId,
    ) -> Result<(), OutcomeResult> {
        let old_target = self.alias(&name)?.target;
        let old = self.customer_key_unless_stale(at, old_target)?.clone();
        if old_target == target {
            ensure(old.deletion_at.is_none(), Reason::KeyPendingDeletion)?;
        } else {
            let new = self.alias_target(at, name.0, target)?;
            let same = key_type(&old) == key_type(&new) && old.usage == new.usage;
            ensure(same, Reason::AliasTargetMismatch)?;
            self.mark_rights_removed(old_target);
            self.mark_rights_removed(target);
        }
        let updated = self.clock;
        let alias = self.aliases.get_mut(&name).unwrap();
        *alias = ModelAlias { target, updated, created: alias.created };
        Ok(())
    }

    fn alias_target(
        &mut self,
        at: u64,
        account: u64,
        id: KeyId,
    ) -> Result<ModelKey, OutcomeResult> {
        let key = self.customer_key_unless_stale(at, id)?.clone();
        ensure(key.account == account, Reason::KeyNotFound)?;
        ensure(key.deletion_at.is_none(), Reason::KeyPendingDeletion)?;
        Ok(key)
    }

    fn alias(&self, name: &(u64, &'static str)) -> Result<&ModelAlias, OutcomeResult> {
        self.aliases.get(name).ok_or(rejected(Reason::AliasNotFound))
    }

    fn customer_key_unless_stale(
        &mut self,
        at: u64,
        id: KeyId,
    ) -> Result<&mut ModelKey, OutcomeResult> {
        let key = self.keys.get_mut(&id).ok_or(rejected(Reason::KeyNotFound))?;
        if key.rights_removed_at > at {
            return Err(stale());
        }
        ensure(key.manager == KeyManager::Customer, Reason::KeyAwsManaged)?;
        Ok(key)
    }

    fn key_unless_pending_deletion(
        &mut self,
        at: u64,
        key: u8,
    ) -> Result<&mut ModelKey, OutcomeResult> {
        let key = self.customer_key_unless_stale(at, key_id(key))?;
        ensure(key.deletion_at.is_none(), Reason::KeyPendingDeletion)?;
        Ok(key)
    }

    fn rotatable_key(&mut self, at: u64, key: u8) -> Result<&mut ModelKey, OutcomeResult> {
        let key = self.key_unless_pending_deletion(at, key)?;
        ensure(key.state != KeyState::Disabled, Reason::KeyDisabled)?;
        ensure(key.state != KeyState::PendingImport, Reason::KeyPendingImport)?;
        ensure(key.spec == KeySpec::SymmetricDefault, Reason::Malformed)?;
        Ok(key)
    }

    fn rotate_due(&mut self, keys: &[(u8, u8)]) -> ModelResult {
        let (mut rotated, mut next) = (Vec::new(), self.keys.clone());
        for (number, material) in keys {
            let Some(key) = next.get_mut(&key_id(*number)) else { continue };
            let due = key.rotation.filter(|(_, due)| *due <= self.clock);
            let Some((days, _)) = due.filter(|_| key.state == KeyState::Enabled) else { continue };
            let known = key.materials.iter().any(|(known, ..)| known == material);
            ensure(!known, Reason::Malformed)?;
            key.materials.push((*material, self.clock, Some(false)));
            key.rotation = Some((days, self.clock + u64::from(days) * DAY));
            rotated.push(*number);
        }
        self.keys = next;
        Ok(keys_rotated(&rotated))
    }

    fn mark_rights_removed(&mut self, id: KeyId) {
        self.keys.get_mut(&id).unwrap().rights_removed_at = self.index;
    }

    fn delete_due(&mut self, id: KeyId) {
        let due =
            |key: &ModelKey| key.deletion_at.is_some_and(|deletion_at| deletion_at <= self.clock);
        if self.keys.get(&id).is_some_and(due) {
            self.keys.remove(&id);
            self.last_uses.remove(&id);
            self.aliases.retain(|_, alias| alias.target != id);
        }
    }
}

fn ensure(holds: bool, reason: Reason) -> Result<(), OutcomeResult> {
    if holds { Ok(()) } else { Err(rejected(reason)) }
}

fn key_type(key: &ModelKey) -> u8 {
    KEY_KINDS.iter().find(|(spec, _, _)| *spec == key.spec).unwrap().2
}

fn model_key(key: &Key) -> ModelKey {
    assert_eq!(key.multi_region.is_some(), key.id.is_multi_region());
    assert_eq!(key.current_material(), key.materials.last());
    for material in &key.materials {
        let current = key.current_material().is_some_and(|current| current.id == material.id);
        assert_eq!(material.state == MaterialState::Current, current);
    }
    ModelKey {
        account: key.account.number(),
        manager: key.manager,
        spec: key.spec,
        usage: key.usage,
        origin: key.origin,
        state: key.state,
        description: key.description.to_string(),
        created: key.created.0,
        materials: key.materials.iter().map(model_material).collect(),
        rotation: key.rotation.as_ref().map(|rotation| (rotation.period_days, rotation.next_at.0)),
        policy: key.policy.text.clone(),
        tags: key.tags.to_map(),
        deletion_at: key.deletion_at.map(|deletion_at| deletion_at.0),
        rights_removed_at: key.rights_removed_at,
    }
}

fn model_material(material: &Material) -> ModelMaterial {
    let number = material.id.bytes()[0];
    assert_eq!(material.wrapped[..], crate::common::material(number).wrapped[..]);
    if let Some(rotation) = material.rotation {
        assert_eq!(rotation.at, material.created);
    }
    (number, material.created.0, material.rotation.map(|rotation| rotation.on_demand))
}

/// Checks every lookup and listing against the model.
fn check_view(view: &View, model: &Model) {
    assert_eq!((view.applied_index(), view.clock().0), (model.index, model.clock));
    let authority = view.ca().map(|made| {
        assert_eq!(made.certificate, made.encrypted_key);
        (made.certificate[0], made.created.0)
    });
    assert_eq!(authority, model.ca);
    let accounts: BTreeMap<_, _> = view.accounts().map(|a| (a.id.number(), a.created.0)).collect();
    assert_eq!(accounts, model.accounts);
    for name in actions::ALL_ACCESS_KEYS {
        let there = view.access_key(&name.parse().unwrap()).is_some();
        assert_eq!(there, model.access_keys.contains_key(name), "{name}");
    }
    assert_eq!(view.usage_tracked_since().map(|since| since.0), model.usage_tracked_since);
    check_keys(view, model);
    check_aliases(view, model);
    check_deletions(view, model);
    check_rotations(view, model);
    let policies: BTreeSet<_> = model.keys.values().map(|key| &key.policy).collect();
    assert_eq!(view.policy_count(), policies.len());
}

fn check_keys(view: &View, model: &Model) {
    assert_eq!(view.key_count(), model.keys.len());
    for number in 0..KEY_COUNT {
        let id = key_id(number);
        assert_eq!(view.key(&id).map(|key| model_key(key)).as_ref(), model.keys.get(&id));
        let last = view.last_use(&id).map(|last| (last.at.0, last.operation.code().into()));
        assert_eq!(last.as_ref(), model.last_uses.get(&id));
    }
    for owner in ALL_ACCOUNTS {
        let of_owner = model.keys.iter().filter(|(_, key)| key.account == owner);
        let expected: Vec<KeyId> = of_owner.map(|(id, _)| *id).collect();
        let listed = |after| -> Vec<KeyId> {
            view.keys_of(account(owner), after).map(|key| key.id).collect()
        };
        assert_eq!(listed(None), expected);
        let counted = model.keys.values().filter(|key| key.account == owner);
        let counted = counted.filter(|key| key.manager == KeyManager::Customer).count();
        assert_eq!(view.customer_key_count(account(owner)), counted);
        for after in (0..KEY_COUNT).map(key_id) {
            let later: Vec<_> = expected.iter().copied().filter(|id| *id > after).collect();
            assert_eq!(listed(Some(after)), later);
        }
    }
}

fn check_aliases(view: &View, model: &Model) {
    for owner in ALL_ACCOUNTS {
        let mut expected: Vec<_> = model
            .aliases
            .iter()
            .filter(|((account, _), _)| *account == owner)
            .map(|((_, name), alias)| (name.to_string(), alias.clone()))
            .collect();
        expected.sort_by(|(a, _), (b, _)| a.cmp(b));
        let listed = |after: Option<&str>| -> Vec<(String, ModelAlias)> {
            let after = after.map(alias_name);
            let aliases = view.aliases_of(account(owner), after.as_ref());
            aliases.map(|alias| (alias.name.to_string(), model_alias(alias))).collect()
        };
        assert_eq!(listed(None), expected);
        for name in ALIAS_NAMES {
            let later = expected.iter().filter(|(other, _)| other.as_str() > name);
            assert_eq!(listed(Some(name)), later.cloned().collect::<Vec<_>>());
            let one = view.alias(account(owner), &alias_name(name)).map(model_alias);
            assert_eq!(one.as_ref(), model.aliases.get(&(owner, name)));
        }
    }
    for id in (0..KEY_COUNT).map(key_id) {
        let to_key = model.aliases.iter().filter(|(_, alias)| alias.target == id);
        let expected: BTreeSet<_> = to_key.map(|((_, name), _)| *name).collect();
        let listed: Vec<_> = view.aliases_of_key(id).map(|name| name.as_str()).collect();
        assert_eq!(listed, expected.into_iter().collect::<Vec<_>>());
    }
}

fn model_alias(alias: &keystead_state_machine::Alias) -> ModelAlias {
    let (created, updated) = (alias.created.0, alias.updated.0);
    ModelAlias { target: alias.target, created, updated }
}

fn check_rotations(view: &View, model: &Model) {
    let enabled = model.keys.iter().filter(|(_, key)| key.state == KeyState::Enabled);
    let dates = enabled.filter_map(|(id, key)| Some((key.rotation?.1, *id)));
    let dates: BTreeSet<_> = dates.collect();
    let edges = dates.iter().flat_map(|(due, _)| [due.saturating_sub(1), *due]);
    for clock in edges.chain([0, model.clock, u64::MAX]) {
        let due: Vec<_> = view.rotations_due(UnixMillis(clock)).map(|key| key.id).collect();
        let expected = dates.iter().filter(|(due, _)| *due <= clock);
        assert_eq!(due, expected.map(|(_, id)| *id).collect::<Vec<_>>());
    }
}

fn check_deletions(view: &View, model: &Model) {
    let deletions: BTreeSet<_> =
        model.keys.iter().filter_map(|(id, key)| Some((key.deletion_at?, *id))).collect();
    assert_eq!(view.next_deletion_time().map(|due| due.0), deletions.first().map(|(due, _)| *due));
    let edges = deletions.iter().flat_map(|(due, _)| [due.saturating_sub(1), *due]);
    for clock in edges.chain([0, model.clock, u64::MAX]) {
        let due: Vec<_> = view.deletions_due(UnixMillis(clock)).collect();
        let expected = deletions.iter().filter(|(deletion_at, _)| *deletion_at <= clock);
        assert_eq!(due, expected.map(|(_, id)| *id).collect::<Vec<_>>());
    }
}

proptest! {
    #[test]
    fn state_matches_the_reference_model(steps in steps(60)) {
        let mut replica = TestNode::initialised();
        let mut model = Model::initialised();
        check_view(&replica.view, &model);
        for step in &steps {
            let outcome = replica.apply_command(&step.command(model.clock, model.index));
            assert_eq!(outcome, model.apply_step(step), "{step:?}");
            check_view(&replica.view, &model);
        }
        replica.reload();
        check_view(&replica.view, &model);
    }
}

#[test]
fn a_key_has_fifty_aliases_at_most() {
    let mut replica = TestNode::initialised();
    for key in [0, 1] {
        assert!(matches!(replica.run(create_key(key)), OutcomeResult::KeyCreated(_)));
    }
    for n in 0..ALIASES_PER_KEY {
        assert_eq!(replica.run(create_alias(ACCOUNTS[0], &format!("alias/{n}"), 0)), done());
    }
    let limit = rejected(Reason::AliasLimit);
    assert_eq!(replica.run(create_alias(ACCOUNTS[0], "alias/more", 0)), limit);
    assert_eq!(replica.run(create_alias(ACCOUNTS[0], "alias/more", 1)), done());
    assert_eq!(replica.run(update_alias(ACCOUNTS[0], "alias/more", 0)), limit);
    // Updating an alias to its current target does not count towards the limit.
    assert_eq!(replica.run(update_alias(ACCOUNTS[0], "alias/0", 0)), done());
    assert_eq!(replica.run(delete_alias(ACCOUNTS[0], "alias/0")), done());
    assert_eq!(replica.run(update_alias(ACCOUNTS[0], "alias/more", 0)), done());
    assert_eq!(replica.view.aliases_of_key(key_id(0)).count(), ALIASES_PER_KEY);
}

#[test]
fn a_key_has_fifty_tags_at_most() {
    let mut replica = TestNode::initialised();
    replica.run(create_key(0));
    let names: Vec<String> = (0..=TAGS_PER_KEY).map(|n| format!("tag{n}")).collect();
    let tags: Vec<_> = names.iter().map(|name| (name.as_str(), "")).collect();
    assert_eq!(replica.run(tag(0, &tags)), rejected(Reason::TagLimit));
    assert_eq!(replica.run(tag(0, &tags[..TAGS_PER_KEY])), done());
    assert_eq!(replica.run(tag(0, &tags[TAGS_PER_KEY..])), rejected(Reason::TagLimit));
    // Overwriting an existing tag does not count towards the limit.
    assert_eq!(replica.run(tag(0, &[("tag0", "new")])), done());
    assert_eq!(replica.run(untag(0, &["tag1", "absent"])), done());
    assert_eq!(replica.run(tag(0, &tags[TAGS_PER_KEY..])), done());
    assert_eq!(replica.view.key(&key_id(0)).unwrap().tags.len(), TAGS_PER_KEY);
}
