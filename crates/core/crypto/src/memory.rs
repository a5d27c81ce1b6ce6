//! Memory for secrets: kept out of swap and core dumps, and erased when freed.
//!
//! There are many small secrets, and the limit on locked memory is often 8 MiB, so secrets share
//! pages: 64 KiB chunks are mapped and locked once and cut into slots of four sizes. Chunks are
//! never freed; their number is bounded by the peak number of secrets held at once.
#![allow(unsafe_code)]

use std::ptr::{self, NonNull};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{fmt, fs, io, slice};

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mlock, mmap_anonymous};
use rustix::process::{
    DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit,
};
use zeroize::Zeroize;

use crate::error::CryptoError;

const CHUNK_BYTES: usize = 64 * 1024;

/// The slot sizes in bytes. The last one is the maximum size of a secret.
const SLOT_SIZES: [usize; 4] = [64, 256, 1024, 4096];

static ARENA: Mutex<Arena> = Mutex::new(Arena::new());

/// Bytes in locked memory, erased when dropped.
pub struct LockedBytes {
    start: NonNull<u8>,
    len: usize,
    size_class: usize,
}

// SAFETY: each slot belongs to exactly one `LockedBytes`, and `&self` only allows reading it.
unsafe impl Send for LockedBytes {}

// SAFETY: as above; writing takes `&mut self`.
unsafe impl Sync for LockedBytes {}

impl LockedBytes {
    /// Allocates `len` zero bytes.
    ///
    /// # Errors
    /// [`CryptoError::Memory`] if `len` is above 4096 or the system has no memory left.
    pub fn zeroed(len: usize) -> Result<Self, CryptoError> {
        let class = SLOT_SIZES.iter().position(|&slot| len <= slot).ok_or(CryptoError::Memory)?;
        let start = arena().take_slot(class)?;
        Ok(Self { start, len, size_class: class })
    }

    /// Copies `bytes` into locked memory. The caller must erase the original.
    pub fn copy_of(bytes: &[u8]) -> Result<Self, CryptoError> {
        let mut copy = Self::zeroed(bytes.len())?;
        copy.expose_mut().copy_from_slice(bytes);
        Ok(copy)
    }

    /// Returns the secret. The caller must erase any copies.
    pub fn expose(&self) -> &[u8] {
        // SAFETY: the slot has at least `len` initialised bytes, and only `self` owns it.
        unsafe { slice::from_raw_parts(self.start.as_ptr(), self.len) }
    }

    /// Returns the secret for writing.
    pub fn expose_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in `expose`, and `&mut self` makes the access exclusive.
        unsafe { slice::from_raw_parts_mut(self.start.as_ptr(), self.len) }
    }
}

impl Drop for LockedBytes {
    fn drop(&mut self) {
        self.expose_mut().zeroize();
        arena().free[self.size_class].push(FreeSlot(self.start));
    }
}

impl fmt::Debug for LockedBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LockedBytes(..)")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryUsage {
    /// Bytes set aside for secrets.
    pub mapped_bytes: usize,
    /// Bytes that are locked against swapping. A value below `mapped_bytes` means that the limit on
    /// locked memory is too low.
    pub locked_bytes: usize,
}

/// Returns the amount of memory that the process has allocated for secrets.
pub fn usage() -> MemoryUsage {
    let arena = arena();
    MemoryUsage { mapped_bytes: arena.mapped_bytes, locked_bytes: arena.locked_bytes }
}

/// A protection that could not be enabled. The process can run without it, but should log this.
#[derive(Debug, thiserror::Error)]
#[error("{problem}: {cause}; {remedy}")]
pub struct HardeningFailure {
    problem: &'static str,
    remedy: &'static str,
    cause: io::Error,
}

/// Disables core dumps in a command that holds a secret for a short time. Lowering a limit cannot fail.
pub fn forbid_core_dumps() {
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
}

/// Disables core dumps and debugger attachment, tries to lock memory, and raises the limit on open
/// files. Call this first in `main`. Returns the protections that could not be enabled.
pub fn harden_process() -> Vec<HardeningFailure> {
    let no_core = Rlimit { current: Some(0), maximum: Some(0) };
    let probe = Chunk::map().map(|chunk| arena().add_chunk(0, chunk));
    let locking = match probe {
        Ok(None) => Ok(()),
        Ok(Some(error)) => Err(error),
        Err(error) => Err(error),
    };
    let attempts = [
        (
            "core dumps cannot be disabled",
            "set the core file size limit of the service to 0",
            setrlimit(Resource::Core, no_core).map_err(io::Error::from),
        ),
        (
            "memory cannot be excluded from the dumps that root makes",
            "mount /proc writable",
            fs::write("/proc/self/coredump_filter", "0"),
        ),
        (
            "the process cannot be protected from debuggers",
            "run on a kernel that supports PR_SET_DUMPABLE",
            set_dumpable_behavior(DumpableBehavior::NotDumpable).map_err(io::Error::from),
        ),
        (
            "memory for secrets cannot be locked and may be swapped to disk",
            "raise the limit on locked memory (LimitMEMLOCK, ulimit -l) or switch swap off",
            locking,
        ),
    ];
    raise_open_file_limit();
    let failures = attempts.into_iter().filter_map(|(problem, remedy, result)| {
        result.err().map(|cause| HardeningFailure { problem, remedy, cause })
    });
    failures.collect()
}

/// Raises the soft limit on open files to the hard limit. Errors are ignored, because a low limit
/// only means that the process can hold fewer connections.
fn raise_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
    }
}

/// The free slots of every size.
struct Arena {
    free: [Vec<FreeSlot>; SLOT_SIZES.len()],
    mapped_bytes: usize,
    locked_bytes: usize,
}

/// The address of a free slot, which holds only zeros.
struct FreeSlot(NonNull<u8>);

// SAFETY: a free slot has no owner, and only the thread that takes it from the arena uses it.
unsafe impl Send for FreeSlot {}

fn arena() -> MutexGuard<'static, Arena> {
    // A poisoned lock is harmless: no code under the lock leaves the arena half-changed.
    ARENA.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Arena {
    const fn new() -> Self {
        Self { free: [const { Vec::new() }; SLOT_SIZES.len()], mapped_bytes: 0, locked_bytes: 0 }
    }

    fn take_slot(&mut self, class: usize) -> Result<NonNull<u8>, CryptoError> {
        if self.free[class].is_empty() {
            let chunk = Chunk::map().map_err(|_| CryptoError::Memory)?;
            // A chunk that could not be locked is still used; `usage` reports it.
            self.add_chunk(class, chunk);
        }
        self.free[class].pop().map(|slot| slot.0).ok_or(CryptoError::Memory)
    }

    /// Splits a chunk into free slots. Returns the error if the chunk could not be locked.
    fn add_chunk(&mut self, class: usize, chunk: Chunk) -> Option<io::Error> {
        self.mapped_bytes += CHUNK_BYTES;
        if chunk.lock_failure.is_none() {
            self.locked_bytes += CHUNK_BYTES;
        }
        // Slots are popped from the end, so this order uses the lowest address first.
        for offset in (0..CHUNK_BYTES).step_by(SLOT_SIZES[class]).rev() {
            // SAFETY: `offset` is below `CHUNK_BYTES`, the length of the mapping.
            self.free[class].push(FreeSlot(unsafe { chunk.start.add(offset) }));
        }
        chunk.lock_failure
    }
}

/// A fresh mapping of `CHUNK_BYTES` zero bytes, which is never unmapped.
struct Chunk {
    start: NonNull<u8>,
    lock_failure: Option<io::Error>,
}

impl Chunk {
    fn map() -> io::Result<Self> {
        let protection = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: an anonymous private mapping at an address of the kernel's choice overlaps
        // nothing that exists.
        let start =
            unsafe { mmap_anonymous(ptr::null_mut(), CHUNK_BYTES, protection, MapFlags::PRIVATE)? };
        // SAFETY: the range is the mapping just made, and the advice only excludes it from core
        // dumps. An error is harmless, because `harden_process` also disables core dumps.
        let _ = unsafe { madvise(start, CHUNK_BYTES, Advice::LinuxDontDump) };
        // SAFETY: the range is the mapping just made.
        let lock_failure = unsafe { mlock(start, CHUNK_BYTES) }.err().map(io::Error::from);
        let start = NonNull::new(start.cast()).ok_or_else(|| io::Error::other("null mapping"))?;
        Ok(Self { start, lock_failure })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_disjoint_and_erased_between_owners() {
        // Some of these lengths share a slot size, so slots are reused after `drop` erased them.
        for len in [0, 1, 64, 65, 1000, 4096] {
            let mut held: Vec<LockedBytes> = (0..100u8)
                .map(|i| {
                    let mut bytes = LockedBytes::zeroed(len).unwrap();
                    assert!(bytes.expose().iter().all(|&byte| byte == 0));
                    bytes.expose_mut().fill(i + 1);
                    bytes
                })
                .collect();
            held.reverse();
            for (bytes, i) in held.iter().zip((0..100u8).rev()) {
                assert_eq!(bytes.expose().len(), len);
                assert!(bytes.expose().iter().all(|&byte| byte == i + 1));
            }
        }
        let usage = usage();
        assert!(usage.mapped_bytes >= 4 * CHUNK_BYTES && usage.locked_bytes <= usage.mapped_bytes);
    }

    #[test]
    fn oversized_secrets_are_rejected() {
        assert_eq!(LockedBytes::zeroed(4097).unwrap_err(), CryptoError::Memory);
    }

    #[test]
    fn debug_redacts_the_bytes() {
        assert_eq!(format!("{:?}", LockedBytes::zeroed(3).unwrap()), "LockedBytes(..)");
    }

    #[test]
    fn hardening_disables_core_dumps_and_clears_the_dumpable_flag() {
        for failure in harden_process() {
            assert!(failure.to_string().contains("locked memory"), "{failure}");
        }
        let limit = getrlimit(Resource::Core);
        assert_eq!((limit.current, limit.maximum), (Some(0), Some(0)));
        let dumpable = rustix::process::dumpable_behavior().unwrap();
        assert_eq!(dumpable, DumpableBehavior::NotDumpable);
    }
}
