//! Defines how each kind of record is written and read.

use std::sync::Arc;

use keystead_types::UnixMillis;
use prost::Message;

use super::kind::{LazyRow, RecordKind, decode, to_rows};
use crate::erasures::{ErasureReport, MaterialDeletion};
use crate::forward_access_calls::ForwardedCall;
use crate::key_stores::KeyStore;
use crate::model::{IdentityUse, KeyUse, Policy};
use crate::records;
use crate::request_results::ResultChunk;
use crate::strict_archive::UnarchivedMaterial;
use crate::subject::Subject;
use crate::usage::UsageCounts;
use crate::{CREDENTIALS_VERSION, proto, rows};

/// All record kinds, ordered by tag, so that policies load before the records that refer to them.
pub(super) const KINDS: [RecordKind; 47] = [
    RecordKind {
        tag: rows::CLUSTER,
        name: "cluster",
        subject: Subject::Cluster,
        rows: |view| {
            let clock = view.clock;
            to_rows(
                view.cluster.as_deref(),
                |_| rows::cluster(),
                move |c| records::encode_cluster(c, clock),
            )
        },
        load: Some(|into, _, value| {
            let record: proto::ClusterRecord = decode(value)?;
            into.view.clock = UnixMillis(record.clock_ms);
            into.put_cluster(records::read_cluster(record)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::DOMAIN_KEY,
        name: "domain key",
        subject: Subject::Bookkeeping,
        rows: |view| {
            to_rows(view.domain_keys(), |d| rows::domain_key(d.epoch), records::encode_domain_key)
        },
        load: Some(|into, _, value| {
            into.put_domain_key(records::read_domain_key(decode(value)?));
            Some(())
        }),
    },
    RecordKind {
        tag: rows::ACCOUNT,
        name: "account",
        subject: Subject::Accounts,
        rows: |view| to_rows(view.accounts(), |a| rows::account(a.id), records::encode_account),
        load: Some(|into, _, value| {
            into.put_account(records::read_account(&decode(value)?)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::ACCESS_KEY,
        name: "credential",
        subject: Subject::AccessKeys,
        rows: |view| {
            let all = view.access_keys.values().map(Arc::as_ref);
            to_rows(all, |c| rows::access_key(&c.id), records::encode_access_key)
        },
        load: Some(|into, _, value| {
            into.put_access_key(records::read_access_key(decode(value)?)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::POLICY_TEXT,
        name: "policy",
        subject: Subject::PartOfOthers,
        rows: |view| {
            let all = view.policies.values().map(|shared| shared.policy.as_ref());
            to_rows(all, |p| rows::policy_text(&p.id), records::encode_policy)
        },
        load: Some(|into, _, value| {
            let record: proto::PolicyRecord = decode(value)?;
            let principals = record.principals.into_iter().collect();
            let read = if record.trust { Policy::new_trust_policy } else { Policy::new };
            into.put_policy(Arc::new(read(&record.text, principals)));
            Some(())
        }),
    },
    RecordKind {
        tag: rows::KEY,
        name: "key",
        subject: Subject::Keys,
        rows: |view| {
            let all = view.keys.values().map(|entry| &*entry.key);
            to_rows(all, |k| rows::key(&k.id), records::encode_key)
        },
        load: None,
    },
    RecordKind {
        tag: rows::ALIAS,
        name: "alias",
        subject: Subject::Aliases,
        rows: |view| {
            let all = view.aliases.values();
            to_rows(all, |a| rows::alias(a.account, &a.name), records::encode_alias)
        },
        load: None,
    },
    RecordKind {
        tag: rows::CA,
        name: "authority",
        subject: Subject::Authority,
        rows: |view| to_rows(view.ca(), |_| rows::ca(), records::encode_ca),
        load: Some(|into, _, value| {
            into.put_ca(records::read_ca(decode(value)?));
            Some(())
        }),
    },
    RecordKind {
        tag: rows::REQUEST_CHUNK,
        name: "request chunk",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let row = |(number, chunk): (&u64, &'_ Arc<ResultChunk>)| -> LazyRow<'_> {
                let chunk = chunk.clone();
                (rows::request_chunk(*number), Box::new(move || chunk.encoded_record().to_vec()))
            };
            view.request_chunks.iter().map(row).collect()
        },
        load: Some(|into, row, value| {
            let number = rows::chunk_number(row)?;
            into.load_request_chunk(number, ResultChunk::decode(number, value)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::GROUP,
        name: "group",
        subject: Subject::Groups,
        rows: |view| {
            to_rows(
                view.iam.groups.all().map(Arc::as_ref),
                |g| rows::group(g.id),
                records::encode_group,
            )
        },
        load: Some(|into, _, value| {
            let group = records::read_group(decode(value)?, &|id| into.interned_policy(id))?;
            into.put_group(group);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::MANAGED_POLICY,
        name: "managed policy",
        subject: Subject::ManagedPolicies,
        rows: |view| {
            let all = view.iam.policies.all().map(Arc::as_ref);
            to_rows(all, |p| rows::managed_policy(p.id), records::encode_managed_policy)
        },
        load: Some(|into, _, value| {
            let policy =
                records::read_managed_policy(decode(value)?, &|id| into.interned_policy(id))?;
            into.put_managed_policy(policy);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::USER,
        name: "user",
        subject: Subject::Users,
        rows: |view| {
            to_rows(
                view.iam.users.all().map(Arc::as_ref),
                |u| rows::user(u.id),
                records::encode_user,
            )
        },
        load: Some(|into, _, value| {
            let user = records::read_user(decode(value)?, &|id| into.interned_policy(id))?;
            into.put_user(user);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::GRANT,
        name: "grant",
        subject: Subject::Grants,
        rows: |view| {
            let all = view.grants.all().map(Arc::as_ref);
            to_rows(all, |g| rows::grant(&g.key, &g.id), records::encode_grant)
        },
        load: None,
    },
    RecordKind {
        tag: rows::KEY_USE,
        name: "key use",
        subject: Subject::Bookkeeping,
        rows: |view| {
            to_rows(
                view.last_key_uses.values(),
                |u| rows::key_use(&u.key),
                |u| u.to_record().encode_to_vec(),
            )
        },
        load: Some(|into, _, value| {
            let found = KeyUse::from_record(&decode(value)?)?;
            into.view.key(&found.key)?;
            into.put_key_use(found);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::DELETED_MATERIAL,
        name: "lost material",
        subject: Subject::PartOfOthers,
        rows: |view| {
            let row = |lost: &MaterialDeletion| rows::deleted_material(&lost.key);
            to_rows(view.erasures.deletions(), row, |lost| lost.to_record().encode_to_vec())
        },
        load: Some(|into, _, value| {
            into.put_deleted_material(MaterialDeletion::from_record(&decode(value)?)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::ERASURE_REPORT,
        name: "erased",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let row = |erased: ErasureReport| -> LazyRow<'_> {
                let encode = move || erased.to_record().encode_to_vec();
                (rows::erasure_report(erased.node, erased.through_index), Box::new(encode))
            };
            view.erasures.reports().map(row).collect()
        },
        load: Some(|into, _, value| {
            into.put_erasure_report(ErasureReport::from_record(&decode(value)?));
            Some(())
        }),
    },
    RecordKind {
        tag: rows::ROLE,
        name: "role",
        subject: Subject::Roles,
        rows: |view| {
            to_rows(
                view.iam.roles.all().map(Arc::as_ref),
                |r| rows::role(r.id),
                records::encode_role,
            )
        },
        load: Some(|into, _, value| {
            let role = records::read_role(decode(value)?, &|id| into.interned_policy(id))?;
            into.put_role(role);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::OIDC_PROVIDER,
        name: "OIDC provider",
        subject: Subject::OidcProviders,
        rows: |view| {
            let all = view.iam.oidc_providers.all().map(Arc::as_ref);
            to_rows(all, |p| rows::oidc_provider(p.id), records::encode_oidc_provider)
        },
        load: Some(|into, _, value| {
            into.put_oidc_provider(records::read_oidc_provider(decode(value)?)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::REGION_IDENTITY,
        name: "region identity",
        subject: Subject::RegionIdentity,
        rows: |view| {
            to_rows(view.region_identity(), |_| rows::region_identity(), records::encode_identity)
        },
        load: Some(|into, _, value| {
            into.put_region_identity(records::read_identity(decode(value)?));
            Some(())
        }),
    },
    RecordKind {
        tag: rows::REGION_PEER,
        name: "region peer",
        subject: Subject::RegionPeers,
        rows: |view| {
            let all = view.region_peers().map(Arc::as_ref);
            to_rows(all, |p| rows::region_peer(&p.region), records::encode_peer)
        },
        load: Some(|into, _, value| {
            into.put_region_peer(records::read_peer(decode(value)?)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::REGION_STREAM,
        name: "region stream",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let all = view.regions.streams.iter();
            all.map(|(region, stream)| -> LazyRow<'_> {
                (rows::region_stream(region), Box::new(|| records::encode_stream(region, stream)))
            })
            .collect()
        },
        load: Some(|into, _, value| {
            let (region, stream) = records::read_stream(&decode(value)?)?;
            into.put_region_stream(&region, stream);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::OUTGOING_MESSAGE,
        name: "outgoing message",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let all = view.regions.outbox.iter();
            all.map(|((region, number), message)| -> LazyRow<'_> {
                let encode = || records::encode_outgoing_message(region, *number, message);
                (rows::outgoing_message(region, *number), Box::new(encode))
            })
            .collect()
        },
        load: Some(|into, _, value| {
            let record: proto::OutgoingRecord = decode(value)?;
            let region = record.region.parse().ok()?;
            into.put_outbox_message(region, record.sequence, Arc::new(record.message?));
            Some(())
        }),
    },
    RecordKind {
        tag: rows::FORWARDED_CALL,
        name: "forwarding",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let row = |forwarding: ForwardedCall| -> LazyRow<'_> {
                let encode = move || forwarding.to_record().encode_to_vec();
                (rows::forwarded_call(forwarding.signed_at, &forwarding.digest), Box::new(encode))
            };
            view.forwarded_calls.iter().map(row).collect()
        },
        load: Some(|into, _, value| {
            into.put_forwarded_call(ForwardedCall::from_record(&decode(value)?)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::IDENTITY_USE,
        name: "identity use",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let all = view.last_identity_uses.values();
            to_rows(all, |u| rows::identity_use(&u.id), |u| u.to_record().encode_to_vec())
        },
        load: Some(|into, _, value| {
            let found = IdentityUse::from_record(&decode(value)?);
            // Tokens and certificates are loaded later.
            let may_follow = into.view.cluster_version() >= CREDENTIALS_VERSION;
            (may_follow || into.view.has_access_key_or_role(&found.id))
                .then(|| into.put_identity_use(found))
        }),
    },
    RecordKind {
        tag: rows::KEY_STORE,
        name: "key store",
        subject: Subject::KeyStores,
        rows: |view| {
            to_rows(
                view.key_stores.all(),
                |s| rows::key_store(&s.id),
                |s| s.to_record().encode_to_vec(),
            )
        },
        load: Some(|into, _, value| {
            into.put_key_store(KeyStore::from_record(decode(value)?)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::AUDIT,
        name: "audit",
        subject: Subject::Bookkeeping,
        rows: |view| {
            to_rows(view.audit.record.as_deref(), |_| rows::audit(), Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|record| into.put_audit(record))),
    },
    RecordKind {
        tag: rows::CHANGE_RECORD,
        name: "audit record",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let all = view.audit.changes_after(0);
            to_rows(all, |change| rows::change_record(change.number), Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|change| into.put_change_record(change))),
    },
    RecordKind {
        tag: rows::ANCHOR,
        name: "anchor",
        subject: Subject::Bookkeeping,
        rows: |view| {
            to_rows(view.audit.anchors(), |one| rows::anchor(&one.origin), Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|anchor| into.put_anchor(anchor))),
    },
    RecordKind {
        tag: rows::STRICT_ARCHIVE,
        name: "strict archive",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let record = view.strict_archive.record.as_deref();
            to_rows(record, |_| rows::strict_archive(), Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|record| into.put_strict_archive(record))),
    },
    RecordKind {
        tag: rows::UNARCHIVED_MATERIAL,
        name: "unarchived material",
        subject: Subject::Bookkeeping,
        rows: |view| {
            to_rows(
                view.strict_archive.unarchived(),
                |one| rows::unarchived_material(&one.key, &one.material),
                |one| one.to_record().encode_to_vec(),
            )
        },
        load: Some(|into, _, value| {
            into.put_unarchived(UnarchivedMaterial::from_record(decode(value)?)?);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::TRAIL,
        name: "trail",
        subject: Subject::Bookkeeping,
        rows: |view| {
            to_rows(view.audit.trails(), |one| rows::trail(&one.origin), Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|trail| into.put_trail(trail))),
    },
    RecordKind {
        tag: rows::DELIVERY,
        name: "delivery",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let all = view.audit.deliveries.values().map(Arc::as_ref);
            to_rows(all, |one| rows::delivery(&one.origin), Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|delivery| into.put_delivery(delivery))),
    },
    RecordKind {
        tag: rows::USAGE,
        name: "usage",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let all = view.audit.usage.rows.iter();
            all.map(|(row, record)| -> LazyRow<'_> {
                (rows::usage(row), Box::new(|| record.to_vec()))
            })
            .collect()
        },
        load: Some(|into, _, value| {
            let record: proto::UsageRecord = decode(value)?;
            let period = record.days.first()?.first / UsageCounts::PERIOD_SECONDS;
            let caller = record.caller.as_ref()?.encode_to_vec();
            into.put_usage(rows::UsageRow::new(period, &record.key, &caller), &record);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::LINEAGE,
        name: "lineage",
        subject: Subject::Bookkeeping,
        rows: |view| {
            to_rows(view.lineage.record.as_deref(), |_| vec![rows::LINEAGE], Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|record| into.put_lineage(record))),
    },
    RecordKind {
        tag: rows::LAST_TENURE,
        name: "last tenure",
        subject: Subject::Bookkeeping,
        rows: |view| {
            to_rows(view.lineage.last_tenure(), |_| vec![rows::LAST_TENURE], Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|tenure| into.put_last_tenure(tenure))),
    },
    RecordKind {
        tag: rows::OPERATORS,
        name: "operators",
        subject: Subject::Operators,
        rows: |view| {
            let record = Some(&*view.operators.record).filter(|record| record.encoded_len() > 0);
            to_rows(record, |_| vec![rows::OPERATORS], Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|record| into.put_operators(record))),
    },
    RecordKind {
        tag: rows::TOKEN,
        name: "token",
        subject: Subject::Tokens,
        rows: |view| {
            let all = view.tokens.all().map(Arc::as_ref);
            to_rows(all, |one| rows::token(&one.accessor), Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|token| into.put_token(token))),
    },
    RecordKind {
        tag: rows::MOUNT,
        name: "mount",
        subject: Subject::Mounts,
        rows: |view| {
            let all = view.mounts.values();
            to_rows(all, |one| rows::mount(one.account, &one.name), Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|mount| into.put_mount(mount))),
    },
    RecordKind {
        tag: rows::STORED_KEY,
        name: "stored key",
        subject: Subject::StoredKeys,
        rows: |view| {
            let row = |one: &proto::StoredKeyRecord| {
                one.key_id().map(|key| rows::stored_key(&key, &one.id)).unwrap_or_default()
            };
            to_rows(view.stored_keys.all().map(Arc::as_ref), row, Message::encode_to_vec)
        },
        load: Some(|into, _, value| {
            let record: proto::StoredKeyRecord = decode(value)?;
            into.put_stored_key(record.key_id()?, record);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::KMIP_CLIENT,
        name: "KMIP certificate",
        subject: Subject::KmipClients,
        rows: |view| {
            let all = view.kmip_clients.iter();
            all.map(|((account, fingerprint), client)| -> LazyRow<'_> {
                (rows::kmip_client(*account, fingerprint), Box::new(|| client.encode_to_vec()))
            })
            .collect()
        },
        load: Some(|into, _, value| {
            let client: proto::KmipClientRecord = decode(value)?;
            into.add_kmip_client(client.fingerprint[..].try_into().ok()?, client);
            Some(())
        }),
    },
    RecordKind {
        tag: rows::ORIGIN,
        name: "origin",
        subject: Subject::PartOfOthers,
        rows: |view| {
            let all = view.registry.origins.values().map(Arc::as_ref);
            to_rows(all, rows::origin, Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|record| into.put_origin(record))),
    },
    RecordKind {
        tag: rows::CERTIFICATE,
        name: "certificate",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let all = view.registry.certificates.values().map(Arc::as_ref);
            to_rows(all, rows::certificate, Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|record| into.put_certificate(record))),
    },
    RecordKind {
        tag: rows::REVOCATION,
        name: "revocation",
        subject: Subject::Revocations,
        rows: |view| {
            let all = view.registry.revocations();
            to_rows(all, rows::revocation, Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|record| into.put_revocation(record))),
    },
    RecordKind {
        tag: rows::SETUP,
        name: "setup",
        subject: Subject::Bookkeeping,
        rows: |view| to_rows(view.setup(), |_| vec![rows::SETUP], Message::encode_to_vec),
        load: Some(|into, _, value| decode(value).map(|record| into.put_setup(record))),
    },
    RecordKind {
        tag: rows::PERSON,
        name: "person",
        subject: Subject::Bookkeeping,
        rows: |view| to_rows(view.people.all(), rows::person, Message::encode_to_vec),
        load: Some(|into, _, value| decode(value).map(|record| into.put_person(record))),
    },
    RecordKind {
        tag: rows::REMOVED_KMIP_CLIENTS,
        name: "removed KMIP certificates",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let all = view.removed_kmip_clients.values().map(Arc::as_ref);
            to_rows(all, |it| rows::removed_kmip_clients(it.account), Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|it| into.put_removed_kmip_clients(it))),
    },
    RecordKind {
        tag: rows::REVOCATION_ADVICE,
        name: "advice to repeat revocations",
        subject: Subject::Bookkeeping,
        rows: |view| {
            let record = view.revocation_advice.as_deref();
            to_rows(record, |_| vec![rows::REVOCATION_ADVICE], Message::encode_to_vec)
        },
        load: Some(|into, _, value| decode(value).map(|it| into.put_revocation_advice(it))),
    },
];
