//! Selects the route of a request, reads all its parameters, and only then runs it.
//!
//! Reading is not async, so it cannot call an operation. Running no longer has the raw parameters.

use crate::batch::Work;
use crate::call::{Call, KeyName, Output};
use crate::encryption::{DataKey, Decrypt, Encrypt, Rewrap};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::hash::Hash;
use crate::keys::migration;
use crate::keys::retirement::Retirement;
use crate::kv::KvRequest;
use crate::macs::Hmac;
use crate::mount_routes::MountRequest;
use crate::random::Random;
use crate::signatures::{Sign, Verify};
use crate::tokens::TokenRequest;
use crate::verb::{Verb, unknown_path, wrong_method};
use crate::{keys, parameters, sign_in};

pub(crate) enum Request<'a> {
    /// With its path.
    Login(sign_in::Method, String),
    Token(TokenRequest),
    Mounts(MountRequest<'a>),
    Kv(Box<KvRequest>),
    ExportPublicKey(KeyName<'a>, Option<&'a str>, keys::public_keys::Format),
    Keys(KeyRequest<'a>),
    Encrypt(Work<Encrypt<'a>>),
    Decrypt(Work<Decrypt<'a>>),
    Rewrap(Work<Rewrap<'a>>),
    DataKey(DataKey<'a>),
    Hmac(Work<Hmac<'a>>),
    Sign(Work<Sign<'a>>),
    Verify(Work<Verify<'a>>),
    Hash(Hash),
    Random(Random),
}

impl<'a> Request<'a> {
    /// `is_mount` says whether the path begins with a mount.
    pub fn read(
        call: &Call<'_>,
        verb: Verb,
        (path, is_mount): (&[&'a str], bool),
        fields: &mut Fields,
    ) -> Result<Self, Fault> {
        if sign_in::is_login(path) {
            if verb != Verb::Write {
                return Err(wrong_method());
            }
            return sign_in::Method::read(call, path, fields)
                .map(|method| Self::Login(method, path.join("/")));
        }
        match *path {
            ["auth", "token", route] => TokenRequest::read(verb, route, fields).map(Self::Token),
            ["sys", "mounts", ref rest @ ..] => {
                MountRequest::read(verb, rest, fields).map(Self::Mounts)
            }
            ["sys", "remount", ..] => Err(Fault::invalid(
                "remount is not supported: the name of a mount is part of the aliases of its keys",
            )),
            _ if !is_mount => Err(unknown_path()),
            [mount, "export", "public-key", name, ref version @ ..] if version.len() <= 1 => {
                if verb != Verb::Read {
                    return Err(wrong_method());
                }
                let given: parameters::ExportKey = fields.take();
                let format = keys::public_keys::Format::read(given.format)?;
                Ok(Self::ExportPublicKey(
                    call.key_name(mount, name)?,
                    version.first().copied(),
                    format,
                ))
            }
            [_, "export" | "byok-export" | "backup" | "restore", ..] => Err(Fault::invalid(
                format!("this route is not supported: {}", keys::NEVER_EXPORTED),
            )),
            [mount, "keys", ref rest @ ..] => {
                KeyRequest::read(call, verb, mount, rest, fields).map(Self::Keys)
            }
            [mount, ref rest @ ..] if verb == Verb::Write => {
                Self::read_use(call, mount, rest, fields)
            }
            _ => Err(wrong_method()),
        }
    }

    fn read_use(
        call: &Call<'_>,
        mount: &str,
        path: &[&'a str],
        fields: &mut Fields,
    ) -> Result<Self, Fault> {
        let key = |name| call.key_name(mount, name);
        let hash = path.get(2).copied();
        match *path {
            ["encrypt", name] => {
                let encrypt = Encrypt::read(key(name)?, fields.take())?;
                Work::read(encrypt, call, fields).map(Self::Encrypt)
            }
            ["decrypt", name] => Work::read(Decrypt(key(name)?), call, fields).map(Self::Decrypt),
            ["rewrap", name] => {
                let encrypt = Encrypt::read(key(name)?, fields.take())?;
                Work::read(Rewrap(encrypt), call, fields).map(Self::Rewrap)
            }
            ["datakey", kind, name] => {
                DataKey::read(key(name)?, kind, fields.take()).map(Self::DataKey)
            }
            ["hmac", name] | ["hmac", name, _] => {
                let hmac = Hmac::read(key(name)?, hash, fields.take())?;
                Work::read(hmac, call, fields).map(Self::Hmac)
            }
            ["sign", name] | ["sign", name, _] => {
                let sign = Sign::read(key(name)?, hash, fields)?;
                Work::read(sign, call, fields).map(Self::Sign)
            }
            ["verify", name] | ["verify", name, _] => {
                let verify = Verify(Sign::read(key(name)?, hash, fields)?);
                Work::read(verify, call, fields).map(Self::Verify)
            }
            ["hash"] | ["hash", _] => {
                Hash::read(path.get(1).copied(), fields.take()).map(Self::Hash)
            }
            ["random", ref rest @ ..] if rest.len() <= 2 => {
                Random::read(rest, fields.take()).map(Self::Random)
            }
            _ => Err(unknown_path()),
        }
    }

    /// Whether the request uses a key that it names by its alias.
    pub fn uses_key(&self) -> bool {
        use Request::{DataKey, Decrypt, Encrypt, Hmac, Rewrap, Sign, Verify};
        matches!(
            self,
            Encrypt(_) | Decrypt(_) | Rewrap(_) | DataKey(_) | Hmac(_) | Sign(_) | Verify(_)
        )
    }

    pub async fn run(self, call: &Call<'_>, token: &str) -> Result<Output, Fault> {
        match self {
            Self::Login(method, path) => Box::pin(sign_in::log_in(call, method, &path)).await,
            Self::Token(request) => Box::pin(request.run(call, token)).await,
            Self::Mounts(request) => Box::pin(request.run(call)).await,
            Self::Kv(request) => Box::pin(request.run(call)).await,
            Self::ExportPublicKey(name, version, format) => {
                Box::pin(keys::public_keys::export(call, name, version, format)).await
            }
            Self::Keys(request) => Box::pin(request.run(call)).await,
            Self::Encrypt(work) => work.run(call).await,
            Self::Decrypt(work) => work.run(call).await,
            Self::Rewrap(work) => work.run(call).await,
            Self::DataKey(request) => request.run(call).await,
            Self::Hmac(work) => work.run(call).await,
            Self::Sign(work) => work.run(call).await,
            Self::Verify(work) => work.run(call).await,
            Self::Hash(request) => Box::pin(request.run(call)).await,
            Self::Random(request) => request.run(call).await,
        }
    }
}

/// A request below `keys`.
pub(crate) enum KeyRequest<'a> {
    List { mount: &'a str, page: keys::Page },
    Read(KeyName<'a>),
    Create(KeyName<'a>, keys::NewKey),
    Delete(KeyName<'a>),
    Rotate(KeyName<'a>),
    Configure(KeyName<'a>, keys::Settings),
    ReadCopy(KeyName<'a>),
    CreateCopy(KeyName<'a>, keys::NewKey),
    SetRetired(KeyName<'a>, Retirement),
    ImportParameters(KeyName<'a>),
    ImportVersions(KeyName<'a>, migration::Import),
}

impl<'a> KeyRequest<'a> {
    fn read(
        call: &Call<'_>,
        verb: Verb,
        mount: &'a str,
        path: &[&'a str],
        fields: &mut Fields,
    ) -> Result<Self, Fault> {
        let key = |name| call.key_name(mount, name);
        match (verb, path) {
            (Verb::List, []) => Ok(Self::List { mount, page: keys::Page::read(fields.take())? }),
            (Verb::Read, &[name]) => Ok(Self::Read(key(name)?)),
            (Verb::Write, &[name]) => {
                Ok(Self::Create(key(name)?, keys::NewKey::read(fields.take())?))
            }
            (Verb::Delete, &[name]) => Ok(Self::Delete(key(name)?)),
            (Verb::Write, &[name, "rotate"]) => {
                keys::refuse_external(fields.take())?;
                Ok(Self::Rotate(key(name)?))
            }
            (Verb::Write, &[name, "config"]) => {
                Ok(Self::Configure(key(name)?, keys::Settings::read(fields.take())?))
            }
            (Verb::Read, &[name, "migration"]) => Ok(Self::ReadCopy(key(name)?)),
            (Verb::Write, &[name, "migration", "key"]) => {
                Ok(Self::CreateCopy(key(name)?, migration::read_copy(fields.take())?))
            }
            (Verb::Write, &[name, "migration", change @ ("retire" | "reinstate")]) => {
                let retirement = Retirement::read(change == "retire", fields.take())?;
                Ok(Self::SetRetired(key(name)?, retirement))
            }
            (Verb::Write, &[name, "migration", "parameters"]) => {
                Ok(Self::ImportParameters(key(name)?))
            }
            (Verb::Write, &[name, "migration", "versions"]) => {
                Ok(Self::ImportVersions(key(name)?, migration::Import::read(fields.take())?))
            }
            (_, [_, "import" | "import_version"]) => Err(Fault::invalid(
                "import is not supported: use `keystead migrate` or `keystead key import`",
            )),
            (_, [_, "trim"]) => Err(Fault::invalid(
                "trim is not supported: a version is never destroyed alone; raise min_decryption_version",
            )),
            (_, [] | [_] | [_, "rotate" | "config"]) => Err(wrong_method()),
            _ => Err(unknown_path()),
        }
    }

    async fn run(self, call: &Call<'_>) -> Result<Output, Fault> {
        match self {
            Self::List { mount, page } => keys::list(call, mount, page).await,
            Self::Read(name) => keys::read(call, name).await,
            Self::Create(name, new) => keys::create(call, name, new).await,
            Self::Delete(name) => keys::delete(call, name).await,
            Self::Rotate(name) => keys::rotate(call, name).await,
            Self::Configure(name, settings) => settings.apply(call, name).await,
            Self::ReadCopy(name) => migration::read(call, name).await,
            Self::CreateCopy(name, new) => migration::create(call, name, new).await,
            Self::SetRetired(name, retirement) => retirement.run(call, name).await,
            Self::ImportParameters(name) => migration::parameters(call, name).await,
            Self::ImportVersions(name, import) => migration::import(call, name, import).await,
        }
    }
}
