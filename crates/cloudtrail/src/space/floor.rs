//! How much space the trail leaves free on its disk.

const MAX_MARGIN: u64 = 512 << 20;
const MIN_OPEN_SEGMENT: u64 = 64 << 10;

#[derive(Debug, Clone, Copy)]
pub(super) struct Floor {
    /// The size of the file system.
    pub disk_bytes: u64,
    /// `storage.min_free` if the data directory is on the same file system, and otherwise 0.
    pub for_database: u64,
    pub drops_for_space: bool,
}

impl Floor {
    pub fn bytes(self) -> u64 {
        self.for_database.saturating_add(self.margin())
    }

    /// Returns the room for what is written between two drops.
    pub fn margin(self) -> u64 {
        MAX_MARGIN.min(self.disk_bytes / 20)
    }

    /// Returns how much the node drops before it checks that this frees space.
    pub fn max_drop(self) -> u64 {
        self.margin() / 16
    }

    /// Packing writes a second copy of a segment, which must fit into the margin.
    pub fn max_open_segment(self) -> u64 {
        MIN_OPEN_SEGMENT.max(self.margin() / 4)
    }

    /// If the database would lack space even without the records of requests, they are not given up
    /// for it. The trail then keeps only its own margin, so that the node still decrypts.
    pub fn bytes_to_drop(self, free_bytes: u64, request_bytes: u64) -> u64 {
        let helps_database = free_bytes.saturating_add(request_bytes) > self.for_database;
        let wanted = if helps_database { self.bytes() } else { self.margin() };
        wanted.saturating_sub(free_bytes)
    }
}
