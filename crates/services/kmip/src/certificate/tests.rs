use super::parse_fingerprint;

#[test]
fn a_fingerprint_is_read_in_each_form_that_tools_print() {
    let with_colons = ["AB"; 32].join(":");
    let of_openssl = format!("sha256 Fingerprint={with_colons}\n");
    for text in ["ab".repeat(32), ["ab"; 32].join(" "), with_colons, of_openssl] {
        assert_eq!(parse_fingerprint(&text), Ok([0xAB; 32]), "{text}");
    }
}

#[test]
fn only_64_hexadecimal_digits_are_a_fingerprint() {
    let of_sha1 = format!("SHA1 Fingerprint={}", ["AB"; 20].join(":"));
    for text in [String::new(), "a".repeat(63), "a".repeat(66), "g".repeat(64), of_sha1] {
        assert!(parse_fingerprint(&text).is_err(), "{text}");
    }
}
