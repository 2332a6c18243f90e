//! The value parser for flags of the form `KEY=VALUE`.

/// Reads `KEY=VALUE`.
pub fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE, such as flushDiskType=SYNC_FLUSH".to_owned()),
    }
}
