//! What a request does with its path, and the errors for a request that matches no route.

use crate::fault::Fault;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Verb {
    Read,
    List,
    Write,
    Delete,
}

pub(crate) fn unknown_path() -> Fault {
    Fault::new(404, "unsupported path")
}

pub(crate) fn wrong_method() -> Fault {
    Fault::new(405, "unsupported operation")
}
