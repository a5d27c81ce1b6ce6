//! How much space the trail leaves free on its disk.

const MAX_MARGIN: u64 = 512 << 20;
const MIN_OPEN_SEGMENT: u64 = 64 << 10;
const LEAST_ROOM: u64 = 2 << 20;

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

    /// Returns the part of the margin that new records use before undelivered ones are dropped.
    pub fn slack(self) -> u64 {
        self.margin() / 4
    }

    /// Returns the free space that the node needs to go on writing.
    pub fn least_room(self) -> u64 {
        LEAST_ROOM.min(self.margin())
    }

    /// Returns how much the node drops before it checks that this frees space.
    pub fn max_drop(self) -> u64 {
        self.margin() / 16
    }

    /// Packing writes a second copy of a segment, which must fit into the free space.
    pub fn max_open_segment(self, free_bytes: u64) -> u64 {
        MIN_OPEN_SEGMENT.max(self.slack().min(free_bytes / 4))
    }

    /// Returns how much the node frees if it has enough delivered records.
    ///
    /// If the database would lack space even without the records of requests, they are not given up
    /// for it. The trail then keeps only its own margin, so that the node still decrypts.
    pub fn bytes_to_drop(self, free_bytes: u64, request_bytes: u64) -> u64 {
        let helps_database = free_bytes.saturating_add(request_bytes) > self.for_database;
        let wanted = if helps_database { self.bytes() } else { self.margin() };
        wanted.saturating_sub(free_bytes)
    }
}
