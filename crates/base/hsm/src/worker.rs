//! The worker process. It holds one PKCS#11 session and serves the node that started it.

use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use cryptoki::object::{Attribute, AttributeType, ObjectHandle};
use cryptoki::session::Session;

use crate::aes_gcm::{self, ExpectedIv};
use crate::error::Pkcs11Error;
use crate::protocol::{Failure, OpenSession, Request, Response, json_line};
use crate::{key_creation, token};

/// Answers requests until the node disconnects. Standard input is a socket that carries both
/// requests and responses, because some PKCS#11 libraries print to standard output.
///
/// # Errors
/// Standard input is not a socket to a node.
pub fn serve() -> io::Result<()> {
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let respond = |response: Response| (&socket).write_all(&json_line(&response)?);
    let mut lines = BufReader::new(&socket).lines();
    let Some(first) = lines.next() else { return Ok(()) };
    let mut worker = match Worker::open(serde_json::from_str(&first?)?) {
        Ok(worker) => worker,
        Err(failure) => return respond(Err(failure)),
    };
    respond(Ok(Vec::new()))?;
    lines.try_for_each(|request| respond(worker.handle_request(serde_json::from_str(&request?)?)))
}

struct Worker {
    token_label: String,
    session: Session,
    had_wrong_pins_at_open: bool,
    /// Whether the token reported a login when the session began. Some tokens never report one.
    was_logged_in: bool,
    expected_iv: ExpectedIv,
    /// Key handles by label. They are cached because searches slow down with each key in the token.
    handles: HashMap<String, ObjectHandle>,
}

impl Worker {
    fn open(OpenSession { token, pin }: OpenSession) -> Result<Self, Failure> {
        let library = token::load_module(&token.module)?;
        let (slot, found) = token::find_token(&library, &token.label)?;
        let session = token::open_session(&library, slot)?;
        if let Some(pin) = pin
            && !token::log_in(&session, &found, pin.as_bytes())?
        {
            return Err(Failure::WrongPin);
        }
        let has_failed_logins = found.user_pin_count_low() || found.user_pin_final_try();
        Ok(Self {
            token_label: token.label,
            was_logged_in: token::is_logged_in(&session)?,
            expected_iv: ExpectedIv::default(),
            session,
            had_wrong_pins_at_open: has_failed_logins,
            handles: HashMap::new(),
        })
    }

    fn handle_request(&mut self, request: Request) -> Response {
        match request {
            Request::Check => self.check_session()?,
            Request::CountsWrongPins => return Ok(vec![self.had_wrong_pins_at_open.into()]),
            Request::Find { key } => {
                self.find_key(&key)?.ok_or(Failure::NoKey)?;
            }
            Request::Generate { key } => {
                self.check_session()?;
                key_creation::ensure_key(&self.session, &self.token_label, &key)?;
            }
            Request::Destroy { key } => {
                if let Some(handle) = self.find_key(&key)? {
                    self.handles.remove(&key);
                    self.session.destroy_object(handle)?;
                }
            }
            Request::Encrypt { key, plaintext, aad } => {
                let handle = self.find_key(&key)?.ok_or(Failure::NoKey)?;
                let encrypted =
                    aes_gcm::encrypt(&self.session, handle, self.expected_iv, &plaintext, &aad)?;
                self.expected_iv = encrypted.expected_iv;
                return Ok([encrypted.iv, encrypted.ciphertext_and_tag].concat());
            }
            Request::Decrypt { key, iv, ciphertext_and_tag, aad } => {
                let handle = self.find_key(&key)?.ok_or(Failure::NoKey)?;
                let decrypted =
                    aes_gcm::decrypt(&self.session, handle, &iv, &ciphertext_and_tag, &aad);
                return Ok(decrypted.map_err(aes_gcm::explain)?.to_vec());
            }
            Request::Random { count } => return Ok(self.session.generate_random_vec(count)?),
        }
        Ok(Vec::new())
    }

    fn check_session(&self) -> Result<(), Pkcs11Error> {
        if !token::is_logged_in(&self.session)? && self.was_logged_in {
            return Err(Pkcs11Error::LoginLost(self.token_label.clone()));
        }
        Ok(())
    }

    fn find_key(&mut self, key: &str) -> Result<Option<ObjectHandle>, Pkcs11Error> {
        // Check the label of a cached handle, because a token may reuse a destroyed key's handle.
        let has_label = |handle: &ObjectHandle| {
            let label = self.session.get_attributes(*handle, &[AttributeType::Label]);
            label.is_ok_and(|label| label == [Attribute::Label(key.into())])
        };
        if let Some(handle) = self.handles.get(key).copied().filter(has_label) {
            return Ok(Some(handle));
        }
        let found = token::find_key(&self.session, &self.token_label, key)?;
        if found.is_none() {
            // A session without a login sees no private key, and the search reports no error.
            self.check_session()?;
        }
        self.handles.extend(found.map(|handle| (key.to_owned(), handle)));
        Ok(found)
    }
}
