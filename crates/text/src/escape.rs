//! Makes users' text safe for terminals, logs and shell commands. Call these where the text is written, and nowhere earlier.
//!
//! Control characters are written as JSON writes them (`\n`, `\u001b`), so a JSON document that passes through [`lines`] keeps
//! its meaning. [`is_secret`] names the values that are never shown at all.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Stands in for a credential.
pub const REDACTED: &str = "[redacted]";

/// Returns text for one line of a terminal or a log: control characters are written as escapes.
pub fn line(text: &str) -> Cow<'_, str> {
    escape_where(text, is_control)
}

/// Like [`line`], but keeps line feeds and tabs.
pub fn lines(text: &str) -> Cow<'_, str> {
    escape_where(text, |c| is_control(c) && !matches!(c, '\n' | '\t'))
}

/// Returns text as one word of a POSIX shell command, quoted if it needs to be. The word has no control characters.
pub fn shell_word(text: &str) -> Cow<'_, str> {
    if !text.chars().any(is_control) {
        return shlex::try_quote(text).expect("only NUL cannot be quoted, and it is a control character");
    }
    // Inside ordinary quotes a control character would still reach the terminal.
    let mut word = String::from("$'");
    for c in text.chars() {
        if is_control(c) || matches!(c, '\'' | '\\' | '`' | '!') {
            for byte in c.encode_utf8(&mut [0; 4]).bytes() {
                let _ = write!(word, "\\{byte:03o}");
            }
        } else {
            word.push(c);
        }
    }
    Cow::Owned(word + "'")
}

/// Returns a name as the last argument of a command: quoted, and behind `--` if it looks like a flag.
pub fn shell_operand(name: &str) -> String {
    format!("{}{}", if name.starts_with('-') { "-- " } else { "" }, shell_word(name))
}

/// Returns a long flag with its quoted value, joined by `=` if the value looks like a flag.
pub fn shell_option(flag: &str, value: &str) -> String {
    format!("{flag}{}{}", if value.starts_with('-') { '=' } else { ' ' }, shell_word(value))
}

/// Says whether a character moves the cursor, starts an escape sequence, changes the direction of text or is invisible.
pub fn is_control(c: char) -> bool {
    // The joiners U+200C and U+200D are left alone: emoji and several scripts need them.
    c.is_control()
        || matches!(
            c,
            '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}'
        )
}

/// Says whether a header field, a message property or a configuration key of this name holds a credential.
pub fn is_secret(name: &str) -> bool {
    /// How such names end, without regard to case and punctuation.
    const ENDINGS: [&str; 13] = [
        "accesskey",
        "accesskeyid",
        "apikey",
        "authorization",
        "credential",
        "credentials",
        "initauthenticationuser",
        "passwd",
        "password",
        "secret",
        "secretkey",
        "signature",
        "token",
    ];
    let backwards =
        || name.bytes().rev().filter(u8::is_ascii_alphanumeric).map(|byte| byte.to_ascii_lowercase());
    ENDINGS.iter().any(|ending| backwards().take(ending.len()).eq(ending.bytes().rev()))
}

fn escape_where(text: &str, must_escape: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.chars().any(&must_escape) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            _ if !must_escape(c) => escaped.push(c),
            '\n' | '\r' | '\t' => escaped.extend(c.escape_default()),
            _ => {
                let _ = write!(escaped, "\\u{:04x}", u32::from(c));
            }
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "a\u{1b}[2J\r\n\t\u{7f}\u{9b}\u{202e}订单";

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(line(HOSTILE), r"a\u001b[2J\r\n\t\u007f\u009b\u202e订单");
        assert_eq!(lines(HOSTILE), "a\\u001b[2J\\r\n\t\\u007f\\u009b\\u202e订单");
    }

    #[test]
    fn escaped_json_keeps_its_meaning() {
        let value = serde_json::json!({HOSTILE: [HOSTILE, "\\\u{9b}"]});
        assert_eq!(serde_json::from_str::<serde_json::Value>(&lines(&format!("{value:#}"))).unwrap(), value);
    }

    #[test]
    fn a_shell_reads_quoted_words_back() {
        for text in ["plain", "", "a|b", "it's $HOME `id` \\ !", "~", "*", "\u{1b}7'\\`!$x", HOSTILE] {
            let word = shell_word(text);
            assert!(!word.contains(is_control), "{word:?}");
            // On Windows `bash` is the launcher of WSL, and Git's `sh`, a Bash, unescapes its arguments but no variable.
            let mut bash = std::process::Command::new(if cfg!(windows) { "sh" } else { "bash" });
            let printed = bash.args(["-c", "eval \"printf %s $WORD\""]).env("WORD", &*word).output();
            assert_eq!(String::from_utf8(printed.unwrap().stdout).unwrap(), text, "{word}");
        }
        assert_eq!([shell_operand("a"), shell_operand("-a|b")], ["a", "-- '-a|b'"]);
        assert_eq!([shell_option("--name", "a"), shell_option("--name", "-a")], ["--name a", "--name=-a"]);
    }

    #[test]
    fn credentials_are_known_by_name() {
        for name in
            ["Signature", "SecurityToken", "x-mq-session-token", "secret_key", "tls.server.keyPassword"]
        {
            assert!(is_secret(name), "{name}");
        }
        for name in ["", "KEYS", "UNIQ_KEY", "authorizationEnabled", "tokenCount", "x-mq-client-id"] {
            assert!(!is_secret(name), "{name}");
        }
    }
}
