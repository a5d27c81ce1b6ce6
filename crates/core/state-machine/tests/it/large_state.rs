//! The indexes of a View that is far larger than one node of their trees.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{Pairs, View, proto};
use keystead_types::{GrantId, GrantOperation, KeyId};

use crate::common::*;

const KEYS: u8 = 100;
const GRANTEES: [&str; 2] = ["arn:aws:iam::111122223333:root", "arn:aws:iam::444455556666:root"];

/// The key and the grantee of each grant, and the key of each alias.
#[derive(Default)]
struct Model {
    grants: BTreeMap<[u8; 32], (u8, &'static str)>,
    aliases: BTreeMap<String, u8>,
}

impl Model {
    fn add(&mut self, node: &mut TestNode, rng: &mut Rng) {
        // The first keys get more grants than the others.
        let most = rng.u8(1..=KEYS);
        let (key, grantee) = (rng.u8(..most), GRANTEES[rng.usize(..2)]);
        let id: [u8; 32] = std::array::from_fn(|_| rng.u8(..));
        let principal =
            proto::GrantPrincipalRecord { name: grantee.into(), unique_id: String::new() };
        let grant = proto::GrantRecord {
            id: id.to_vec(),
            key_id: key_id(key).bytes().to_vec(),
            key_multi_region: key_id(key).is_multi_region(),
            issuing_account: ACCOUNTS[0],
            grantee: Some(principal.clone()),
            retiring: Some(principal),
            operations: vec![GrantOperation::Decrypt.code().into()],
            ..Default::default()
        };
        node.run(Operation::CreateGrant(proto::CreateGrant { grant: Some(grant) }));
        self.grants.insert(id, (key, grantee));
        let (name, key) = (format!("alias/{}", rng.u64(..)), rng.u8(..KEYS));
        assert_eq!(node.run(create_alias(ACCOUNTS[0], &name, key)), done());
        self.aliases.insert(name, key);
    }

    fn remove(&mut self, node: &mut TestNode, rng: &mut Rng) {
        let id = *rng.choice(self.grants.keys()).unwrap();
        let key = key_ref(self.grants.remove(&id).unwrap().0);
        assert_eq!(
            node.run(Operation::RemoveGrant(proto::RemoveGrant { key, grant_id: id.to_vec() })),
            done()
        );
        let name = rng.choice(self.aliases.keys()).unwrap().clone();
        assert_eq!(node.run(delete_alias(ACCOUNTS[0], &name)), done());
        self.aliases.remove(&name);
    }

    fn check(&self, view: &View) {
        let ids = |wanted: &dyn Fn(u8, &str) -> bool| -> Vec<GrantId> {
            let found = self.grants.iter().filter(|(_, (key, grantee))| wanted(*key, grantee));
            found.map(|(id, _)| GrantId::new(*id)).collect()
        };
        for number in 0..KEYS {
            let (key, expected) = (key_id(number), ids(&|key, _| key == number));
            assert_eq!(view.grant_count(key), expected.len());
            assert_eq!(Vec::from_iter(view.grants_on(key, None).map(|grant| grant.id)), expected);
            if let Some((first, rest)) = expected.split_first() {
                assert!(view.grants_on(key, Some(*first)).map(|grant| &grant.id).eq(rest));
            }
            let of_grantee = view.grants_for_grantee(key, GRANTEES[1]).map(|grant| grant.id);
            assert_eq!(
                Vec::from_iter(of_grantee),
                ids(&|key, to| key == number && to == GRANTEES[1])
            );
            let aliases = self.aliases.iter().filter(|(_, key)| **key == number);
            assert!(
                view.aliases_of_key(key).map(|name| name.as_str()).eq(aliases.map(|alias| alias.0))
            );
        }
        let retirable = view.grants_retirable_by(GRANTEES[0], None).map(|grant| grant.id);
        assert_eq!(Vec::from_iter(retirable), ids(&|_, by| by == GRANTEES[0]));
        let aliases = view.aliases_of(account(ACCOUNTS[0]), None).map(|alias| alias.name.as_str());
        assert!(aliases.eq(self.aliases.keys()));
        let keys: BTreeSet<KeyId> = (0..KEYS).map(key_id).collect();
        assert!(view.all_keys(None).map(|key| key.id).eq(keys));
    }
}

#[test]
fn indexes_agree_with_a_model_while_the_state_grows_and_shrinks() {
    let (mut node, mut model, mut rng) =
        (TestNode::initialised(), Model::default(), Rng::with_seed(1));
    for number in 0..KEYS {
        assert_eq!(node.run(create_key(number)), key_created(number));
    }
    for (round, (added, removed)) in
        [(900, 100), (300, 300), (50, 700), (500, 600)].into_iter().enumerate()
    {
        let (earlier, earlier_rows) = (node.view.clone(), node.rows());
        (0..added).for_each(|_| model.add(&mut node, &mut rng));
        (0..removed).for_each(|_| model.remove(&mut node, &mut rng));
        model.check(&node.view);
        assert!(earlier.rows().eq(earlier_rows), "an earlier View has changed");
        let loaded = View::from_rows(node.view.rows(), node.view.applied_index()).unwrap();
        model.check(&loaded);
        assert_eq!(loaded.digest(), node.view.digest());
        if round % 2 == 0 {
            node.view = loaded;
        }
    }
}

#[test]
fn pairs_keep_any_text() {
    let texts = ["", ":", "1:a", "0:0:", "12", "ü:€", &"9".repeat(1000)].map(str::to_owned);
    for shift in 0..texts.len() {
        let map = BTreeMap::from_iter(
            texts.iter().cloned().zip(texts.iter().cycle().skip(shift).cloned()),
        );
        let pairs = Pairs::from(&map);
        assert_eq!((pairs.len(), pairs.to_map()), (map.len(), map));
    }
}
