use std::path::Path;

use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_types::{KeySpec, Origin};

use super::{is_yaml, parse};
use crate::dev::predefined_key::PredefinedKey;

const ID: &str = "1234abcd-12ab-34cd-56ef-1234567890ab";

/// Puts a key id in the place of `$ID`, and backing keys in the place of `$A` and `$B`.
fn fill(template: &str) -> String {
    template.replace("$ID", ID).replace("$A", &"aa".repeat(32)).replace("$B", &"bb".repeat(32))
}

fn read_key(template: &str) -> Result<PredefinedKey> {
    Ok(parse(&fill(template))?.to_keys("111122223333".parse()?)?.remove(0))
}

#[test]
fn the_extension_decides_whether_a_file_is_yaml() {
    for (name, expected) in [("a.yaml", true), ("a.YML", true), ("a.toml", false), ("yaml", false)]
    {
        assert_eq!(is_yaml(Path::new(name)), expected, "{name}");
    }
}

#[test]
fn all_three_layouts_give_the_same_key() {
    let layouts = [
        "Keys: [{Metadata: {KeyId: $ID, Unknown: 1}, BackingKeys: [$A, $B]}]",
        "Keys: {Symmetric: {Aes: [{Metadata: {KeyId: $ID}, BackingKeys: [$A, $B]}]}, Asymmetric: null}",
        "Keys: [{KeyId: $ID, Material: {BackingKeys: [$A, $B]}}]",
    ];
    for layout in layouts {
        let seed = parse(&fill(layout)).unwrap();
        assert_eq!(seed.keys.len(), 1);
        assert_eq!(seed.keys[0].id, ID);
        assert_eq!(
            seed.keys[0].materials,
            [[0xAA; 32], [0xBB; 32]].map(|key| STANDARD.encode(key))
        );
    }
}

#[test]
fn a_repeated_backing_key_keeps_its_last_place() {
    let seed = parse(&fill("Keys: [{KeyId: $ID, BackingKeys: [$A, $B, $A]}]")).unwrap();
    assert_eq!(seed.keys[0].materials, [[0xBB; 32], [0xAA; 32]].map(|key| STANDARD.encode(key)));
}

#[test]
fn an_alias_may_lack_its_prefix_and_name_its_key_by_arn() {
    let key = read_key(
        "Keys: [{KeyId: $ID, BackingKeys: [$A]}]\n\
         Aliases: [{AliasName: alias/first, TargetKeyId: $ID}, \
         {AliasName: second, TargetKeyId: 'arn:aws:kms:eu-west-2:111122223333:key/$ID'}]",
    );
    let names: Vec<_> = key.unwrap().aliases.iter().map(ToString::to_string).collect();
    assert_eq!(names, ["alias/first", "alias/second"]);
}

#[test]
fn only_a_symmetric_key_with_material_of_kms_rotates() {
    let cases = [
        ("Aes", "BackingKeys: [$A]", (KeySpec::SymmetricDefault, Origin::AwsKms, true)),
        ("Hmac", "BackingKeys: [$A]", (KeySpec::Hmac256, Origin::AwsKms, false)),
        (
            "Aes",
            "Metadata: {Origin: EXTERNAL}",
            (KeySpec::SymmetricDefault, Origin::External, false),
        ),
    ];
    for (kind, more, expected) in cases {
        let key = format!("{{KeyId: $ID, NextKeyRotation: '2030-01-01T00:00:00Z', {more}}}");
        let key = read_key(&format!("Keys:\n  Symmetric:\n    {kind}: [{key}]")).unwrap();
        assert_eq!((key.spec, key.origin, key.rotates), expected);
    }
}

#[test]
fn a_wrong_file_is_refused_without_quoting_a_backing_key() {
    let files = [
        "Keys: [{BackingKeys: [$A]}]",
        "Keys: [{KeyId: $ID}]",
        "Keys: [{KeyId: $ID, BackingKeys: [$Ax]}]",
        "Keys: [{KeyId: $ID, BackingKeys: [$A$A]}]",
        "Keys: [{KeyId: $ID, BackingKeys: $A}]",
        "Keys: [{KeyId: $ID, BackingKeys: [$A",
        "Keys: [{KeyId: $ID, BackingKeys: [$A], Metadata: {Origin: AWS_CLOUDHSM}}]",
        "Keys: [{KeyId: $ID, BackingKeys: [$A, $B], Metadata: {Origin: EXTERNAL}}]",
        "Keys: [{KeyId: $ID, BackingKeys: [$A]}]\nAliases: [{AliasName: a, TargetKeyId: other}]",
    ];
    for file in files {
        let Err(error) = read_key(file) else { panic!("{file} is accepted") };
        assert!(!format!("{error:#}").contains("aaaaaaaa"), "{error:#}");
    }
}
