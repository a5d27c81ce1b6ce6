//! Reads the module's service indicator, and collects the results for one request.
//!
//! The indicator is a counter of each thread, which an approved call raises. So it is read around
//! each single call: around two, an approved one would hide the other.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use super::{IS_BUILD, Service};
use crate::ffi;

const _: () = assert!(Service::ALL.len() <= u32::BITS as usize);

thread_local! {
    static CURRENT: RefCell<Option<Watch>> = const { RefCell::new(None) };
}

/// The services that one request has used without approval. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Watch(Arc<AtomicU32>);

impl Watch {
    /// Returns the watch under which this thread runs.
    pub fn current() -> Option<Self> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Runs `work`, and watches the calls that it makes on this thread.
    pub fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        struct Restore(Option<Watch>);
        impl Drop for Restore {
            fn drop(&mut self) {
                CURRENT.set(self.0.take());
            }
        }
        let _outer = Restore(CURRENT.replace(Some(self.clone())));
        work()
    }

    pub fn add_unapproved(&self, service: Service) {
        self.0.fetch_or(1 << service as u32, Ordering::Relaxed);
    }

    pub fn unapproved(&self) -> impl Iterator<Item = Service> + use<> {
        let bits = self.0.load(Ordering::Relaxed);
        Service::ALL.into_iter().filter(move |service| bits & (1 << *service as u32) != 0)
    }
}

/// Returns `work` for another thread, where the watch of this thread then follows it.
pub fn carry<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let current = Watch::current();
    move || match current {
        Some(watch) => watch.run(work),
        None => work(),
    }
}

pub(super) fn note_unapproved(service: Service) {
    CURRENT.with_borrow(|watch| watch.iter().for_each(|watch| watch.add_unapproved(service)));
}

/// Makes one call of the module, which can fail.
pub(crate) fn call<T, E>(service: Service, work: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
    observe(service, work, Result::is_ok)
}

/// Makes one call of the module, which says whether a signature is valid.
pub(crate) fn verify(service: Service, work: impl FnOnce() -> bool) -> bool {
    observe(service, work, |is_valid| *is_valid)
}

/// Makes one call of the module, which cannot fail.
pub(crate) fn compute<T>(service: Service, work: impl FnOnce() -> T) -> T {
    observe(service, work, |_| true)
}

#[inline]
fn observe<T>(service: Service, work: impl FnOnce() -> T, succeeded: fn(&T) -> bool) -> T {
    if !IS_BUILD {
        return work();
    }
    let (output, is_indicated) = ffi::with_service_indicator(work);
    // The indicator says nothing about a call that fails, such as that of a wrong signature.
    let can_tell = service.has_indicator() && succeeded(&output);
    let is_approved = if can_tell { is_indicated } else { service.is_approved() };
    if !is_approved {
        note_unapproved(service);
    }
    output
}
