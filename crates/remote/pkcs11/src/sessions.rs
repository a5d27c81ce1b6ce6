//! The open sessions, the login, and the operations that are in progress in each session.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::ArcSwap;
use cryptoki_sys::*;
use rpds::RedBlackTreeMapSync;

use crate::failure::{Failure, Result, failure, require};
use crate::sign_request::SignRequest;
use crate::signing::Signing;

pub const MAX_SESSIONS: usize = 10_000;

/// No handle is given out twice, so that a handle from before `C_Finalize` stays invalid.
static NEXT_HANDLE: AtomicU64 = AtomicU64::new(1);

/// The table has no lock, so that the child of a `fork` can always read it.
#[derive(Default)]
pub struct Sessions(ArcSwap<Table>);

#[derive(Clone, Default)]
struct Table {
    sessions: RedBlackTreeMapSync<CK_SESSION_HANDLE, Arc<Session>>,
    is_logged_in: bool,
}

impl Sessions {
    /// Returns the same sessions with new locks, and without their operations.
    pub fn for_child(&self) -> Self {
        let inherited = self.0.load();
        let sessions = inherited.sessions.iter();
        let sessions = sessions.map(|(handle, session)| (*handle, Session::new(session.flags)));
        let table = Table { sessions: sessions.collect(), is_logged_in: inherited.is_logged_in };
        Self(ArcSwap::from_pointee(table))
    }

    pub fn open(&self, flags: CK_FLAGS) -> Result<CK_SESSION_HANDLE> {
        let is_serial = flags & CKF_SERIAL_SESSION != 0;
        require!(is_serial, CKR_SESSION_PARALLEL_NOT_SUPPORTED, "CKF_SERIAL_SESSION is not set");
        let is_async = flags & CKF_ASYNC_SESSION != 0;
        require!(!is_async, CKR_SESSION_ASYNC_NOT_SUPPORTED, "CKF_ASYNC_SESSION is set");
        let handle = NEXT_HANDLE.fetch_add(1, Ordering::Relaxed);
        let session = Session::new(flags & (CKF_SERIAL_SESSION | CKF_RW_SESSION));
        self.change(|table| {
            let has_room = table.sessions.size() < MAX_SESSIONS;
            require!(has_room, CKR_SESSION_COUNT, "{MAX_SESSIONS} sessions are open");
            table.sessions.insert_mut(handle, session.clone());
            Ok(())
        })?;
        Ok(handle)
    }

    pub fn get(&self, handle: CK_SESSION_HANDLE) -> Result<Arc<Session>> {
        self.0.load().sessions.get(&handle).cloned().ok_or_else(|| no_session(handle))
    }

    /// Closing the last session logs the user out.
    pub fn close(&self, handle: CK_SESSION_HANDLE) -> Result<()> {
        self.change(|table| {
            let was_open = table.sessions.remove_mut(&handle);
            table.is_logged_in &= !table.sessions.is_empty();
            if was_open { Ok(()) } else { Err(no_session(handle)) }
        })
    }

    pub fn close_all(&self) {
        self.0.store(Arc::default());
    }

    /// Counts the sessions that have all these flags.
    pub fn count(&self, flags: CK_FLAGS) -> usize {
        self.0.load().sessions.values().filter(|session| session.flags & flags == flags).count()
    }

    pub fn state_of(&self, session: &Session) -> CK_STATE {
        match (session.flags & CKF_RW_SESSION != 0, self.0.load().is_logged_in) {
            (false, false) => CKS_RO_PUBLIC_SESSION,
            (false, true) => CKS_RO_USER_FUNCTIONS,
            (true, false) => CKS_RW_PUBLIC_SESSION,
            (true, true) => CKS_RW_USER_FUNCTIONS,
        }
    }

    /// The token needs no login, and has no PIN. But many programs log in anyway, so that succeeds.
    pub fn log_in(&self, user_type: CK_USER_TYPE) -> Result<()> {
        let is_for_operation = user_type == CKU_CONTEXT_SPECIFIC;
        require!(!is_for_operation, CKR_OPERATION_NOT_INITIALIZED, "no operation needs a login");
        require!(user_type == CKU_USER, CKR_USER_TYPE_INVALID, "the token has only CKU_USER");
        self.set_logged_in(true, CKR_USER_ALREADY_LOGGED_IN)
    }

    pub fn log_out(&self) -> Result<()> {
        self.set_logged_in(false, CKR_USER_NOT_LOGGED_IN)
    }

    fn set_logged_in(&self, is_logged_in: bool, code_if_unchanged: CK_RV) -> Result<()> {
        self.change(|table| {
            if table.is_logged_in == is_logged_in {
                return Err(Failure::routine(code_if_unchanged));
            }
            table.is_logged_in = is_logged_in;
            Ok(())
        })
    }

    /// Repeats `edit` if another thread has changed the table meanwhile. An edit that fails must
    /// leave the table as it was.
    fn change(&self, edit: impl Fn(&mut Table) -> Result<()>) -> Result<()> {
        let mut result = Ok(());
        self.0.rcu(|current| {
            let mut table = Table::clone(current);
            result = edit(&mut table);
            table
        });
        result
    }
}

fn no_session(handle: CK_SESSION_HANDLE) -> Failure {
    failure!(CKR_SESSION_HANDLE_INVALID, "there is no session {handle}")
}

pub struct Session {
    pub flags: CK_FLAGS,
    operations: Mutex<Operations>,
}

#[derive(Default)]
struct Operations {
    /// The objects that `C_FindObjects` has yet to return.
    search: Option<VecDeque<CK_OBJECT_HANDLE>>,
    signing: Option<Signing>,
    /// Whether `C_SignUpdate` has been called for that signing operation.
    is_signing_in_parts: bool,
}

/// What `C_Sign` or `C_SignFinal` has to do.
pub enum NextStep {
    /// The buffer is too short for a signature of this length, and the operation goes on.
    AskForBuffer(usize),
    CallSign(SignRequest),
}

impl Session {
    fn new(flags: CK_FLAGS) -> Arc<Self> {
        Arc::new(Self { flags, operations: Mutex::default() })
    }

    fn operations(&self) -> MutexGuard<'_, Operations> {
        self.operations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn begin_search(&self, found: Vec<CK_OBJECT_HANDLE>) -> Result<()> {
        let search = &mut self.operations().search;
        require!(search.is_none(), CKR_OPERATION_ACTIVE, "a search is in progress");
        *search = Some(found.into());
        Ok(())
    }

    pub fn continue_search(&self, max_count: usize) -> Result<Vec<CK_OBJECT_HANDLE>> {
        let mut operations = self.operations();
        let remaining = operations.search.as_mut().ok_or_else(|| not_begun("C_FindObjectsInit"))?;
        Ok(remaining.drain(..max_count.min(remaining.len())).collect())
    }

    pub fn end_search(&self) -> Result<()> {
        self.operations().search.take().map(drop).ok_or_else(|| not_begun("C_FindObjectsInit"))
    }

    /// Ends the operations that `flags` name, as in `C_SessionCancel`.
    pub fn cancel(&self, flags: CK_FLAGS) {
        let mut operations = self.operations();
        operations.search.take_if(|_| flags & CKF_FIND_OBJECTS != 0);
        operations.signing.take_if(|_| flags & CKF_SIGN != 0);
    }

    pub fn begin_signing(&self, begin: impl FnOnce() -> Result<Signing>) -> Result<()> {
        let mut operations = self.operations();
        require!(operations.signing.is_none(), CKR_OPERATION_ACTIVE, "a signature is in progress");
        operations.signing = Some(begin()?);
        operations.is_signing_in_parts = false;
        Ok(())
    }

    /// Every failure ends the operation, also if the host's arguments have caused it.
    pub fn continue_signing(&self, part: Result<&[u8]>) -> Result<()> {
        let mut operations = self.operations();
        let mut signing = operations.signing.take().ok_or_else(|| not_begun("C_SignInit"))?;
        signing.update(part?)?;
        operations.signing = Some(signing);
        operations.is_signing_in_parts = true;
        Ok(())
    }

    /// Only `C_Sign` has `whole_data`. Every result but [`NextStep::AskForBuffer`] ends the operation.
    pub fn finish_signing(
        &self,
        whole_data: Result<Option<&[u8]>>,
        buffer_len: Result<usize>,
    ) -> Result<NextStep> {
        let mut operations = self.operations();
        let mut signing = operations.signing.take().ok_or_else(|| not_begun("C_SignInit"))?;
        let whole_data = whole_data?;
        require!(
            whole_data.is_none() || !operations.is_signing_in_parts,
            CKR_OPERATION_ACTIVE,
            "only C_SignFinal can follow C_SignUpdate"
        );
        let signature_len = signing.signature_len();
        if buffer_len? < signature_len {
            operations.signing = Some(signing);
            return Ok(NextStep::AskForBuffer(signature_len));
        }
        signing.update(whole_data.unwrap_or_default())?;
        signing.into_request().map(NextStep::CallSign)
    }
}

fn not_begun(first_function: &str) -> Failure {
    failure!(CKR_OPERATION_NOT_INITIALIZED, "{first_function} must come first")
}
