//! Creates the keys of a seed file, which have a given id and given key material.

use anyhow::{Context, Result};
use keystead_crypto::material::KeyMaterial;
use keystead_region::materials::KeyAttributes;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, command::Operation};
use keystead_types::{AccountId, AliasName, KeyId, KeySpec, KeyUsage, Origin};

const ROTATION_DAYS: u32 = 365;

pub struct PredefinedKey {
    pub account: AccountId,
    pub id: KeyId,
    pub spec: KeySpec,
    pub usage: KeyUsage,
    pub origin: Origin,
    /// The key material, oldest first. An external key may have none.
    pub materials: Vec<KeyMaterial>,
    pub rotates: bool,
    pub description: String,
    pub aliases: Vec<AliasName>,
}

impl PredefinedKey {
    /// Creates the key and its aliases, unless the key exists.
    pub async fn ensure(&self, region: &RegionServer) -> Result<()> {
        if region.view().key(&self.id).is_none() {
            for operation in self.operations(region)? {
                region.propose_system_checked(operation).await?;
            }
        }
        Ok(())
    }

    fn operations(&self, region: &RegionServer) -> Result<Vec<Operation>> {
        let Self { account, id, spec, usage, origin, .. } = *self;
        let (view, of) = (region.view(), KeyAttributes { account, id, spec, usage, origin });
        let wrapped =
            self.materials.iter().map(|material| region.wrap_material(&view, &of, material));
        let mut wrapped =
            wrapped.collect::<Result<Vec<_>, _>>().context("wrap the key material")?.into_iter();
        let key = || Some(proto::KeyRef::from(id));
        let mut operations = vec![Operation::CreateKey(proto::CreateKey {
            key: key(),
            account: account.number(),
            spec: spec.code().into(),
            usage: usage.code().into(),
            origin: origin.code().into(),
            description: self.description.clone(),
            material: if origin == Origin::External { None } else { wrapped.next() },
            policy: keystead_policy::default_key_policy(account),
            ..Default::default()
        })];
        operations.extend(wrapped.map(Some).map(|material| match origin {
            Origin::External => Operation::ImportMaterial(proto::ImportMaterial {
                key: key(),
                material,
                token_expires_ms: u64::MAX,
                ..Default::default()
            }),
            _ => Operation::RotateKey(proto::RotateKey {
                key: key(),
                material,
                has_transit_limits: false,
            }),
        }));
        let rotation = proto::EnableKeyRotation {
            key: key(),
            period_days: ROTATION_DAYS,
            has_transit_limits: false,
        };
        operations.extend(self.rotates.then_some(Operation::EnableKeyRotation(rotation)));
        operations.extend(self.aliases.iter().map(|name| {
            let (account, name) = (account.number(), name.to_string());
            Operation::CreateAlias(proto::CreateAlias { account, name, target: key() })
        }));
        Ok(operations)
    }
}
