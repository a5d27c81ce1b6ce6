//! What binds a frame to its message and its place in it.

/// Stands before the sequence number of the final frame.
pub(crate) const FINAL_MARKER: [u8; 4] = [0xFF; 4];
pub(crate) const IV_LEN: usize = 12;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameKind {
    Regular,
    Final,
    /// The whole body of a message without frames.
    SingleBlock,
}

/// Returns the IV of a frame. Frames count from 1, and 0 is the header.
pub(crate) fn iv(number: u32) -> [u8; IV_LEN] {
    let mut iv = [0; IV_LEN];
    iv[IV_LEN - 4..].copy_from_slice(&number.to_be_bytes());
    iv
}

/// Returns the additional authenticated data of a frame with `len` bytes of plaintext.
pub(crate) fn aad(message_id: &[u8; 32], kind: FrameKind, number: u32, len: usize) -> Vec<u8> {
    let label: &[u8] = match kind {
        FrameKind::Regular => b"AWSKMSEncryptionClient Frame",
        FrameKind::Final => b"AWSKMSEncryptionClient Final Frame",
        FrameKind::SingleBlock => b"AWSKMSEncryptionClient Single Block",
    };
    [message_id, label, &number.to_be_bytes(), &(len as u64).to_be_bytes()].concat()
}
