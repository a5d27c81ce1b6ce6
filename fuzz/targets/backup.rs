//! Backups: no input causes a panic, a changed backup is refused, and a state that was read is
//! written and read again unchanged.
//!
//! The input is a backup whose records are not encrypted. The target adds its own sealed root key
//! to the header and encrypts the records. It also reads them as if they were encrypted.
#![no_main]
#![allow(clippy::unwrap_used, reason = "a panic is what the fuzzer looks for")]

#[allow(dead_code, reason = "the target uses only a part")]
#[path = "../../crates/cluster/lifecycle/src/backup/format.rs"]
mod format;

use std::io::{Read, Write};
use std::slice;
use std::sync::LazyLock;

use format::{Backup, proto};
use keystead_crypto::chunked::{DecryptingReader, EncryptingWriter, StreamContext};
use keystead_crypto::digest::sha256;
use keystead_crypto::keyring::{Keyring, Purpose, RootKey};
use keystead_crypto::seal::{Seal, SealKind};
use keystead_state_machine::View;
use libfuzzer_sys::fuzz_target;
use prost::Message;

/// Magic, version, and the length of the header.
const FIXED_LENGTH: usize = 16;

struct Keys {
    seal: Seal,
    root: RootKey,
    keyring: Keyring,
}

static KEYS: LazyLock<Keys> = LazyLock::new(|| {
    let root = RootKey::decode(&[1; 32]).unwrap();
    let seal = Seal::from_key(SealKind::File, Vec::new(), &[2; 32]).unwrap();
    Keys { seal, keyring: Keyring::new(&root).unwrap(), root }
});

fuzz_target!(|data: &[u8]| {
    let Ok(backup) = Backup::open(data) else { return };
    let cluster = backup.info().cluster;
    assert!(backup.decrypt(slice::from_ref(&KEYS.seal)).is_err(), "it is not sealed");

    let (head, records) = split(data);
    let mut header = proto::Header::decode(&head[FIXED_LENGTH..]).unwrap();
    header.sealed_roots.push(KEYS.seal.wrap(&KEYS.root, cluster).unwrap().into());
    let header = header.encode_to_vec();
    let length = u32::try_from(header.len()).unwrap().to_be_bytes();
    let head = [&head[..FIXED_LENGTH - length.len()], &length, &header].concat();
    assert!(read(&[&head, records].concat()).is_none(), "it is not encrypted");

    let mut file = encrypt(&head, records);
    let Some(view) = read(&file) else { return };
    let place = data.iter().map(|byte| usize::from(*byte)).sum::<usize>() % file.len();
    file[place] ^= 1;
    assert!(read(&file).is_none(), "byte {place} is changed");

    // The seals in the state are not the target's, so the records get its header again.
    let mut written = Vec::new();
    format::write(&view, 1, &KEYS.keyring, &mut written).unwrap();
    let again = read(&encrypt(&head, &decrypt(&written))).expect("a written backup opens");
    assert!(again.rows().eq(view.rows()), "the state changed");
});

fn read(file: &[u8]) -> Option<View> {
    let (_, view, _) = Backup::open(file).ok()?.decrypt(slice::from_ref(&KEYS.seal)).ok()?;
    Some(view)
}

/// Everything before the records, and the records.
fn split(file: &[u8]) -> (&[u8], &[u8]) {
    let length = u32::from_be_bytes(*file[..FIXED_LENGTH].last_chunk().unwrap());
    file.split_at(FIXED_LENGTH + length as usize)
}

fn whole(binding: &[u8]) -> StreamContext<'_> {
    StreamContext { keyring: &KEYS.keyring, purpose: Purpose::Backup, aad: binding }
}

fn encrypt(head: &[u8], records: &[u8]) -> Vec<u8> {
    let binding = sha256(head);
    let mut writer = EncryptingWriter::new(whole(&binding), head.to_vec());
    writer.write_all(records).unwrap();
    writer.finish().unwrap()
}

fn decrypt(file: &[u8]) -> Vec<u8> {
    let ((head, pieces), mut records) = (split(file), Vec::new());
    DecryptingReader::new(whole(&sha256(head)), pieces).read_to_end(&mut records).unwrap();
    records
}
