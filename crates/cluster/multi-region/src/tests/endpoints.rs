//! Which endpoints of a peer follow its members, and which stay.

use keystead_state_machine::RegionPeer;
use keystead_types::{ClusterId, UnixMillis};

use super::fixture::REGION_B;
use crate::endpoints::{Comparison, MAX_ENDPOINTS};

/// Each letter stands for a host.
fn endpoints(hosts: &str) -> Vec<String> {
    hosts.chars().map(|host| format!("{host}:9474")).collect()
}

fn peer_at(hosts: &str) -> RegionPeer {
    RegionPeer {
        region: REGION_B.parse().unwrap(),
        cluster: ClusterId::new([1; 16]),
        public_keys: Vec::new(),
        ca_certificate: Vec::new(),
        endpoints: endpoints(hosts),
        member_endpoints: Vec::new(),
        connected_at: UnixMillis(0),
    }
}

fn follow(peer: &mut RegionPeer, announced: &[String], answering: &[String]) {
    let Some(comparison) = Comparison::new(peer, announced) else { return };
    let mut probed = comparison.in_doubt();
    probed.retain(|endpoint| answering.contains(endpoint));
    if let Some(change) = comparison.change(&probed) {
        (peer.endpoints, peer.member_endpoints) = (change.endpoints, change.member_endpoints);
    }
}

#[test]
fn endpoints_follow_the_members_as_far_as_probes_confirm_it() {
    // The members are a, b and c at first.
    for (given, members, answering, expected, why) in [
        ("abc", "abd", "abd", "abd", "a successor"),
        ("a", "abc", "abc", "abc", "members that the operator has left out"),
        ("abc", "abc", "a", "abc", "members that are down"),
        ("abc", "abd", "ab", "ab", "a successor that cannot be reached"),
        ("abc", "def", "abc", "abc", "new names that only the peer can resolve"),
        ("abc", "def", "", "abc", "probes that all fail"),
        ("abc", "def", "def", "def", "new machines"),
        ("abc", "a", "a", "abc", "a recovery from one member"),
        ("abc", "", "", "abc", "a peer that announces nothing"),
        ("x", "abd", "abd", "x", "only a load balancer"),
        ("xabc", "abd", "abd", "xabd", "a load balancer that is down"),
    ] {
        let mut peer = peer_at(given);
        follow(&mut peer, &endpoints("abc"), &endpoints("abc"));
        follow(&mut peer, &endpoints(members), &endpoints(answering));
        assert_eq!(peer.endpoints, endpoints(expected), "{why}");
    }
}

#[test]
fn a_former_member_goes_once_it_is_silent() {
    let mut peer = peer_at("abc");
    for (members, answering, expected) in
        [("abc", "abc", "abc"), ("ab", "abc", "abc"), ("ab", "ab", "ab")]
    {
        follow(&mut peer, &endpoints(members), &endpoints(answering));
        assert_eq!(peer.endpoints, endpoints(expected));
    }
}

#[test]
fn a_peer_cannot_announce_other_texts_or_too_many_endpoints() {
    let long = format!("{}:1", "a".repeat(300));
    let odd =
        ["a:9474", "", "b", ":1", "b:1/path", "user@b:1", "b:99999", "b\n:1", &long, "[::1]:1"];
    let odd = odd.map(str::to_owned);
    let mut peer = peer_at("a");
    follow(&mut peer, &odd, &odd);
    assert_eq!(peer.endpoints, ["a:9474", "[::1]:1"]);

    let many = endpoints("bcdefghijklmnopqrstuvwxyz");
    assert!(Comparison::new(&peer, &many).unwrap().in_doubt().len() <= MAX_ENDPOINTS + 2);
    follow(&mut peer, &many, &[odd.to_vec(), many.clone()].concat());
    assert_eq!(peer.endpoints.len(), MAX_ENDPOINTS);
}
