//! KMIP's encoding. The decoder never panics, respects its limit of nesting, and accepts only what
//! differs from its own encoding in the bytes of padding.
#![no_main]
#![allow(clippy::unwrap_used, reason = "a panic is what the fuzzer looks for")]

#[allow(dead_code, reason = "the target uses only the codec")]
#[path = "../../crates/formats/kmip-wire/src/ttlv.rs"]
mod ttlv;

use libfuzzer_sys::fuzz_target;
use ttlv::{Item, MAX_DEPTH, Value, decode_all, encode_all};

fuzz_target!(|data: &[u8]| {
    let Ok(items) = decode_all(data) else { return assert!(Item::decode(data).is_err()) };
    assert_eq!(Item::decode(data).is_ok(), items.len() == 1);
    assert!(items.iter().all(|item| depth(item) <= MAX_DEPTH));
    let encoded = encode_all(&items);
    assert_eq!(encoded.len(), data.len());
    assert!(encoded.iter().zip(data).all(|(own, given)| own == given || *own == 0));
    assert_eq!(decode_all(&encoded).unwrap(), items);
});

fn depth(item: &Item) -> usize {
    let Value::Structure(children) = &item.value else { return 0 };
    1 + children.iter().map(depth).max().unwrap_or(0)
}
