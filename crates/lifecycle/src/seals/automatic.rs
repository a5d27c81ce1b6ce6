//! Seals that a node opens by itself: files, and those whose keys something else encrypts.

use std::path::PathBuf;

use keystead_crypto::seal::{Kind, Seal, SealError, SealedRoot, file};
use keystead_hsm::{Pkcs11Error, Pkcs11Key};

use super::kms::KmsKey;

/// The seals that the configuration of a node names. Any one of them will do. To open them blocks: a
/// token may take its time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AutomaticSeals {
    /// Seal files.
    pub files: Vec<PathBuf>,
    /// A key in a PKCS#11 token.
    pub pkcs11: Option<Pkcs11Key>,
    /// A key of another KMS.
    pub kms: Option<KmsKey>,
}

/// What encrypts the key of a seal, and keeps its own.
#[derive(Clone, Copy)]
pub(super) enum Keeper<'a> {
    Pkcs11(&'a Pkcs11Key),
    Kms(&'a KmsKey),
}

impl AutomaticSeals {
    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.keepers().next().is_none()
    }

    /// Whether something keeps seals of this kind, which may be away and come back.
    pub(super) fn keeps(&self, kind: Kind) -> bool {
        self.keepers().any(|keeper| keeper.kind() == kind)
    }

    fn keepers(&self) -> impl Iterator<Item = Keeper<'_>> {
        let pkcs11 = self.pkcs11.iter().map(Keeper::Pkcs11);
        pkcs11.chain(self.kms.iter().map(Keeper::Kms))
    }

    /// Opens one after the other, each when it is asked for. Files come first: whatever keeps the others may
    /// be away, and take its time to be.
    pub(super) fn open_each(
        &self,
        roots: &[SealedRoot],
    ) -> impl Iterator<Item = Result<Seal, SealError>> {
        let files = self.files.iter().map(|path| file::open(path));
        files.chain(self.keepers().flat_map(|keeper| keeper.open_all(roots)))
    }

    /// How many of these root keys the files can open.
    pub(super) fn files_for(&self, roots: &[SealedRoot]) -> usize {
        let seals = self.files.iter().filter_map(|path| file::open(path).ok());
        seals.filter(|seal| roots.iter().any(|root| seal.made(root))).count()
    }

    /// Opens those that can be opened, and says why the others cannot.
    pub fn open(&self, roots: &[SealedRoot]) -> (Vec<Seal>, Vec<SealError>) {
        let (mut seals, mut failures) = (Vec::new(), Vec::new());
        for opened in self.open_each(roots) {
            match opened {
                Ok(seal) => seals.push(seal),
                Err(error) => failures.push(error),
            }
        }
        (seals, failures)
    }

    /// Opens those that can be opened: at least one, if there are any.
    ///
    /// # Errors
    /// None can be opened.
    pub fn open_any(&self, roots: &[SealedRoot]) -> Result<Vec<Seal>, SealError> {
        let (seals, failures) = self.open(roots);
        match failures.into_iter().next() {
            Some(failure) if seals.is_empty() => Err(failure),
            _ => Ok(seals),
        }
    }

    /// Opens all that a new cluster has, or one that goes on from what these seals do not open: a key
    /// elsewhere encrypts that of a new seal, unless it opens one of these roots. With `make_files`, seal
    /// files that are missing are made.
    pub fn open_or_make(
        &self,
        roots: &[SealedRoot],
        make_files: bool,
    ) -> impl Iterator<Item = Result<Seal, SealError>> {
        let file = move |path: &PathBuf| {
            if make_files && !path.exists() {
                return file::create(path);
            }
            let seal = file::open(path)?;
            let is_new = !roots.iter().any(|root| seal.made(root));
            if make_files && is_new { file::adopt(path) } else { Ok(seal) }
        };
        let kept = |keeper: Keeper<'_>| {
            keeper.open_all(roots).find_map(Result::ok).map_or_else(|| keeper.make(), Ok)
        };
        self.files.iter().map(file).chain(self.keepers().map(kept))
    }

    /// A new seal of a kind whose keys something else encrypts.
    ///
    /// # Errors
    /// There is nothing that does, or it refuses.
    pub(super) fn make(&self, kind: Kind) -> Result<Seal, SealError> {
        let keeper = self.keepers().find(|keeper| keeper.kind() == kind);
        let unset = || format!("the configuration of this node names none; see seal.{kind}_…");
        keeper.ok_or_else(|| SealError::Elsewhere(unset()))?.make()
    }
}

impl Keeper<'_> {
    fn kind(self) -> Kind {
        match self {
            Self::Pkcs11(_) => Kind::Pkcs11,
            Self::Kms(_) => Kind::Kms,
        }
    }

    fn make(self) -> Result<Seal, SealError> {
        let seal = Seal::generate(self.kind())?;
        let (key, id) = (seal.key().expose(), seal.id());
        let parameters = match self {
            Self::Pkcs11(token) => {
                token.ensure_key().map_err(in_token)?;
                token.encrypt(key, id.as_bytes()).map_err(in_token)?
            }
            Self::Kms(kms) => {
                let encrypted = kms.encrypt(key, id)?;
                // Who may encrypt need not be allowed to decrypt.
                if *kms.decrypt(&encrypted, id)? != *key {
                    return Err(SealError::Elsewhere("it decrypts to something else".to_owned()));
                }
                encrypted
            }
        };
        Ok(seal.with_parameters(parameters))
    }

    /// Opens those of its kind, each when it is asked for.
    fn open_all(self, roots: &[SealedRoot]) -> impl Iterator<Item = Result<Seal, SealError>> {
        let own = roots.iter().filter(move |root| Kind::of(&root.seal_id) == Some(self.kind()));
        own.map(move |root| {
            let (parameters, id) = (&root.parameters, &root.seal_id);
            let key = match self {
                Self::Pkcs11(token) => {
                    token.decrypt(parameters, id.as_bytes()).map_err(in_token)?
                }
                Self::Kms(kms) => kms.decrypt(parameters, id)?,
            };
            Ok(Seal::from_key(self.kind(), parameters.clone(), &key)?)
        })
    }
}

fn in_token(error: Pkcs11Error) -> SealError {
    SealError::Elsewhere(error.to_string())
}
