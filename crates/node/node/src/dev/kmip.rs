//! The KMIP listener of a development node: its certificates, and its one client.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use keystead_auth::certificate_session::kmip_trust_policy;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::random;
use keystead_kmip::certificate;
use keystead_net::pinned_certificates;
use keystead_net::proxies::ProxyOptions;
use keystead_net::stream_listener::StreamListener;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, command::Operation};
use keystead_stored_keys::action;
use keystead_types::{
    AccountId, AliasName, KeyArn, KeyId, KeySpec, KeyUsage, Origin, RoleId, RoleName,
};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::predefined_key::PredefinedKey;

const CLIENT: &str = "dev";
const ROLE: &str = "kmip-dev";
const ALIAS: &str = "alias/kmip/dev";
const CLIENT_DAYS: u32 = 3650;

pub struct DevKmip {
    pub address: SocketAddr,
    /// The folder of the certificates, with an absolute path.
    folder: PathBuf,
}

impl DevKmip {
    /// Writes the certificates. Those of an earlier start stay, so that its clients still work.
    pub fn prepare(address: SocketAddr, parent: &Path) -> Result<Self> {
        let folder = std::path::absolute(parent.join("kmip-certificates"))?;
        let this = Self { address, folder };
        this.write_certificates().with_context(|| format!("write {}", this.folder.display()))?;
        Ok(this)
    }

    pub fn client_certificate(&self) -> PathBuf {
        self.folder.join("client.pem")
    }

    pub fn client_key(&self) -> PathBuf {
        self.folder.join("client-key.pem")
    }

    pub fn ca(&self) -> PathBuf {
        self.folder.join("ca.pem")
    }

    fn write_certificates(&self) -> Result<()> {
        std::fs::create_dir_all(&self.folder)?;
        if !self.client_certificate().exists() {
            let issued = certificate::issue(CLIENT, CLIENT_DAYS)?;
            std::fs::write(self.client_key(), issued.key)?;
            std::fs::write(self.client_certificate(), issued.certificate)?;
        }
        if self.ca().exists() {
            return Ok(());
        }
        let mut ca = CertificateParams::default();
        ca.distinguished_name.push(DnType::CommonName, "Keystead development CA");
        (ca.is_ca, ca.key_usages) =
            (IsCa::Ca(BasicConstraints::Constrained(0)), vec![KeyUsagePurpose::KeyCertSign]);
        let ca = CertifiedIssuer::self_signed(ca, KeyPair::generate()?)?;
        let own_address = self.address.ip().to_string();
        let mut server = CertificateParams::new(
            ["localhost", "127.0.0.1", "::1", &own_address].map(String::from),
        )?;
        server.distinguished_name.push(DnType::CommonName, "localhost");
        server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        server.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        std::fs::write(self.folder.join("server.pem"), server.signed_by(&key, &ca)?.pem())?;
        std::fs::write(self.folder.join("server-key.pem"), key.serialize_pem())?;
        Ok(std::fs::write(self.ca(), ca.pem())?)
    }

    pub(super) async fn bind(&self) -> Result<StreamListener> {
        let (certificate, key) =
            (self.folder.join("server.pem"), self.folder.join("server-key.pem"));
        let tls = pinned_certificates::load_identity(&certificate, &key)?;
        Ok(StreamListener::bind(self.address, tls, ProxyOptions::default()).await?)
    }

    /// Creates what `keystead kmip enrol dev` would, unless it exists.
    pub(super) async fn enrol(&self, region: &RegionServer, account: AccountId) -> Result<()> {
        let der = CertificateDer::from_pem_file(self.client_certificate())
            .context("read the client's certificate")?;
        let described =
            pinned_certificates::describe(&der).context("read the client's certificate")?;
        let fingerprint = certificate::fingerprint(&der);
        if region.view().kmip_client(account, fingerprint).is_some() {
            return Ok(());
        }
        let key = ensure_key(region, account).await?;
        let client = proto::KmipClientRecord {
            account: account.number(),
            fingerprint: fingerprint.to_vec(),
            role_id: ensure_role(region, account, key).await?.to_string(),
            key: Some(key.into()),
            subject: described.subject,
            expires_ms: described.expires.0,
            created_ms: 0,
        };
        let add = Operation::AddKmipClient(proto::AddKmipClient { client: Some(client) });
        Ok(region.propose_system_checked(add).await?)
    }
}

async fn ensure_key(region: &RegionServer, account: AccountId) -> Result<KeyId> {
    let alias: AliasName = ALIAS.parse()?;
    if let Some(alias) = region.view().alias(account, &alias) {
        return Ok(alias.target);
    }
    let key = PredefinedKey {
        account,
        id: KeyId::from_random(random::bytes()?, false),
        spec: KeySpec::SymmetricDefault,
        usage: KeyUsage::EncryptDecrypt,
        origin: Origin::AwsKms,
        materials: vec![KeyMaterial::generate(KeySpec::SymmetricDefault)?],
        rotates: false,
        description: format!("Encrypts the stored keys of the KMIP client {CLIENT}"),
        aliases: vec![alias],
    };
    key.ensure(region).await.map(|()| key.id)
}

async fn ensure_role(region: &RegionServer, account: AccountId, key: KeyId) -> Result<RoleId> {
    if let Some(role) = region.view().role_named(account, &ROLE.parse::<RoleName>()?) {
        return Ok(role.id);
    }
    let id = RoleId::from_random(random::bytes()?);
    let role = proto::CreateRole {
        role_id: id.to_string(),
        account: account.number(),
        path: "/".to_owned(),
        name: ROLE.to_owned(),
        max_session_seconds: 3600,
        trust_policy: kmip_trust_policy().to_string(),
        ..Default::default()
    };
    let key_arn = KeyArn { region: region.name().clone(), account, id: key }.to_string();
    let entity = proto::EntityRef {
        kind: proto::EntityKind::Role.into(),
        account: account.number(),
        name: ROLE.to_owned(),
    };
    let document = action::policy(&action::OF_KMIP_CLIENT, &key_arn).to_string();
    let policy = proto::PutInlinePolicy {
        entity: Some(entity),
        name: action::POLICY_NAME.to_owned(),
        document,
    };
    for operation in [Operation::CreateRole(role), Operation::PutInlinePolicy(policy)] {
        region.propose_system_checked(operation).await?;
    }
    Ok(id)
}
