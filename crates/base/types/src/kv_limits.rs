//! What fits into a KV mount.

const MAX_PATH_BYTES: usize = 200;
pub const MAX_VERSIONS: usize = 10_000;

/// Checks a path without the escapes that it has in a URL.
pub fn check_path(path: &str) -> Result<(), String> {
    let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic() && !b"%?#".contains(&byte));
    if !is_plain
        || path.len() > MAX_PATH_BYTES
        || path.split('/').any(|part| ["", ".", ".."].contains(&part))
    {
        return Err(format!(
            "a path has 1 to {MAX_PATH_BYTES} characters of ASCII, without spaces, %, ? and #, and no part of it is empty, . or .."
        ));
    }
    Ok(())
}
