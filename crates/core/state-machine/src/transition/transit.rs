//! Changes of the tokens and the mounts of the transit API.

use std::sync::Arc;

use prost::Message;

use super::Transition;
use crate::model::AccessKey;
use crate::proto::{CredentialLink, MountRecord, TokenRecord};
use crate::rows;

impl Transition<'_> {
    pub(crate) fn put_token(&mut self, token: TokenRecord) {
        let old = self.view.tokens.get(&token.accessor).map(|old| old.encode_to_vec());
        self.put_row(rows::token(&token.accessor), old, token.encode_to_vec());
        self.view.tokens.put(Arc::new(token));
    }

    pub(crate) fn remove_token(&mut self, accessor: &str) {
        if let Some(old) = self.view.tokens.get(accessor) {
            let link = CredentialLink::credential(Some(old.account), accessor);
            self.delete_row(rows::token(accessor), Some(old.encode_to_vec()));
            self.view.tokens.remove(accessor);
            self.forget_credential(&link, accessor);
        }
    }

    // The sessions of the tokens that the next three remove have ended, so this only frees their room.

    pub(crate) fn remove_all_tokens(&mut self) {
        for token in self.view.tokens.clone().all() {
            self.remove_token(&token.accessor);
        }
    }

    pub(crate) fn remove_tokens_of(&mut self, account: u64, holder: &str) {
        for token in self.view.tokens.clone().of_holder(account, holder) {
            self.remove_token(&token.accessor);
        }
    }

    pub(super) fn remove_tokens_issued_by(&mut self, key: &AccessKey) {
        let holder = key.user.map(|id| id.to_string()).unwrap_or_default();
        let before = self.view.tokens.clone();
        let tokens = before.issued_by(key.id.as_str());
        for token in
            tokens.filter(|token| token.account == key.account.number() && token.holder == holder)
        {
            self.remove_token(&token.accessor);
        }
    }

    pub(crate) fn put_mount(&mut self, mount: MountRecord) {
        let id = (mount.account, mount.name.clone());
        let old = self.view.mounts.get(&id).map(Message::encode_to_vec);
        self.put_row(rows::mount(mount.account, &mount.name), old, mount.encode_to_vec());
        self.view.mounts.insert_mut(id, mount);
    }

    pub(crate) fn remove_mount(&mut self, account: u64, name: &str) {
        let id = (account, name.to_owned());
        if let Some(old) = self.view.mounts.get(&id) {
            self.delete_row(rows::mount(account, name), Some(old.encode_to_vec()));
            self.view.mounts.remove_mut(&id);
        }
    }
}
