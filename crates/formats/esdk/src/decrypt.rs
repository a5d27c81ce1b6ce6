//! Reads and verifies a message.

use std::io::{Read, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::constant_time_eq;
use keystead_crypto::esdk::{MessageKey, SignedBytes};
use keystead_crypto::gcm::TAG_LEN;

use crate::error::Error;
use crate::frame::{self, FINAL_MARKER, FrameKind, IV_LEN};
use crate::header::{self, EncryptedDataKey, EncryptionContext, Header, PUBLIC_KEY_NAME};
use crate::output::Output;

/// A frame is verified as a whole, so it must fit into memory.
const MAX_FRAME_MIB: u64 = 64;

/// A message whose header was read, but is not verified yet.
pub struct Decryptor<R> {
    header: Header,
    header_bytes: Vec<u8>,
    input: Input<R>,
}

impl<R: Read> Decryptor<R> {
    /// Reads the header. `input` gets small reads, and should have a buffer.
    pub fn open(mut input: R) -> Result<Self, Error> {
        let (header, header_bytes) = Header::read(&mut input)?;
        if header.is_signed != header.context.contains_key(PUBLIC_KEY_NAME) {
            return Err(Error::damaged("its algorithm suite does not fit its encryption context"));
        }
        let mut signed = header.is_signed.then(SignedBytes::default);
        signed.iter_mut().for_each(|signed| signed.update(&header_bytes));
        Ok(Self { header, header_bytes, input: Input { reader: input, signed } })
    }

    /// Adds pairs of the encryption context that the writer required, and left out of the header.
    /// The header's tag covers them, so the message decrypts only with exactly those pairs.
    pub fn with_required_pairs(mut self, pairs: EncryptionContext) -> Result<Self, Error> {
        self.header_bytes.extend(header::encode_context(&pairs)?);
        for (name, value) in pairs {
            self.header.context.entry(name).or_insert(value);
        }
        Ok(self)
    }

    pub fn context(&self) -> &EncryptionContext {
        &self.header.context
    }

    pub fn data_keys(&self) -> &[EncryptedDataKey] {
        &self.header.data_keys
    }

    /// Writes each frame after it has verified that frame, and the last one only after it has
    /// verified the whole message.
    pub fn decrypt(
        mut self,
        data_key: &[u8; 32],
        mut output: impl Write + Send,
    ) -> Result<(), Error> {
        let key = self.verify_header(data_key)?;
        Output::run(|bytes| output.write_all(bytes), |output| self.decrypt_frames(&key, output))?;
        output.flush().map_err(Error::Write)
    }

    fn decrypt_frames(&mut self, key: &MessageKey, output: &mut Output) -> Result<(), Error> {
        for number in 1..=u32::MAX {
            let (kind, len) = self.read_frame_header(number)?;
            let buffer = output.room(len + TAG_LEN)?;
            self.input.fill(buffer)?;
            let aad = frame::aad(&self.header.message_id, kind, number, len);
            key.open(frame::iv(number), &aad, buffer).map_err(|_| changed(number))?;
            if kind != FrameKind::Regular {
                return self.verify_end().map(|()| output.release(len));
            }
            output.release(len);
        }
        Err(Error::damaged("it has too many frames"))
    }

    fn verify_header(&mut self, data_key: &[u8; 32]) -> Result<MessageKey, Error> {
        let Header { is_signed, message_id, commitment, .. } = &self.header;
        let (key, derived) =
            MessageKey::derive(data_key, header::suite_id(*is_signed), message_id)?;
        let mut tag = self.input.array::<TAG_LEN>()?;
        if !constant_time_eq(&derived, commitment)
            || key.open(frame::iv(0), &self.header_bytes, &mut tag).is_err()
        {
            return Err(Error::damaged("its header was changed"));
        }
        Ok(key)
    }

    /// Returns the kind of the next frame, and the length of its plaintext.
    fn read_frame_header(&mut self, number: u32) -> Result<(FrameKind, usize), Error> {
        let (input, frame_len) = (&mut self.input, u64::from(self.header.frame_len));
        let (kind, found_number) = match frame_len {
            0 => (FrameKind::SingleBlock, number.to_be_bytes()),
            _ => match input.array()? {
                FINAL_MARKER => (FrameKind::Final, input.array()?),
                found => (FrameKind::Regular, found),
            },
        };
        let iv = input.array::<IV_LEN>()?;
        let len = match kind {
            FrameKind::Regular => frame_len,
            FrameKind::Final => u32::from_be_bytes(input.array()?).into(),
            FrameKind::SingleBlock => u64::from_be_bytes(input.array()?),
        };
        let is_too_long = kind == FrameKind::Final && len > frame_len;
        if found_number != number.to_be_bytes() || iv != frame::iv(number) || is_too_long {
            return Err(changed(number));
        }
        let len =
            usize::try_from(len).ok().filter(|_| len <= MAX_FRAME_MIB << 20).ok_or_else(|| {
                Error::Unsupported(format!(
                    "the file has {len} bytes in one frame, and the limit is {MAX_FRAME_MIB} MiB; \
                decrypt it with aws-encryption-cli"
                ))
            })?;
        Ok((kind, len))
    }

    /// Verifies the signature, and that nothing follows the message.
    fn verify_end(&mut self) -> Result<(), Error> {
        if let Some(signed) = self.input.signed.take() {
            let mut signature = vec![0; u16::from_be_bytes(self.input.array()?).into()];
            self.input.fill(&mut signature)?;
            let public_key = self.header.context.get(PUBLIC_KEY_NAME);
            let public_key = public_key.and_then(|text| STANDARD.decode(text).ok());
            if !public_key.is_some_and(|key| signed.has_signature(&key, &signature)) {
                return Err(Error::damaged("its signature is wrong"));
            }
        }
        match self.input.array::<1>() {
            Ok(_) => Err(Error::damaged("more bytes follow its end")),
            Err(Error::Truncated) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

fn changed(number: u32) -> Error {
    Error::damaged(format!("frame {number} was changed"))
}

/// Reads a message, and hashes it if it is signed.
struct Input<R> {
    reader: R,
    signed: Option<SignedBytes>,
}

impl<R: Read> Input<R> {
    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), Error> {
        self.reader.read_exact(buffer).map_err(Error::of_read)?;
        self.signed.iter_mut().for_each(|signed| signed.update(buffer));
        Ok(())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        let mut array = [0; N];
        self.fill(&mut array).map(|()| array)
    }
}
