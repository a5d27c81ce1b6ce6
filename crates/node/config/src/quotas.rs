//! `[quotas]` and `[[request_quota]]`: the resource quotas and request quotas of accounts.

use std::collections::HashMap;

use anyhow::{Context, Result, bail, ensure};
use keystead_policy::MAX_KEY_POLICY_BYTES;
use keystead_region::quotas::Quotas;
use keystead_region::throttle::{Class, Rates, RequestQuotas};
use keystead_state_machine::Quotas as ResourceQuotas;
use toml::{Table, Value};

use super::read::SettingsReader;
use super::settings::{self, Setting};

/// The largest number of keys that has been tested.
const MAX_KEYS: usize = 1_000_000;

/// Reads the quotas. Resource quotas default to those of AWS, request quotas to generous rates.
pub fn read_quotas(read: &SettingsReader) -> Result<Quotas> {
    let aws = ResourceQuotas::default();
    let quota = |setting: Setting, most| {
        let quota = read.number_or_default(setting)?;
        ensure!((1..=most).contains(&quota), "{setting} must be between 1 and {most}");
        Ok(quota)
    };
    Ok(Quotas {
        resources: ResourceQuotas {
            keys_per_account: quota(settings::QUOTAS_KEYS_PER_ACCOUNT, MAX_KEYS)?,
            aliases_per_key: quota(settings::QUOTAS_ALIASES_PER_KEY, aws.aliases_per_key)?,
            grants_per_key: quota(settings::QUOTAS_GRANTS_PER_KEY, aws.grants_per_key)?,
            tags_per_key: quota(settings::QUOTAS_TAGS_PER_KEY, aws.tags_per_key)?,
        },
        max_policy_bytes: quota(settings::QUOTAS_POLICY_SIZE, MAX_KEY_POLICY_BYTES)?,
        stored_keys_per_key: quota(
            settings::QUOTAS_STORED_KEYS_PER_KEY,
            keystead_state_machine::limits::STORED_KEYS_PER_KEY.count as usize,
        )?,
        requests: read_request_quotas(read)?,
    })
}

fn read_request_quotas(read: &SettingsReader) -> Result<RequestQuotas> {
    let (named, unnamed): (Vec<_>, Vec<_>) =
        read.tables("request_quota").partition(|table| table.contains_key("account"));
    ensure!(
        unnamed.len() <= 1,
        "request_quota: only one table may omit the account; it applies to all other accounts"
    );
    let others = match unnamed.first() {
        Some(table) => parse_rates(table, Rates::default())?,
        None => Rates::default(),
    };
    let mut accounts = HashMap::new();
    for table in named {
        let account = table.get("account").and_then(Value::as_str);
        let account = account.context("request_quota.account must be a text")?;
        let id = account.parse().with_context(|| format!("request_quota.account: {account:?}"))?;
        if accounts.insert(id, parse_rates(table, others)?).is_some() {
            bail!("request_quota.account: {account:?} is set twice");
        }
    }
    Ok(RequestQuotas::new(others, accounts))
}

fn parse_rates(table: &Table, mut rates: Rates) -> Result<Rates> {
    for class in Class::ALL {
        let Some(rate) = table.get(class.name()) else { continue };
        let rate = rate.as_integer().and_then(|rate| u32::try_from(rate).ok());
        let wrong = || format!("request_quota.{} must be a number per second", class.name());
        rates.set(*class, rate.with_context(wrong)?);
    }
    Ok(rates)
}

#[cfg(test)]
mod tests {
    use super::super::Config;
    use super::*;

    fn parse(more: &str) -> Result<Quotas> {
        let minimal = "region = \"eu-central-1\"\ndata_dir = \"d\"\n[seal]\npath = \"s\"\n\
                       [audit]\npath = \"a\"\n";
        Ok(Config::parse(&format!("{minimal}{more}"), |_| None)?.quotas)
    }

    fn parse_error(more: &str) -> String {
        format!("{:#}", parse(more).unwrap_err())
    }

    #[test]
    fn resource_quotas_default_to_aws_values_and_are_range_checked() {
        assert_eq!(parse("").unwrap(), Quotas::default());
        let small = parse("[quotas]\naliases_per_key = 2\npolicy_size = 900").unwrap();
        assert_eq!((small.resources.aliases_per_key, small.max_policy_bytes), (2, 900));
        assert_eq!(small.resources.tags_per_key, 50);
        assert!(parse_error("[quotas]\ntags_per_key = 51").contains("between 1 and 50"));
        assert!(parse_error("[quotas]\ntags_per_key = 0").contains("between 1 and 50"));
        assert!(parse("[quotas]\nkeys_per_account = 200000").is_ok());
        assert!(parse_error("[quotas]\ntag_per_key = 5").contains("\"quotas.tags_per_key\""));
    }

    #[test]
    fn account_request_quotas_fall_back_to_the_default_table() {
        let text = "[[request_quota]]\nrsa = 7\nsymmetric = 9\n[[request_quota]]\n\
                    account = \"111122223333\"\nrsa = 5\n";
        let requests = parse(text).unwrap().requests;
        let of = |account: &str| *requests.rates_of(account.parse().unwrap());
        assert_eq!(of("111122223333").get(Class::Rsa), 5);
        assert_eq!(of("111122223333").get(Class::Symmetric), 9);
        assert_eq!(of("444455556666").get(Class::Rsa), 7);
        assert_eq!(of("444455556666").get(Class::Ecc), Class::Ecc.default_rate());
        assert!(
            parse_error(&format!("{text}[[request_quota]]\necc = 1")).contains("omit the account")
        );
        let twice = "[[request_quota]]\naccount = \"111122223333\"\n";
        assert!(parse_error(&format!("{text}{twice}")).contains("twice"));
        assert!(parse_error("[[request_quota]]\nrsa = -1").contains("request_quota.rsa"));
        assert!(parse_error("[[request_quota]]\nras = 1").contains("\"request_quota.rsa\""));
        assert!(parse_error("[request_quota]\nrsa = 1").contains("[[request_quota]]"));
    }

    #[test]
    fn every_request_class_has_a_quota_setting() {
        for class in Class::ALL {
            let name = format!("request_quota.{}", class.name());
            assert!(Setting::find(&name).is_some(), "{name}");
        }
    }
}
