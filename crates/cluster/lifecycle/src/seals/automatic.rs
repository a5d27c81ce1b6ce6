//! Seals that open without an operator: seal files, a PKCS#11 token or another KMS.

use std::path::{Path, PathBuf};

use keystead_crypto::seal::{Seal, SealError, SealKind, WrappedRootKey, file};
use keystead_hsm::{Pkcs11Error, Pkcs11Key};

use super::kms::KmsKey;

/// The automatic seals in a node's configuration. Any one of them can unseal the node. The methods
/// that open seals block the thread, and a PKCS#11 token may be slow.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AutomaticSeals {
    pub files: Vec<PathBuf>,
    /// The directory whose files of the same names replace `files` before each start.
    pub copied_from: Option<PathBuf>,
    pub pkcs11: Option<Pkcs11Key>,
    pub kms: Option<KmsKey>,
}

/// An external service that encrypts a seal's key under a key that never leaves the service.
#[derive(Clone, Copy)]
pub(super) enum KeyProvider<'a> {
    Pkcs11(&'a Pkcs11Key),
    Kms(&'a KmsKey),
}

impl AutomaticSeals {
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.providers().next().is_none()
    }

    /// Whether a key provider is configured for this kind of seal, even if the provider is down.
    pub(super) fn has_provider_for(&self, kind: SealKind) -> bool {
        self.providers().any(|provider| provider.kind() == kind)
    }

    fn providers(&self) -> impl Iterator<Item = KeyProvider<'_>> {
        let pkcs11 = self.pkcs11.iter().map(KeyProvider::Pkcs11);
        pkcs11.chain(self.kms.iter().map(KeyProvider::Kms))
    }

    /// Opens the seals lazily, one at a time. Files come first, because a key provider may be down
    /// and take long to fail.
    pub(super) fn open_each(
        &self,
        roots: &[WrappedRootKey],
    ) -> impl Iterator<Item = Result<Seal, SealError>> {
        let files = self.files.iter().map(|path| file::open(path));
        files.chain(self.providers().flat_map(|provider| provider.open_each(roots)))
    }

    /// Counts the seal files that can unwrap one of `roots`, and still can after they are copied anew.
    pub(super) fn count_usable_files(&self, roots: &[WrappedRootKey]) -> usize {
        let fits = |seal: Seal| roots.iter().any(|root| seal.matches(root));
        let source_fits = |path: &Path| {
            let source = self.copied_from.as_ref().zip(path.file_name());
            source.is_none_or(|(dir, name)| file::open_source(&dir.join(name)).is_some_and(fits))
        };
        self.files
            .iter()
            .filter(|path| file::open(path).is_ok_and(fits) && source_fits(path))
            .count()
    }

    /// Checks that one of the seals would open one of `roots` at the next start. This asks a key
    /// provider only if no seal file fits.
    ///
    /// # Errors
    /// The text has the reason for each seal.
    pub fn check_one_opens(&self, roots: &[WrappedRootKey]) -> Result<(), SealError> {
        if self.count_usable_files(roots) > 0 {
            return Ok(());
        }
        let mut reasons = Vec::new();
        for path in &self.files {
            reasons.push(match file::open(path) {
                Ok(_) => format!("{} or its source is no seal of this cluster", path.display()),
                Err(error) => error.to_string(),
            });
        }
        for opened in self.providers().flat_map(|provider| provider.open_each(roots)) {
            match opened {
                Ok(seal) if roots.iter().any(|root| seal.matches(root)) => return Ok(()),
                Ok(seal) => reasons.push(format!("the key of {} has changed", seal.id())),
                Err(error) => reasons.push(error.to_string()),
            }
        }
        if reasons.is_empty() {
            reasons.push("the configuration names no seal of this cluster".to_owned());
        }
        Err(SealError::External(reasons.join("; ")))
    }

    /// Returns the seals that open, and the errors of those that do not.
    pub fn open_with_errors(&self, roots: &[WrappedRootKey]) -> (Vec<Seal>, Vec<SealError>) {
        let (mut seals, mut failures) = (Vec::new(), Vec::new());
        for opened in self.open_each(roots) {
            match opened {
                Ok(seal) => seals.push(seal),
                Err(error) => failures.push(error),
            }
        }
        (seals, failures)
    }

    /// Returns all seals that open, and ignores the failures of the others.
    ///
    /// # Errors
    /// At least one seal failed, and none opened.
    pub fn open_available(&self, roots: &[WrappedRootKey]) -> Result<Vec<Seal>, SealError> {
        let (seals, failures) = self.open_with_errors(roots);
        match failures.into_iter().next() {
            Some(failure) if seals.is_empty() => Err(failure),
            _ => Ok(seals),
        }
    }

    /// Opens all configured seals, including those that do not wrap the cluster's root key yet.
    /// Creates a new seal for each key provider that opens none of `roots`. With `make_files`, also
    /// creates missing seal files.
    pub fn open_or_create(
        &self,
        roots: &[WrappedRootKey],
        make_files: bool,
    ) -> impl Iterator<Item = Result<Seal, SealError>> {
        let file = move |path: &PathBuf| {
            if make_files && !path.exists() {
                return file::create(path);
            }
            let seal = file::open(path)?;
            let is_new = !roots.iter().any(|root| seal.matches(root));
            if make_files && is_new { file::open_for_new_seal(path) } else { Ok(seal) }
        };
        let kept = |provider: KeyProvider<'_>| {
            provider
                .open_each(roots)
                .find_map(Result::ok)
                .map_or_else(|| provider.create_seal(), Ok)
        };
        self.files.iter().map(file).chain(self.providers().map(kept))
    }

    /// Creates a seal whose key the configured provider of `kind` encrypts.
    ///
    /// # Errors
    /// No such provider is configured, or it rejects the request.
    pub(super) fn create_seal(&self, kind: SealKind) -> Result<Seal, SealError> {
        let provider = self.providers().find(|provider| provider.kind() == kind);
        let unset = || format!("the configuration of this node names none; see seal.{kind}_…");
        provider.ok_or_else(|| SealError::External(unset()))?.create_seal()
    }
}

impl KeyProvider<'_> {
    fn kind(self) -> SealKind {
        match self {
            Self::Pkcs11(_) => SealKind::Pkcs11,
            Self::Kms(_) => SealKind::Kms,
        }
    }

    fn create_seal(self) -> Result<Seal, SealError> {
        let seal = Seal::generate(self.kind())?;
        let (key, id) = (seal.key().expose(), seal.id());
        let parameters = match self {
            Self::Pkcs11(token) => {
                token.ensure_key().map_err(pkcs11_error)?;
                token.encrypt(key, id.as_bytes()).map_err(pkcs11_error)?
            }
            Self::Kms(kms) => {
                let encrypted = kms.encrypt(key, id)?;
                // Test decryption too, because permission to encrypt does not imply it.
                if *kms.decrypt(&encrypted, id)? != *key {
                    return Err(SealError::External("it decrypts to something else".to_owned()));
                }
                encrypted
            }
        };
        Ok(seal.with_parameters(parameters))
    }

    /// Lazily opens a seal for each of `roots` that was wrapped by a seal of this provider's kind.
    fn open_each(self, roots: &[WrappedRootKey]) -> impl Iterator<Item = Result<Seal, SealError>> {
        let own = roots
            .iter()
            .filter(move |root| SealKind::from_seal_id(&root.seal_id) == Some(self.kind()));
        own.map(move |root| {
            let (parameters, id) = (&root.parameters, &root.seal_id);
            let key = match self {
                Self::Pkcs11(token) => {
                    token.decrypt(parameters, id.as_bytes()).map_err(pkcs11_error)?
                }
                Self::Kms(kms) => kms.decrypt(parameters, id)?,
            };
            Ok(Seal::from_key(self.kind(), parameters.clone(), &key)?)
        })
    }
}

fn pkcs11_error(error: Pkcs11Error) -> SealError {
    SealError::External(error.to_string())
}
