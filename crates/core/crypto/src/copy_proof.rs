//! The proof that a caller has created a key as the copy of another service's key.
//!
//! Names and tags prove nothing, because anybody who may create a key can choose them. But no caller
//! can choose or change a key's id. So the id of a copy ends with a digest of its creator and its
//! original. The digest needs no secret: any other key has it with a probability of 2^-48.

use keystead_types::{KeyArn, KeyId, lower_hex};

use crate::digest;

/// With this tag, CreateKey creates a copy. The value names the original.
pub const ORIGINAL_TAG: &str = "keystead:migrated-from";
const PURPOSE: &str = "keystead copy";
/// These first bytes of an id stay random, apart from the version and the variant of the UUID.
const RANDOM_BYTES: usize = 10;
const ROLE_ID_PREFIX: &str = "AROA";

#[derive(Clone, Copy)]
pub struct CopyProof<'a> {
    /// The caller's `aws:userid`. All sessions of a role count as one creator.
    pub creator: &'a str,
    pub original: &'a str,
}

impl CopyProof<'_> {
    /// Returns the id for the copy. `random` is the ARN that an ordinary new key would get.
    pub fn key_id(self, random: &KeyArn) -> KeyId {
        let creator = match self.creator.split_once(':') {
            Some((role, _session)) if role.starts_with(ROLE_ID_PREFIX) => role,
            _ => self.creator,
        };
        let mut bytes = *random.id.bytes();
        let (start, end) = bytes.split_at_mut(RANDOM_BYTES);
        // A replica has the id of its primary key, but may have another creator.
        let region = random.region.to_string();
        let text = [PURPOSE, &lower_hex(start), &region, creator, self.original].join("\n");
        end.copy_from_slice(&digest::sha256(text.as_bytes())[..end.len()]);
        KeyId::new(bytes, random.id.is_multi_region())
    }

    pub fn holds_for(self, key: &KeyArn) -> bool {
        self.key_id(key) == key.id
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy_by(creator: &str) -> KeyArn {
        let random = KeyArn {
            region: "eu-west-1".parse().unwrap(),
            account: "111122223333".parse().unwrap(),
            id: KeyId::from_random([0; 16], false),
        };
        KeyArn { id: proof_of(creator).key_id(&random), ..random }
    }

    fn proof_of(creator: &str) -> CopyProof<'_> {
        CopyProof { creator, original: "orders" }
    }

    #[test]
    fn a_proof_is_for_one_creator_original_and_region() {
        let copy = copy_by("AIDAANN");
        assert_eq!(copy.id.to_string(), "00000000-0000-4000-8000-92287025ec9b");
        assert!(proof_of("AIDAANN").holds_for(&copy));
        assert!(!proof_of("AIDABOB").holds_for(&copy));
        assert!(!CopyProof { creator: "AIDAANN", original: "wages" }.holds_for(&copy));
        let replica = KeyArn { region: "eu-west-2".parse().unwrap(), ..copy };
        assert!(!proof_of("AIDAANN").holds_for(&replica));
    }

    #[test]
    fn sessions_count_as_their_role_but_a_federated_user_is_not_the_root() {
        assert!(proof_of("AROAADMIN:today").holds_for(&copy_by("AROAADMIN:yesterday")));
        assert!(!proof_of("111122223333").holds_for(&copy_by("111122223333:bob")));
    }
}
