//! Pagination. A marker is the encrypted id of a page's last item. It cannot be forged, and is
//! invalid for other operations, accounts or arguments. Items are ordered by id, so an item that
//! exists throughout is listed exactly once, even if others are added or removed.

use std::io;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_api::{Error, messages};
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_types::AccountId;
use serde::Serialize;

/// The JSON size at which a page is full. The item that reaches this size is still included.
pub const MAX_PAGE_BYTES: usize = 1024 * 1024;

/// Adds up the JSON sizes of the items on a page.
#[derive(Default)]
pub struct PageByteCounter(usize);

impl PageByteCounter {
    pub fn add_and_check_full(&mut self, item: &impl Serialize) -> bool {
        serde_json::to_writer(&mut *self, item).is_err() || self.0 >= MAX_PAGE_BYTES
    }
}

impl io::Write for PageByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub struct Page<T> {
    pub items: Vec<T>,
    pub next_marker: Option<String>,
}

/// Returns the page size: the caller's limit or `default`, capped at `maximum`.
pub fn page_limit(wanted: Option<i32>, default: usize, maximum: usize) -> usize {
    wanted.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(default).min(maximum)
}

/// Builds the pages of one listing. The markers that it issues are valid only for that listing.
pub struct Paginator<'a> {
    keyring: &'a Keyring,
    aad: Vec<u8>,
}

impl<'a> Paginator<'a> {
    /// Creates a paginator for the listing that `operation` returns for `account`. `arguments` are
    /// the parameters that select items. Leave out the limit, which may differ from page to page.
    pub fn new(
        keyring: &'a Keyring,
        operation: &str,
        account: AccountId,
        arguments: &[Option<&str>],
    ) -> Self {
        let mut aad = b"list marker".to_vec();
        let account = account.to_string();
        for part in [Some(operation), Some(&account)].iter().chain(arguments) {
            // The length prefix keeps the encodings of different lists distinct.
            let length = part.map_or(u64::MAX, |part| part.len() as u64);
            aad.extend_from_slice(&length.to_be_bytes());
            aad.extend_from_slice(part.unwrap_or_default().as_bytes());
        }
        Self { keyring, aad }
    }

    /// Builds a page from `items`, which must start after the previous page's last item. `id`
    /// returns an item's id, and `show` converts an item for the response.
    pub fn page<S, T>(
        &self,
        limit: usize,
        items: impl Iterator<Item = S>,
        id: impl Fn(&S) -> String,
        show: impl Fn(S) -> T,
    ) -> Result<Page<T>, Error> {
        self.page_until_full(limit, items, id, |item| Ok((show(item), false)))
    }

    /// Like [`Self::page`], but for large items: the page ends early at [`MAX_PAGE_BYTES`].
    pub fn size_limited_page<S, T: Serialize>(
        &self,
        limit: usize,
        items: impl Iterator<Item = S>,
        id: impl Fn(&S) -> String,
        show: impl Fn(S) -> T,
    ) -> Result<Page<T>, Error> {
        let mut size = PageByteCounter::default();
        self.page_until_full(limit, items, id, |item| {
            let shown = show(item);
            let is_full = size.add_and_check_full(&shown);
            Ok((shown, is_full))
        })
    }

    /// Like [`Self::page`], but `show` also returns a flag: true ends the page after that item.
    pub fn page_until_full<S, T, E: From<Error>>(
        &self,
        limit: usize,
        items: impl Iterator<Item = S>,
        id: impl Fn(&S) -> String,
        mut show: impl FnMut(S) -> Result<(T, bool), E>,
    ) -> Result<Page<T>, E> {
        let mut items = items.peekable();
        let mut page = Page { items: Vec::new(), next_marker: None };
        while let Some(item) = items.next() {
            let id = id(&item);
            let (shown, is_full) = show(item)?;
            page.items.push(shown);
            if is_full || page.items.len() == limit {
                if items.peek().is_some() {
                    page.next_marker = Some(self.encode_marker(&id)?);
                }
                break;
            }
        }
        Ok(page)
    }

    /// Decrypts a marker of this list, and returns the id in it.
    ///
    /// # Errors
    /// `InvalidMarkerException` if the marker was not issued for this list.
    pub fn decode_marker<T: std::str::FromStr>(
        &self,
        marker: Option<&str>,
    ) -> Result<Option<T>, Error> {
        let Some(marker) = marker else { return Ok(None) };
        let id = || {
            let sealed = URL_SAFE_NO_PAD.decode(marker).ok()?;
            let id = self.keyring.decrypt_value(Purpose::Token, &self.aad, &sealed).ok()?;
            std::str::from_utf8(&id).ok()?.parse().ok()
        };
        id().map(Some).ok_or_else(messages::invalid_marker)
    }

    pub fn encode_marker(&self, id: &str) -> Result<String, Error> {
        let sealed = self.keyring.encrypt_value(Purpose::Token, &self.aad, id.as_bytes());
        Ok(URL_SAFE_NO_PAD.encode(sealed.map_err(|_| messages::internal())?))
    }
}

#[cfg(test)]
mod tests {
    use keystead_crypto::keyring::RootKey;

    use super::*;

    fn keyring() -> Keyring {
        Keyring::new(&RootKey::generate().unwrap()).unwrap()
    }

    fn account(number: u64) -> AccountId {
        AccountId::from_number(number).unwrap()
    }

    fn page_of_numbers(list: &Paginator<'_>, limit: usize, from: u32) -> Page<u32> {
        list.page(limit, from..10, |n| n.to_string(), |n| n).unwrap()
    }

    #[test]
    fn pagination_returns_each_item_exactly_once() {
        let keyring = keyring();
        let list = Paginator::new(&keyring, "List", account(1), &[]);
        for limit in 1..12 {
            let (mut seen, mut marker) = (Vec::new(), None::<String>);
            loop {
                let start =
                    list.decode_marker::<u32>(marker.as_deref()).unwrap().map_or(0, |n| n + 1);
                let page = page_of_numbers(&list, limit, start);
                seen.extend(page.items);
                marker = page.next_marker;
                if marker.is_none() {
                    break;
                }
            }
            assert_eq!(seen, (0..10).collect::<Vec<_>>());
        }
    }

    #[test]
    fn forged_markers_and_markers_of_other_lists_are_rejected() {
        let keyring = keyring();
        let of = |operation, number, arguments: &[Option<&str>]| {
            Paginator::new(&keyring, operation, account(number), arguments)
        };
        let own = [Some("a"), None];
        let marker = page_of_numbers(&of("A", 1, &own), 1, 0).next_marker.unwrap();
        assert_eq!(of("A", 1, &own).decode_marker::<u32>(Some(&marker)).unwrap(), Some(0));
        let others = [
            of("B", 1, &own),
            of("A", 2, &own),
            of("A", 1, &[Some("b"), None]),
            of("A", 1, &[None, Some("a")]),
            of("A", 1, &[Some("a"), Some("")]),
            of("A", 1, &[]),
        ];
        for other in others {
            assert!(other.decode_marker::<u32>(Some(&marker)).is_err());
        }
        let forged = URL_SAFE_NO_PAD.encode("A:3");
        for text in ["nonsense", "", &forged, &marker[1..]] {
            assert!(of("A", 1, &own).decode_marker::<u32>(Some(text)).is_err(), "{text}");
        }
        let elsewhere = Paginator { keyring: &self::keyring(), aad: of("A", 1, &own).aad };
        assert!(elsewhere.decode_marker::<u32>(Some(&marker)).is_err(), "of another region");
    }
}
