//! Damaged messages are refused. `tests/cli/test_files.py` compares with AWS's program.

use keystead_esdk::{Decryptor, EncryptedDataKey, Encryptor, Error};

const DATA_KEY: [u8; 32] = [7; 32];
const FRAME: usize = 64 * 1024;

fn encrypt(plaintext: &[u8], is_signed: bool) -> Result<Vec<u8>, Error> {
    let key =
        EncryptedDataKey { provider: "p".into(), provider_info: vec![1], ciphertext: vec![2] };
    let (encryptor, mut message) =
        (Encryptor::new([("a".into(), "b".into())].into(), is_signed)?, Vec::new());
    encryptor.encrypt(&DATA_KEY, vec![key], plaintext, &mut message).map(|()| message)
}

/// Returns what was written before the message was refused, or `None` if it was accepted.
fn written_before_refusal(message: &[u8]) -> Option<usize> {
    let mut output = Vec::new();
    let result = Decryptor::open(message).and_then(|opened| opened.decrypt(&DATA_KEY, &mut output));
    result.err().map(|_| output.len())
}

#[test]
fn every_changed_bit_and_every_cut_is_refused_before_any_output() {
    for is_signed in [false, true] {
        let message = encrypt(b"hello", is_signed).unwrap();
        assert_eq!(written_before_refusal(&message), None);
        assert_eq!(written_before_refusal(&[&message[..], &[0]].concat()), Some(0));
        for at in 0..message.len() {
            assert_eq!(written_before_refusal(&message[..at]), Some(0), "cut at {at}");
            for bit in 0..8 {
                let mut changed = message.clone();
                changed[at] ^= 1 << bit;
                assert_eq!(written_before_refusal(&changed), Some(0), "bit {bit} of byte {at}");
            }
        }
    }
}

#[test]
fn frames_cannot_be_swapped_dropped_or_repeated() {
    let message = encrypt(&vec![0; 2 * FRAME], false).unwrap();
    let (frame_len, final_len) = (4 + 12 + FRAME + 16, 4 + 4 + 12 + 4 + 16);
    let (header, body) = message.split_at(message.len() - 2 * frame_len - final_len);
    let (one, two, end) =
        (&body[..frame_len], &body[frame_len..2 * frame_len], &body[2 * frame_len..]);
    assert_eq!(written_before_refusal(&[header, one, two, end].concat()), None);
    assert_eq!(written_before_refusal(&[header, two, one, end].concat()), Some(0));
    assert_eq!(written_before_refusal(&[header, one, end].concat()), Some(FRAME));
    assert_eq!(written_before_refusal(&[header, one, one, end].concat()), Some(FRAME));
    assert_eq!(written_before_refusal(&[header, one, two].concat()), Some(2 * FRAME));
}
