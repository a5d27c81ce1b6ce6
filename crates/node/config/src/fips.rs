//! The `[fips]` section. It applies to the whole process.

use anyhow::{Context, Result, bail, ensure};
use keystead_crypto::fips;

use super::read::{SettingsReader, env_var, misspelt_env_vars};
use super::settings;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FipsSettings {
    require_module: bool,
    refuse_unapproved: bool,
}

impl FipsSettings {
    /// Reads the environment variables, for commands that have no configuration file.
    pub fn from_env() -> Result<Self> {
        let own = settings::in_sections(settings::SETTINGS, &["fips"]);
        // A warning could go unnoticed, and the protection would be off.
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        if let Some((name, known)) = misspelt_env_vars(&own, names).first() {
            bail!("{name} is not a setting; did you mean {known}?");
        }
        Self::read(&SettingsReader::new("", &own, &[], env_var)?)
            .context("read the variables KEYSTEAD_FIPS_*")
    }

    pub(crate) fn read(read: &SettingsReader) -> Result<Self> {
        Ok(Self {
            require_module: read.flag(settings::FIPS_REQUIRE_MODULE)?,
            refuse_unapproved: read.flag(settings::FIPS_REFUSE_UNAPPROVED)?,
        })
    }

    /// Applies the settings to this process. Call this before any use of a key.
    pub fn enforce(self) -> Result<()> {
        self.check_build()?;
        if self.refuse_unapproved {
            fips::refuse_unapproved();
        }
        Ok(())
    }

    /// Fails if the settings need another build of the program.
    pub fn check_build(self) -> Result<()> {
        ensure!(
            fips::IS_BUILD || !self.require_module,
            "fips.require_module is true, but this is the ordinary build, which has no FIPS module; \
             install keystead-fips"
        );
        Ok(())
    }

    pub(crate) fn warning(self) -> Option<String> {
        let text = "fips.refuse_unapproved is only a rehearsal here: this build has no FIPS module";
        (self.refuse_unapproved && !fips::IS_BUILD).then(|| text.to_owned())
    }
}
