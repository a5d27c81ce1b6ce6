//! `Debug` for records that contain secrets: shows only the identifying fields.

use std::fmt;

use crate::proto;

macro_rules! redacted {
    ($($record:ident { $($shown:ident),* }),+ $(,)?) => {
        $(impl fmt::Debug for proto::$record {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($record))
                    $(.field(stringify!($shown), &self.$shown))*
                    .finish_non_exhaustive()
            }
        })+
    };
}

redacted!(
    CreateKey { key, account, spec, usage, origin },
    MaterialRecord { id, origin, state, created_ms, expires_ms, rotation },
    MultiRegionRecord { primary_region, replicas, revision, since, spreads, successor },
    SharedKeyRecord { revision, primary_region, replicas, materials, current_material, rotation },
);
