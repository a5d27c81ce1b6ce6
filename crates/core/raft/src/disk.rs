//! Detects a nearly full disk. The node then rejects changes, but still serves reads and votes.
//!
//! The disk can fill up anyway: the node must write entries from other members, and other programs
//! write too. So a reserve file occupies some space, and is deleted when the rest is almost gone.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

use parking_lot::Mutex;
use tokio::time::Instant;

const GIB: u64 = 1 << 30;
/// The name of the file in the data directory that reserves space.
const RESERVE_FILE: &str = "reserve";
const MAX_RESERVE_BYTES: u64 = 64 << 20;
/// How long a measurement of the free space is cached.
const CACHE_TTL: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

/// How much space must stay free.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MinFreeSpace {
    /// The smaller of 1 GiB and 5 % of the file system.
    #[default]
    Automatic,
    Bytes(u64),
}

type SpaceProbe = Box<dyn Fn() -> io::Result<DiskSpace> + Send + Sync>;

/// Reports whether a disk is too full for changes. It measures repeatedly, so it needs no reset.
pub struct DiskGuard {
    probe: Option<SpaceProbe>,
    min_free: MinFreeSpace,
    reserve_file: Option<PathBuf>,
    last_check: Mutex<Option<(Instant, bool)>>,
}

impl DiskGuard {
    /// Monitors the file system of this directory, and reserves some of its space.
    pub fn for_dir(folder: &Path, min_free: MinFreeSpace) -> Self {
        let (probed, reserve) = (folder.to_owned(), Some(folder.join(RESERVE_FILE)));
        Self {
            reserve_file: reserve,
            ..Self::with_probe(move || DiskSpace::of_dir(&probed), min_free)
        }
    }

    pub fn with_probe(
        probe: impl Fn() -> io::Result<DiskSpace> + Send + Sync + 'static,
        min_free: MinFreeSpace,
    ) -> Self {
        Self {
            probe: Some(Box::new(probe)),
            min_free,
            reserve_file: None,
            last_check: Mutex::new(None),
        }
    }

    /// Monitors nothing. Used by nodes that do not write to a disk.
    pub fn disabled() -> Self {
        let min_free = MinFreeSpace::default();
        Self { probe: None, min_free, reserve_file: None, last_check: Mutex::new(None) }
    }

    /// Deletes the reserve file if almost no space is left, so that the node can start.
    pub fn release_reserve_if_full(&self) {
        self.is_full(Instant::now());
    }

    /// Whether the free space is below the minimum. A failed measurement counts as a full disk.
    pub(crate) fn is_full(&self, now: Instant) -> bool {
        let Some(probe) = &self.probe else { return false };
        let mut last_check = self.last_check.lock();
        if let Some((at, full)) = *last_check
            && now.saturating_duration_since(at) < CACHE_TTL
        {
            return full;
        }
        let full = match probe() {
            Ok(space) => {
                self.update_reserve(space);
                space.free_bytes < self.min_free.bytes(space.total_bytes)
            }
            Err(error) => {
                tracing::error!(%error, "the free space of the disk cannot be measured");
                true
            }
        };
        match last_check.map(|(_, before)| before) {
            None | Some(false) if full => {
                tracing::warn!("the disk has too little free space: this node takes no changes");
            }
            Some(true) if !full => tracing::info!("the disk has enough free space again"),
            _ => {}
        }
        *last_check = Some((now, full));
        full
    }

    /// Deletes the reserve file if less than its size is free. Creates it if there is enough space.
    fn update_reserve(&self, space: DiskSpace) {
        let Some(path) = &self.reserve_file else { return };
        let min_free = self.min_free.bytes(space.total_bytes);
        let bytes = MAX_RESERVE_BYTES.min(min_free / 4);
        let changed = match path.exists() {
            true if space.free_bytes < bytes => {
                tracing::warn!(
                    path = %path.display(),
                    "the disk is full: released the reserved space"
                );
                fs::remove_file(path)
            }
            false if space.free_bytes >= min_free.saturating_add(bytes) && bytes > 0 => {
                preallocate(path, bytes)
            }
            _ => Ok(()),
        };
        if let Err(error) = changed {
            tracing::warn!(
                %error, path = %path.display(),
                "the reserve of the disk is not in order"
            );
        }
    }
}

/// Creates a file that occupies `bytes` bytes.
fn preallocate(path: &Path, bytes: u64) -> io::Result<()> {
    let file = File::create(path)?;
    let set_aside = rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes);
    if set_aside.is_err() {
        fs::remove_file(path)?;
    }
    Ok(set_aside?)
}

impl fmt::Debug for DiskGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskGuard").field("min_free", &self.min_free).finish_non_exhaustive()
    }
}

impl MinFreeSpace {
    /// Returns the minimum on a file system of this size.
    pub fn bytes(self, total: u64) -> u64 {
        match self {
            Self::Automatic => GIB.min(total / 20),
            Self::Bytes(bytes) => bytes,
        }
    }
}

impl DiskSpace {
    /// Measures the file system of this directory.
    pub fn of_dir(folder: &Path) -> io::Result<Self> {
        let stat = rustix::fs::statvfs(folder)?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
        Ok(Self { free_bytes: bytes(stat.f_bavail), total_bytes: bytes(stat.f_blocks) })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[test]
    fn automatic_minimum_is_the_smaller_of_1_gib_and_5_percent() {
        assert_eq!(MinFreeSpace::Automatic.bytes(10 * GIB), GIB / 2);
        assert_eq!(MinFreeSpace::Automatic.bytes(1000 * GIB), GIB);
        assert_eq!(MinFreeSpace::Bytes(5).bytes(1000 * GIB), 5);
    }

    #[test]
    fn recovers_when_space_is_freed() {
        let free = Arc::new(AtomicU64::new(0));
        let seen = Arc::clone(&free);
        let probe =
            move || Ok(DiskSpace { free_bytes: seen.load(Ordering::SeqCst), total_bytes: 100 });
        let guard = DiskGuard::with_probe(probe, MinFreeSpace::Bytes(10));
        let start = Instant::now();
        assert!(guard.is_full(start));
        free.store(50, Ordering::SeqCst);
        assert!(guard.is_full(start + CACHE_TTL / 2), "a look counts for a while");
        assert!(!guard.is_full(start + CACHE_TTL));
    }

    #[test]
    fn reserve_is_released_when_almost_full_and_restored_later() {
        let folder = tempfile::tempdir().unwrap();
        let free = Arc::new(AtomicU64::new(1000 << 20));
        let seen = Arc::clone(&free);
        let probe =
            move || Ok(DiskSpace { free_bytes: seen.load(Ordering::SeqCst), total_bytes: 1 << 30 });
        let mut guard = DiskGuard::with_probe(probe, MinFreeSpace::Bytes(40 << 20));
        let file = folder.path().join(RESERVE_FILE);
        guard.reserve_file = Some(file.clone());
        let start = Instant::now();
        let full = |free_mib: u64, looks: u32| {
            free.store(free_mib << 20, Ordering::SeqCst);
            guard.is_full(start + CACHE_TTL * looks)
        };
        assert!(!full(1000, 0));
        assert_eq!(fs::metadata(&file).unwrap().len(), 10 << 20);
        assert!(full(20, 1));
        assert!(file.exists(), "there is room still");
        assert!(full(5, 2));
        assert!(!file.exists());
        assert!(!full(45, 3));
        assert!(!file.exists(), "too little to hold anything back");
        assert!(!full(1000, 4));
        assert!(file.exists());
    }

    #[test]
    fn measures_free_space_of_a_real_directory() {
        let space = DiskSpace::of_dir(Path::new("/")).unwrap();
        assert!(space.total_bytes > 0 && space.free_bytes <= space.total_bytes);
        assert!(
            DiskGuard::for_dir(Path::new("/absent"), MinFreeSpace::Bytes(0))
                .is_full(Instant::now())
        );
    }
}
