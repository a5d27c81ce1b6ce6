//! The connections that have not shown a member's certificate: handshakes, and joining nodes.
//!
//! Anyone can open them, so they never make a new connection wait. When their slots are full, the
//! address that holds the most loses its oldest. The other ports have the same rule.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;

use tokio::task::JoinHandle;

const MAX_STRANGERS: usize = 256;

/// The tasks that own the connections of strangers, oldest first.
#[derive(Default)]
pub(super) struct Strangers(Vec<(IpAddr, JoinHandle<()>)>);

impl Strangers {
    /// Adds the task of a new connection. Returns the address of one that was closed for it.
    pub(super) fn add(&mut self, from: IpAddr, task: JoinHandle<()>) -> Option<IpAddr> {
        self.0.retain(|(_, task)| !task.is_finished());
        let closed = if self.0.len() < MAX_STRANGERS { None } else { self.close_one() };
        self.0.push((from, task));
        closed
    }

    fn close_one(&mut self) -> Option<IpAddr> {
        let mut counts = HashMap::<IpAddr, usize>::new();
        self.0.iter().for_each(|(address, _)| *counts.entry(*address).or_default() += 1);
        let at = (0..self.0.len()).min_by_key(|at| Reverse(counts.get(&self.0[*at].0)))?;
        let (address, task) = self.0.remove(at);
        task.abort();
        Some(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_from_one_address_closes_only_its_own_connections() {
        let [member, flood] = [1, 2].map(|host| IpAddr::from([192, 0, 2, host]));
        let mut strangers = Strangers::default();
        let mut connect = |from| strangers.add(from, tokio::spawn(std::future::pending()));
        assert_eq!(connect(member), None);
        let closed: Vec<_> = (0..MAX_STRANGERS * 2).filter_map(|_| connect(flood)).collect();
        assert_eq!(closed, [flood; MAX_STRANGERS + 1]);
    }
}
