//! Finds the revocations that another history of the cluster may have, and this one lacks.
//!
//! Two states do not show who changed what. So this lists everything that allows something here, and
//! is missing, switched off or different there. What was created after the other state is left out.

use keystead_types::{KeyState, UnixMillis};

use crate::model::{Account, Key, Material};
use crate::salvage::is_doomed;
use crate::view::View;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revocation {
    /// Such as "key" or "grant".
    pub kind: &'static str,
    pub name: String,
    /// What the other history says of it.
    pub there: &'static str,
}

struct Search<'v> {
    ours: &'v View,
    theirs: &'v View,
    found: Vec<Revocation>,
}

impl View {
    pub fn revocations_in(&self, other: &Self) -> Vec<Revocation> {
        let mut search = Search { ours: self, theirs: other, found: Vec::new() };
        self.all_keys(None).for_each(|key| search.key(key));
        self.accounts().for_each(|account| search.account(account));
        for ours in self.wrapped_root_keys() {
            match other.wrapped_root_keys().iter().find(|it| it.seal_id == ours.seal_id) {
                Some(theirs) if theirs.epoch().ok() > ours.epoch().ok() => {
                    search.add("root key of seal", &ours.seal_id, "rotated");
                }
                None if other.clock() >= self.clock() => {
                    search.add("seal", &ours.seal_id, "missing")
                }
                _ => {}
            }
        }
        search.found
    }
}

impl Search<'_> {
    fn add(&mut self, kind: &'static str, name: impl ToString, there: &'static str) {
        self.found.push(Revocation { kind, name: name.to_string(), there });
    }

    /// `is_same` is `None` if the other state lacks the entity.
    fn compare(
        &mut self,
        (kind, name): (&'static str, impl ToString),
        created: UnixMillis,
        is_same: Option<bool>,
    ) {
        match is_same {
            Some(false) => self.add(kind, name, "different"),
            None if created <= self.theirs.clock() => self.add(kind, name, "missing"),
            _ => {}
        }
    }

    fn key(&mut self, ours: &Key) {
        let (id, our_view, their_view) = (ours.id, self.ours, self.theirs);
        let Some(theirs) = their_view.key(&id) else {
            if their_view.erasures().last_deletion(&id).is_some() {
                self.add("key", id, "deleted");
            }
            return;
        };
        if is_doomed(theirs) && !is_doomed(ours) {
            self.add("key", id, "pending deletion");
        } else if theirs.state == KeyState::Disabled && ours.state == KeyState::Enabled {
            self.add("key", id, "disabled");
        }
        let is_here =
            |gone: &Material| ours.materials.iter().any(|it| it.id == gone.id && it.is_present());
        if theirs.materials.iter().any(|one| !one.is_present() && is_here(one)) {
            self.add("key material", id, "deleted");
        }
        self.compare(("key policy", id), ours.created, Some(ours.policy.id == theirs.policy.id));
        self.compare(("key tags", id), ours.created, Some(ours.tags == theirs.tags));
        for grant in our_view.grants_on(id, None) {
            let name = format_args!("{} on key {id}", grant.id);
            self.compare(("grant", name), grant.created, their_view.grant(&grant.id).map(|_| true));
        }
    }

    fn account(&mut self, account: &Account) {
        let (id, ours, theirs) = (account.id, self.ours, self.theirs);
        let Some(other) = theirs.account(id) else { return };
        if other.suspended && !account.suspended {
            self.add("account", id, "suspended");
        }
        let users = ours.users_of(id, None).map(|user| Some(&user.id));
        for key in users.chain([None]).flat_map(|user| ours.access_keys_of(id, user)) {
            match theirs.access_key(&key.id) {
                _ if !key.active => {}
                Some(other) if !other.active => self.add("access key", &key.id, "inactive"),
                other => self.compare(("access key", &key.id), key.created, other.map(|_| true)),
            }
        }
        for one in ours.users_of(id, None) {
            let is_same = theirs.user(&one.id).map(|it| {
                (&it.permissions, it.boundary, &it.groups, &it.tags)
                    == (&one.permissions, one.boundary, &one.groups, &one.tags)
            });
            self.compare(("user", one.arn()), one.created, is_same);
        }
        for one in ours.roles_of(id, None) {
            let is_same = theirs.role(&one.id).map(|it| {
                (&it.permissions, it.boundary, it.trust_policy.id, &it.tags)
                    == (&one.permissions, one.boundary, one.trust_policy.id, &one.tags)
            });
            self.compare(("role", one.arn()), one.created, is_same);
        }
        for one in ours.groups_of(id, None) {
            let is_same = theirs.group(&one.id).map(|it| it.permissions == one.permissions);
            self.compare(("group", one.arn()), one.created, is_same);
        }
        for one in ours.managed_policies_of(id, None) {
            let other = theirs.managed_policy(&one.id);
            let is_same =
                other.map(|it| it.default_version().policy == one.default_version().policy);
            self.compare(("policy", one.arn()), one.created, is_same);
        }
        for one in ours.oidc_providers_of(id) {
            let is_same = theirs.oidc_provider(&one.id).map(|it| it.client_ids == one.client_ids);
            self.compare(("OIDC provider", one.arn()), one.created, is_same);
        }
    }
}
