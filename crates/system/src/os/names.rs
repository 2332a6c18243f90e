//! Directory names for topics. Windows forbids `|` and device names such as `CON`, which RocketMQ allows in topics.
//!
//! There such a character becomes `#` and two hex digits: `a|b` is `a#7Cb`, `CON` is `#43ON`. Other topics, and all topics
//! on other systems, have the directory that Apache gives them.

use std::borrow::Cow;
use std::fmt::Write as _;

use super::escapes_names;

/// Returns the name of a topic's directory.
pub fn dir_name(topic: &str) -> Cow<'_, str> {
    if escapes_names() { Cow::Owned(escape(topic)) } else { Cow::Borrowed(topic) }
}

/// Returns the topic of a directory: the inverse of [`dir_name`].
pub fn name_of_dir(dir: String) -> String {
    if escapes_names() { unescape(&dir).filter(|topic| escape(topic) == dir).unwrap_or(dir) } else { dir }
}

fn escape(name: &str) -> String {
    let mut escaped = String::with_capacity(name.len());
    for (at, letter) in name.char_indices() {
        let is_forbidden = letter.is_ascii_control()
            || r#"<>:"/\|?*#"#.contains(letter)
            || at == 0 && is_device(name)
            || at + 1 == name.len() && matches!(letter, '.' | ' ');
        if is_forbidden {
            let _ = write!(escaped, "#{:02X}", u32::from(letter));
        } else {
            escaped.push(letter);
        }
    }
    escaped
}

fn unescape(dir: &str) -> Option<String> {
    let mut pieces = dir.split('#');
    let mut name = pieces.next()?.to_owned();
    for piece in pieces {
        let (digits, rest) = piece.split_at_checked(2)?;
        name.push(u8::from_str_radix(digits, 16).ok()?.into());
        name.push_str(rest);
    }
    Some(name)
}

fn is_device(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or_default().to_ascii_uppercase();
    matches!(
        stem.as_bytes(),
        b"CON" | b"PRN" | b"AUX" | b"NUL" | [b'C', b'O', b'M', b'0'..=b'9'] | [b'L', b'P', b'T', b'0'..=b'9']
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_windows_forbids_change() {
        for (topic, dir) in [
            ("%RETRY%billing", "%RETRY%billing"),
            ("CONSOLE", "CONSOLE"),
            ("a|b", "a#7Cb"),
            ("a#7Cb", "a#237Cb"),
            ("CON", "#43ON"),
            ("nul", "#6Eul"),
            ("com1.x", "#63om1.x"),
            ("..\\x.", "..#5Cx#2E"),
        ] {
            assert_eq!(escape(topic), dir);
            assert_eq!(unescape(dir).as_deref(), Some(topic));
        }
        assert_eq!([unescape("a#"), unescape("a#zz")], [None, None]);
    }
}
