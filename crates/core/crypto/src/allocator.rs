//! A global allocator that erases memory when it is freed.
//!
//! Plaintexts and credentials pass through code that does not erase its buffers: parsers, HTTP
//! bodies, and copies made when a buffer grows. This allocator ensures that no secret remains in
//! freed memory. It covers memory that Rust allocates, not that of C and C++ libraries.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::arch::asm;
use std::ptr;

use libmimalloc_sys::{mi_free, mi_malloc, mi_malloc_aligned, mi_zalloc_aligned};

/// Every block of mimalloc has at least this alignment.
const MIMALLOC_ALIGNMENT: usize = 8;

/// mimalloc. The crate `mimalloc` always asks for an alignment, which takes a slower path and often
/// a larger block.
#[derive(Debug, Default, Clone, Copy)]
pub struct MiMalloc;

// SAFETY: each function returns null, or a new block with the size and alignment of the layout.
unsafe impl GlobalAlloc for MiMalloc {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: any size is valid, and the alignment of a layout is a power of two.
        unsafe {
            match layout.align() {
                ..=MIMALLOC_ALIGNMENT => mi_malloc(layout.size()).cast(),
                alignment => mi_malloc_aligned(layout.size(), alignment).cast(),
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as in `alloc`.
        unsafe { mi_zalloc_aligned(layout.size(), layout.align()).cast() }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, _: Layout) {
        // SAFETY: the caller got the block from this allocator, and gives it up.
        unsafe { mi_free(block.cast()) }
    }
}

/// The allocator; declare it as `#[global_allocator]` in the binary.
#[derive(Debug, Default, Clone, Copy)]
pub struct ZeroingAllocator<A = System> {
    inner: A,
}

impl ZeroingAllocator {
    pub const fn new() -> Self {
        Self::with_inner(System)
    }
}

impl<A> ZeroingAllocator<A> {
    pub const fn with_inner(inner: A) -> Self {
        Self { inner }
    }
}

// SAFETY: every block is allocated and freed by `inner` with the requested layout; blocks are
// written only within their layout and before they are freed.
unsafe impl<A: GlobalAlloc> GlobalAlloc for ZeroingAllocator<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the contract of `alloc`.
        unsafe { self.inner.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the contract of `alloc_zeroed`.
        unsafe { self.inner.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller owns the block of this layout and gives it up.
        unsafe {
            erase(block, layout.size());
            self.inner.dealloc(block, layout);
        }
    }

    /// Always copies: the inner allocator could move the block and leave the old bytes behind.
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: the caller promises that `new_size`, rounded up to the alignment, does not
        // overflow, and that it is not zero; the new block does not overlap the old one.
        unsafe {
            let new = self.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
            if !new.is_null() {
                ptr::copy_nonoverlapping(block, new, layout.size().min(new_size));
                self.dealloc(block, layout);
            }
            new
        }
    }
}

/// Zeroes a block in a way that is not optimised away.
///
/// # Safety
/// `block` must be valid for writes of `len` bytes.
#[inline]
unsafe fn erase(block: *mut u8, len: usize) {
    // SAFETY: the caller guarantees that the block is writable. The compiler must assume that the
    // empty assembly reads the block, so it cannot remove the write.
    unsafe {
        ptr::write_bytes(block, 0, len);
        asm!("/* {0} */", in(reg) block, options(nostack, preserves_flags));
    }
}

#[cfg(test)]
mod tests {
    use std::slice;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// Checks whether each block is zeroed before it is freed.
    #[derive(Default)]
    struct CheckingAllocator {
        freed_blocks: AtomicUsize,
        dirty_blocks: AtomicUsize,
    }

    // SAFETY: passes everything on to `System`.
    unsafe impl GlobalAlloc for CheckingAllocator {
        unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
            // SAFETY: the caller upholds the contract. The block is zeroed, so reading is defined.
            unsafe { System.alloc_zeroed(layout) }
        }

        unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
            // SAFETY: the block is still allocated, and was initialised by `alloc`.
            let bytes = unsafe { slice::from_raw_parts(block, layout.size()) };
            self.freed_blocks.fetch_add(1, Ordering::Relaxed);
            self.dirty_blocks
                .fetch_add(usize::from(bytes.iter().any(|&b| b != 0)), Ordering::Relaxed);
            // SAFETY: the caller upholds the contract of `dealloc`.
            unsafe { System.dealloc(block, layout) }
        }
    }

    #[test]
    fn freed_and_moved_blocks_are_erased() {
        let allocator = ZeroingAllocator::with_inner(CheckingAllocator::default());
        for (size, new_size) in [(1, 2), (24, 4096), (4096, 24), (300_000, 600_000)] {
            let layout = Layout::from_size_align(size, 8).unwrap();
            let new_layout = Layout::from_size_align(new_size, 8).unwrap();
            // SAFETY: blocks are used within their layouts and freed once.
            unsafe {
                let block = allocator.alloc(layout);
                assert!(!block.is_null());
                block.write_bytes(0x5a, size);
                let moved = allocator.realloc(block, layout, new_size);
                assert!(!moved.is_null());
                let kept = slice::from_raw_parts(moved, size.min(new_size));
                assert!(kept.iter().all(|&b| b == 0x5a));
                allocator.dealloc(moved, new_layout);
            }
        }
        assert_eq!(allocator.inner.freed_blocks.load(Ordering::Relaxed), 8);
        assert_eq!(allocator.inner.dirty_blocks.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn blocks_of_mimalloc_are_aligned() {
        for (size, alignment) in (1..200).flat_map(|size| (0..9).map(move |bits| (size, 1 << bits)))
        {
            let layout = Layout::from_size_align(size, alignment).unwrap();
            // SAFETY: the size is not zero, and each block is freed once.
            unsafe {
                let blocks = [(); 4].map(|()| MiMalloc.alloc(layout));
                assert!(blocks.iter().all(|block| block.addr() % alignment == 0), "{layout:?}");
                blocks.into_iter().for_each(|block| MiMalloc.dealloc(block, layout));
            }
        }
    }

    #[test]
    fn zeroed_blocks_stay_zeroed() {
        let allocator = ZeroingAllocator::new();
        let layout = Layout::from_size_align(1000, 16).unwrap();
        // SAFETY: the block is used within its layout and freed once.
        unsafe {
            let block = allocator.alloc_zeroed(layout);
            assert!(slice::from_raw_parts(block, 1000).iter().all(|&b| b == 0));
            allocator.dealloc(block, layout);
        }
    }
}
