//! The state of the module between `C_Initialize` and `C_Finalize`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use cryptoki_sys::*;
use keystead_aws_client::guest::{Guest, RunProcess};
use keystead_pkcs11_file::{ModuleFile, location};

use crate::descriptions::SLOT;
use crate::failure::{Failure, Result, failure, require};
use crate::fork::{self, Process};
use crate::log;
use crate::network_thread::{self, NetworkThread};
use crate::sessions::Sessions;
use crate::token::Token;

static LIBRARY: ArcSwapOption<Library> = ArcSwapOption::const_empty();

/// What only unsafe code can find out about the host's process, or do in it.
pub struct Host {
    /// Whether the host has more rights than the user who has set its variables, as a setuid program has.
    pub is_privileged: bool,
    pub variables: fn() -> BTreeMap<OsString, OsString>,
    pub with_signals_blocked: fn(&mut dyn FnMut()),
    pub run_credential_process: RunProcess,
}

pub struct Library {
    process: Process,
    phase: Phase,
    /// Without its file, the module has no slot.
    slot: Option<Slot>,
}

/// The child of a `fork` keeps its parent's slot even after `C_Finalize`, because it may have lost the
/// variables or the right to read the file. For example, the workers of nginx clear their variables, and
/// then call `C_Finalize` and `C_Initialize`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// This process has read the module's file.
    Initialized,
    /// Only an ancestor has called `C_Initialize`. This process may go on, or call that too.
    Inherited,
    InitializedInChild,
    FinalizedInChild,
}

pub struct Slot {
    pub token: Arc<Token>,
    pub sessions: Sessions,
    pub network_thread: NetworkThread,
}

impl Library {
    pub fn current() -> Result<Arc<Self>> {
        let library = Self::of_this_process().filter(|own| own.phase != Phase::FinalizedInChild);
        library
            .ok_or_else(|| failure!(CKR_CRYPTOKI_NOT_INITIALIZED, "C_Initialize must come first"))
    }

    /// The first call in the child of a `fork` replaces what the child has inherited.
    fn of_this_process() -> Option<Arc<Self>> {
        loop {
            let library = LIBRARY.load_full()?;
            if library.process == Process::current() {
                return Some(library);
            }
            let phase = match library.phase {
                Phase::FinalizedInChild => Phase::FinalizedInChild,
                _ => Phase::Inherited,
            };
            replace_library(Some(&library), Some(library.successor(phase, Sessions::for_child)));
            // Dropping it would use the parent's locks and descriptors.
            std::mem::forget(library);
        }
    }

    /// Returns a library of this process with the same token, which has no thread yet.
    fn successor(&self, phase: Phase, next_sessions: fn(&Sessions) -> Sessions) -> Self {
        let slot = self.slot.as_ref().map(|slot| Slot {
            token: slot.token.clone(),
            sessions: next_sessions(&slot.sessions),
            network_thread: NetworkThread::new(slot.network_thread.settings.clone()),
        });
        Self { process: Process::current(), phase, slot }
    }

    pub fn initialize(arguments: Option<&CK_C_INITIALIZE_ARGS>, host: &Host) -> Result<()> {
        let earlier = Self::of_this_process();
        if earlier.is_none() && !host.is_privileged {
            log::follow_variable();
        }
        arguments.map_or(Ok(()), check_arguments)?;
        let library = match &earlier {
            Some(earlier)
                if matches!(earlier.phase, Phase::Initialized | Phase::InitializedInChild) =>
            {
                return Err(Failure::routine(CKR_CRYPTOKI_ALREADY_INITIALIZED));
            }
            Some(earlier) if earlier.slot.is_some() => {
                earlier.successor(Phase::InitializedInChild, |_| Sessions::default())
            }
            _ => Self {
                process: Process::current(),
                phase: Phase::Initialized,
                slot: Slot::read(host)?,
            },
        };
        if !replace_library(earlier.as_ref(), Some(library)) {
            return Err(Failure::routine(CKR_CRYPTOKI_ALREADY_INITIALIZED));
        }
        earlier.inspect(|library| library.stop());
        Ok(())
    }

    pub fn finalize(self: &Arc<Self>) -> Result<()> {
        let is_in_child = self.phase != Phase::Initialized;
        let remainder =
            is_in_child.then(|| self.successor(Phase::FinalizedInChild, |_| Sessions::default()));
        let is_first = replace_library(Some(self), remainder);
        require!(is_first, CKR_CRYPTOKI_NOT_INITIALIZED, "another thread has called C_Finalize");
        self.stop();
        Ok(())
    }

    fn stop(&self) {
        if let Some(slot) = &self.slot {
            slot.network_thread.stop();
        }
    }

    pub fn slot_ids(&self) -> &[CK_SLOT_ID] {
        if self.slot.is_some() { &[SLOT] } else { &[] }
    }

    pub fn slot(&self, id: CK_SLOT_ID) -> Result<&Slot> {
        let slot = self.slot.as_ref().filter(|_| id == SLOT);
        slot.ok_or_else(|| failure!(CKR_SLOT_ID_INVALID, "there is no slot {id}"))
    }

    pub fn slot_of_sessions(&self) -> Result<&Slot> {
        self.slot.as_ref().ok_or_else(|| failure!(CKR_SESSION_HANDLE_INVALID, "there is no slot"))
    }
}

/// The module always uses the locks and the threads of the operating system. The standard would have it
/// refuse `CKF_LIBRARY_CANT_CREATE_OS_THREADS`, but GnuTLS always sets that flag, and would give up.
fn check_arguments(arguments: &CK_C_INITIALIZE_ARGS) -> Result<()> {
    require!(arguments.pReserved.is_null(), CKR_ARGUMENTS_BAD, "pReserved is not null");
    let has_functions = arguments.CreateMutex.is_some();
    let has_others = [arguments.DestroyMutex, arguments.LockMutex, arguments.UnlockMutex]
        .map(|function| function.is_some());
    let is_consistent = has_others == [has_functions; 3];
    require!(is_consistent, CKR_ARGUMENTS_BAD, "only some of the functions for mutexes are given");
    let may_lock = !has_functions || arguments.flags & CKF_OS_LOCKING_OK != 0;
    require!(may_lock, CKR_CANT_LOCK, "the module cannot use the host's functions for mutexes");
    Ok(())
}

/// Returns false, and changes nothing, if another thread has replaced `expected` before.
fn replace_library(expected: Option<&Arc<Library>>, new: Option<Library>) -> bool {
    let expected = expected.cloned();
    let found = LIBRARY.compare_and_swap(&expected, new.map(Arc::new));
    found.as_ref().map(Arc::as_ptr) == expected.as_ref().map(Arc::as_ptr)
}

impl Slot {
    /// Reads the module's file. A privileged host ignores all variables, because they could name a
    /// `credential_process` or a log.
    fn read(host: &Host) -> Result<Option<Self>> {
        let _busy = fork::Busy::begin();
        let path =
            if host.is_privileged { location::SYSTEM_FILE.into() } else { location::in_use() };
        let file = match ModuleFile::read(&path) {
            Ok(file) => file,
            // p11-kit loads the module into many programs, also those of users who have no keys.
            Err(error) if error.downcast_ref().is_some_and(is_absent) => {
                log::write(&format!("there is no token; run `keystead pkcs11 setup`: {error:#}"));
                return Ok(None);
            }
            Err(error) => return Err(failure!(CKR_FUNCTION_FAILED, "{error:#}")),
        };
        let ModuleFile { profile, region, endpoint_urls, keys } = file;
        let token = Token::new(keys)
            .map_err(|error| failure!(CKR_FUNCTION_FAILED, "read {}: {error:#}", path.display()))?;
        let variables = if host.is_privileged {
            check_only_root_may_write(&path)?;
            // The caller's SSL_CERT_FILE would choose the system's CAs.
            BTreeMap::from([("KEYSTEAD_CA_BUNDLE_ONLY".into(), "true".into())])
        } else {
            // This is a copy, because the host may change its variables while the module reads them.
            (host.variables)()
        };
        let guest = Guest { variables, profile, region, run_process: host.run_credential_process };
        let with_signals_blocked = host.with_signals_blocked;
        let settings = network_thread::Settings { guest, endpoint_urls, with_signals_blocked };
        let network_thread = NetworkThread::new(Arc::new(settings));
        Ok(Some(Self { token: Arc::new(token), sessions: Sessions::default(), network_thread }))
    }
}

fn check_only_root_may_write(path: &Path) -> Result<()> {
    let is_safe = fs::metadata(path).is_ok_and(|file| file.uid() == 0 && file.mode() & 0o022 == 0);
    require!(is_safe, CKR_FUNCTION_FAILED, "others than root may write {}", path.display());
    Ok(())
}

fn is_absent(error: &io::Error) -> bool {
    use ErrorKind::{NotADirectory, NotFound, PermissionDenied};
    matches!(error.kind(), NotFound | NotADirectory | PermissionDenied)
}
