//! Runs real nodes against a faulty store, in paused time.

mod copies;
mod faults;
mod histories;
mod roll_calls;
mod site;
