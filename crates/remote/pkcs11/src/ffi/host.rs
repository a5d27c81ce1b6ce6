//! The calls into the C library that concern the host's process.
//!
//! OpenSSL's pkcs11-provider loads modules with `RTLD_DEEPBIND`. The module's symbols then bind to the C
//! library's own definitions, even if the host has replaced those.

use std::collections::BTreeMap;
use std::ffi::{CStr, CString, OsStr, OsString, c_char};
use std::mem::MaybeUninit;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};

use keystead_aws_client::guest::RunningProcess;

use crate::failure::{Result, require};
use crate::library::Host;
use crate::{credential_process, fork};

// AWS-LC frees memory with these functions if any library of the process has them. With jemalloc in the
// host, it would give blocks of the C library to jemalloc. A hidden weak symbol stays undefined.
std::arch::global_asm!(
    ".irp name, sdallocx, OPENSSL_memory_alloc, OPENSSL_memory_free, OPENSSL_memory_get_size, \
     OPENSSL_memory_realloc",
    r".weak \name",
    r".hidden \name",
    ".endr",
);

pub(super) fn describe() -> Host {
    Host { is_privileged: is_privileged(), variables, with_signals_blocked, run_credential_process }
}

pub(super) fn register_fork_handlers() -> Result<()> {
    static ARE_REGISTERED: AtomicBool = AtomicBool::new(false);
    if ARE_REGISTERED.swap(true, Ordering::Relaxed) {
        return Ok(());
    }
    // SAFETY: the module is never unloaded, and the handler for the child only writes atomics.
    let status = unsafe {
        libc::pthread_atfork(
            Some(fork::before_fork),
            Some(fork::after_fork_in_parent),
            Some(fork::after_fork_in_child),
        )
    };
    ARE_REGISTERED.store(status == 0, Ordering::Relaxed);
    require!(status == 0, CKR_HOST_MEMORY, "pthread_atfork has failed");
    Ok(())
}

fn is_privileged() -> bool {
    // SAFETY: the function has no preconditions.
    unsafe { libc::getauxval(libc::AT_SECURE) != 0 }
}

/// Returns the address of the list that `getenv` and `execvp` use. A host that names `environ` has its own
/// copy of that pointer, which `std::env::vars` and `Command` would miss under `RTLD_DEEPBIND`.
fn environ_of_host() -> *mut *const *const c_char {
    // SAFETY: a null name stands for the host's program, whose handle needs no closing.
    unsafe { libc::dlsym(libc::dlopen(ptr::null(), libc::RTLD_LAZY), c"__environ".as_ptr()).cast() }
}

fn variables() -> BTreeMap<OsString, OsString> {
    let mut variables = BTreeMap::new();
    // SAFETY: the list is null, or it has C strings up to a null pointer. As for `getenv`, the host must
    // not change it meanwhile.
    unsafe {
        let mut entry = environ_of_host().as_ref().copied().unwrap_or_default();
        while !entry.is_null() && !entry.read().is_null() {
            let mut parts = CStr::from_ptr(entry.read()).to_bytes().splitn(2, |byte| *byte == b'=');
            if let Some((name, value)) = parts.next().zip(parts.next()) {
                let name = OsStr::from_bytes(name).to_owned();
                variables.entry(name).or_insert_with(|| OsStr::from_bytes(value).to_owned());
            }
            entry = entry.add(1);
        }
    }
    variables
}

fn with_signals_blocked(work: &mut dyn FnMut()) {
    let mut all_signals = MaybeUninit::uninit();
    let mut earlier_mask = MaybeUninit::uninit();
    // SAFETY: each set is written before it is read. With these arguments, no call can fail.
    unsafe {
        libc::sigfillset(all_signals.as_mut_ptr());
        libc::pthread_sigmask(libc::SIG_SETMASK, all_signals.as_ptr(), earlier_mask.as_mut_ptr());
        work();
        libc::pthread_sigmask(libc::SIG_SETMASK, earlier_mask.as_ptr(), ptr::null_mut());
    }
}

/// The process gets only the variables of `command`, and not the blocked signals of the module's thread.
fn run_credential_process(mut command: Command) -> RunningProcess {
    // A relative path must not lead into a folder of the host's caller.
    if is_privileged() {
        command.current_dir("/");
    }
    let entries = Vec::from_iter(command.get_envs().filter_map(|(name, value)| {
        CString::new([name.as_bytes(), b"=", value?.as_bytes()].concat()).ok()
    }));
    // The closure below may hold addresses, but no pointers.
    let addresses = entries.iter().map(|entry| entry.as_ptr().expose_provenance());
    let list = Vec::from_iter(addresses.chain([0]));
    let environ_address = environ_of_host().expose_provenance();
    // SAFETY: the closure runs in the child, which has only one thread, and it owns all that the list
    // points to. It calls only functions that are safe between `fork` and `exec`.
    unsafe {
        command.pre_exec(move || {
            let _owned_entries = &entries;
            let environ = ptr::with_exposed_provenance_mut::<*const usize>(environ_address);
            if !environ.is_null() {
                environ.write(list.as_ptr());
            }
            let mut no_signals = MaybeUninit::uninit();
            libc::sigemptyset(no_signals.as_mut_ptr());
            libc::pthread_sigmask(libc::SIG_SETMASK, no_signals.as_ptr(), ptr::null_mut());
            Ok(())
        });
    }
    Box::pin(credential_process::run(command))
}
