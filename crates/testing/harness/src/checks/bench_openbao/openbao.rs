//! An OpenBao server with the transit engine, and a client of its API.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::client::{Client, Target};
use crate::node::free_ports;
use crate::process::Process;

const ROOT_TOKEN: &str = "root";
const POLICY: &str = r#"path "transit/*" { capabilities = ["create", "update"] }"#;
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Vault's API, of OpenBao or of a node.
pub(super) struct VaultApi {
    pub address: SocketAddr,
    pub token: String,
}

pub(super) struct OpenBao {
    pub api: VaultApi,
    // Declared before `folder`, so that the process is killed before the folder is deleted.
    process: Process,
    folder: TempDir,
}

impl OpenBao {
    /// With `is_guarded`, it has an audit file and calls use a token that a policy limits. Otherwise
    /// they use the root token, with which OpenBao is over twice as fast.
    pub(super) async fn start(program: &Path, is_guarded: bool) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("keystead-").tempdir()?;
        let [port] = free_ports()?;
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let audit = format!(
            r#"audit "file" "file" {{ options {{ file_path = {:?} }} }}"#,
            folder.path().join("audit.json")
        );
        fs::write(folder.path().join("bao.hcl"), if is_guarded { &audit } else { "" })?;
        let arguments = format!(
            "server -dev -dev-no-store-token -dev-root-token-id={ROOT_TOKEN} \
             -dev-listen-address={address} -config=bao.hcl"
        );
        let argv = [program.into()].into_iter().chain(arguments.split(' ').map(Into::into));
        let mut process = Process::new(argv.collect(), folder.path());
        process.start()?;
        let api = VaultApi { address, token: ROOT_TOKEN.to_owned() };
        let mut bao = Self { api, process, folder };

        let deadline = Instant::now() + START_TIMEOUT;
        while let Err(error) =
            bao.api.call("sys/mounts/transit", &json!({ "type": "transit" })).await
        {
            let may_start = bao.process.is_alive() && Instant::now() < deadline;
            ensure!(may_start, "OpenBao does not start: {error:#}\n{}", bao.process.log_tail());
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        if !is_guarded {
            return Ok(bao);
        }
        bao.api.call("sys/policies/acl/transit", &json!({ "policy": POLICY })).await?;
        let created =
            bao.api.call("auth/token/create", &json!({ "policies": ["transit"] })).await?;
        bao.api.token = created["auth"]["client_token"].as_str().context("no token")?.to_owned();
        Ok(bao)
    }

    pub(super) fn audit_bytes(&self) -> Result<u64> {
        Ok(fs::metadata(self.folder.path().join("audit.json"))?.len())
    }
}

impl VaultApi {
    pub(super) fn request(&self, path: &str, input: &Value) -> Result<Request<Full<Bytes>>> {
        let request = Request::post(format!("/v1/{path}"))
            .header("host", self.address.to_string())
            .header("x-vault-token", &self.token);
        Ok(request.body(input.to_string().into())?)
    }

    pub(super) async fn call(&self, path: &str, input: &Value) -> Result<Value> {
        self.send(self.request(path, input)?).await.with_context(|| path.to_owned())
    }

    async fn send(&self, request: Request<Full<Bytes>>) -> Result<Value> {
        let reply = Client::new(Target::new(self.address, "", None)).send(request).await?;
        if reply.status == 204 { Ok(Value::Null) } else { reply.output() }
    }
}
