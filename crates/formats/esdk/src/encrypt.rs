//! Writes a message.

use std::io::{ErrorKind, Read, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::esdk::{MessageKey, MessageSigner, SignedBytes};
use keystead_crypto::random;

use crate::error::Error;
use crate::frame::{self, FINAL_MARKER, FrameKind, IV_LEN};
use crate::header::{self, EncryptedDataKey, EncryptionContext, Header, PUBLIC_KEY_NAME};
use crate::output::Output;

const FRAME_LEN: u32 = 64 * 1024;
const REGULAR_HEADER_LEN: usize = 4 + IV_LEN;
const FINAL_HEADER_LEN: usize = FINAL_MARKER.len() + REGULAR_HEADER_LEN + 4;
const RESERVED_PREFIX: &str = "aws-crypto-";

/// A message that still needs its data key.
pub struct Encryptor {
    context: EncryptionContext,
    signer: Option<MessageSigner>,
}

impl Encryptor {
    pub fn new(mut context: EncryptionContext, is_signed: bool) -> Result<Self, Error> {
        if context.keys().any(|name| name.starts_with(RESERVED_PREFIX)) {
            let text =
                format!("names in the encryption context cannot begin with {RESERVED_PREFIX}");
            return Err(Error::Unsupported(text));
        }
        let signer = is_signed.then(MessageSigner::generate).transpose()?;
        if let Some(signer) = &signer {
            context.insert(PUBLIC_KEY_NAME.into(), STANDARD.encode(signer.public_key()?));
        }
        header::encode_context(&context)?;
        Ok(Self { context, signer })
    }

    /// Returns the encryption context with which the data key must be encrypted.
    pub fn context(&self) -> &EncryptionContext {
        &self.context
    }

    /// Encrypts `input` to its end.
    pub fn encrypt(
        self,
        data_key: &[u8; 32],
        data_keys: Vec<EncryptedDataKey>,
        mut input: impl Read,
        mut output: impl Write + Send,
    ) -> Result<(), Error> {
        let Self { context, signer } = self;
        let (is_signed, message_id) = (signer.is_some(), random::bytes()?);
        let (key, commitment) =
            MessageKey::derive(data_key, header::suite_id(is_signed), &message_id)?;
        let mut signed = is_signed.then(SignedBytes::default);
        let write = |bytes: &[u8]| {
            signed.iter_mut().for_each(|signed| signed.update(bytes));
            output.write_all(bytes)
        };
        let header =
            Header { is_signed, message_id, context, data_keys, frame_len: FRAME_LEN, commitment };
        let header = header.encode()?;
        Output::run(write, |output| {
            output.push(&header)?;
            output.push(&key.seal(frame::iv(0), &header, &mut [])?)?;
            encrypt_frames(&key, &message_id, &mut input, output)
        })?;

        let mut footer = Vec::new();
        if let Some((signer, signed)) = signer.zip(signed) {
            header::write_field(&mut footer, &signer.sign(signed)?)?;
        }
        output.write_all(&footer).and_then(|()| output.flush()).map_err(Error::Write)
    }
}

fn encrypt_frames(
    key: &MessageKey,
    message_id: &[u8; 32],
    input: &mut impl Read,
    output: &mut Output,
) -> Result<(), Error> {
    for number in 1..=u32::MAX {
        let room = output.room(FINAL_HEADER_LEN + FRAME_LEN as usize)?;
        let text = &mut room[REGULAR_HEADER_LEN..][..FRAME_LEN as usize];
        let len = fill(input, text)?;
        let kind = if len < text.len() { FrameKind::Final } else { FrameKind::Regular };
        let tag = key.seal(
            frame::iv(number),
            &frame::aad(message_id, kind, number, len),
            &mut text[..len],
        )?;
        let header = frame_header(kind, number, len)?;
        if kind == FrameKind::Final {
            room.copy_within(REGULAR_HEADER_LEN..REGULAR_HEADER_LEN + len, FINAL_HEADER_LEN);
        }
        room[..header.len()].copy_from_slice(&header);
        output.release(header.len() + len);
        output.push(&tag)?;
        if kind == FrameKind::Final {
            break;
        }
    }
    Ok(())
}

fn frame_header(kind: FrameKind, number: u32, len: usize) -> Result<Vec<u8>, Error> {
    let (iv, number) = (frame::iv(number), number.to_be_bytes());
    match (kind, u32::try_from(len)) {
        (FrameKind::Final, Ok(len)) => {
            Ok([&FINAL_MARKER[..], &number, &iv, &len.to_be_bytes()].concat())
        }
        _ if number != FINAL_MARKER => Ok([&number[..], &iv].concat()),
        _ => Err(Error::Unsupported("the input is larger than 256 TiB".into())),
    }
}

/// Reads until `buffer` is full or the input ends, and returns the number of bytes.
fn fill(input: &mut impl Read, buffer: &mut [u8]) -> Result<usize, Error> {
    let mut len = 0;
    while len < buffer.len() {
        match input.read(&mut buffer[len..]) {
            Ok(0) => break,
            Ok(more) => len += more,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(Error::Read(error)),
        }
    }
    Ok(len)
}
