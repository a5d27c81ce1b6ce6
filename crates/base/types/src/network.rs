//! Ranges of IP addresses.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use crate::InvalidIdentifier;

/// A range of addresses in CIDR form (RFC 4632): `203.0.113.0/24`, `2001:db8::/32`, or one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IpNetwork {
    address: IpAddr,
    prefix_len: u32,
}

impl IpNetwork {
    /// Returns the first and the last address.
    pub fn bounds(self) -> (IpAddr, IpAddr) {
        match self.address {
            IpAddr::V4(address) => {
                let host = Ipv4Addr::from_bits(u32::MAX.unbounded_shr(self.prefix_len));
                ((address & !host).into(), (address | host).into())
            }
            IpAddr::V6(address) => {
                let host = Ipv6Addr::from_bits(u128::MAX.unbounded_shr(self.prefix_len));
                ((address & !host).into(), (address | host).into())
            }
        }
    }

    /// Returns whether an address is in the range. An IPv4-mapped IPv6 address counts as IPv4.
    pub fn contains(self, address: IpAddr) -> bool {
        let (ours, theirs, unused) = match (self.address, address.to_canonical()) {
            (IpAddr::V4(ours), IpAddr::V4(theirs)) => {
                (u128::from(ours.to_bits()), u128::from(theirs.to_bits()), 32 - self.prefix_len)
            }
            (IpAddr::V6(ours), IpAddr::V6(theirs)) => {
                (ours.to_bits(), theirs.to_bits(), 128 - self.prefix_len)
            }
            _ => return false,
        };
        (ours ^ theirs).checked_shr(unused).unwrap_or(0) == 0
    }
}

impl fmt::Display for IpNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix_len)
    }
}

impl FromStr for IpNetwork {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = || {
            let (address, prefix_len) = match text.split_once('/') {
                Some((address, prefix_len)) => (address, Some(prefix_len)),
                None => (text, None),
            };
            let address: IpAddr = address.parse().ok()?;
            let width = if address.is_ipv4() { 32 } else { 128 };
            let digits = |digits: &str| {
                (1..=3).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_digit())
            };
            let prefix_len = match prefix_len {
                None => width,
                Some(bits) if digits(bits) => bits.parse().ok().filter(|bits| *bits <= width)?,
                Some(_) => return None,
            };
            Some(Self { address, prefix_len })
        };
        read().ok_or_else(|| InvalidIdentifier::new("address range", text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cidr_ranges_parse_and_match_addresses() {
        for (network, address, expected) in [
            ("203.0.113.0/24", "203.0.113.255", true),
            ("203.0.113.9/24", "203.0.113.1", true),
            ("203.0.113.0/24", "203.0.114.0", false),
            ("203.0.113.7", "203.0.113.7", true),
            ("0.0.0.0/0", "255.1.1.1", true),
            ("0.0.0.0/0", "2001:db8::1", false),
            ("0.0.0.0/0", "::ffff:1.2.3.4", true),
            ("::/0", "2001:db8::1", true),
            ("2001:db8::/33", "2001:db8:8000::", false),
        ] {
            let contains = network.parse::<IpNetwork>().unwrap().contains(address.parse().unwrap());
            assert_eq!(contains, expected, "{address} in {network}");
        }
        for bad in ["", "/", "1.2.3.4/33", "::/129", "1.2.3.4/", "1.2.3.4/+1", "1.2.3"] {
            assert!(bad.parse::<IpNetwork>().is_err(), "{bad}");
        }
    }
}
