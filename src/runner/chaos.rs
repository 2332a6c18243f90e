//! The report of `run --chaos`: the seed, the command that repeats the run, and the injected events.

use std::ffi::OsString;

use rmq_lite_system::chaos::{Chaos, Injected};

use crate::escape;

/// What chaos has done in a run.
pub(crate) struct ChaosReport {
    seed: u64,
    /// The command line that repeats the run.
    pub(crate) command: String,
    /// The events of all servers.
    pub(crate) injected: Injected,
}

impl ChaosReport {
    /// `words` is the command line of `run`, without the program's name.
    pub(crate) fn new(chaos: &Chaos, words: impl Iterator<Item = OsString>) -> Self {
        Self { seed: chaos.seed(), command: repeating(words, chaos.seed()), injected: chaos.of_run() }
    }

    /// Returns one sentence with the seed and the number of events.
    pub(crate) fn headline(&self) -> String {
        let (seed, total) = (self.seed, self.injected.total);
        format!("chaos seed {seed} injected {total} event{}", if total == 1 { "" } else { "s" })
    }
}

/// Returns the latest `max` events, after a line that counts the others.
pub(crate) fn latest(injected: &Injected, max: usize) -> Vec<String> {
    let shown = injected.latest.len().min(max);
    let omitted = injected.total.saturating_sub(shown);
    let omitted = (omitted > 0).then(|| format!("({omitted} earlier events are not listed)"));
    omitted.into_iter().chain(injected.latest.iter().skip(injected.latest.len() - shown).cloned()).collect()
}

/// Returns the command line with this seed, and without the secrets in `run`'s flags.
fn repeating(words: impl Iterator<Item = OsString>, seed: u64) -> String {
    let (mut line, mut before, mut is_command) = ("rmq-lite".to_owned(), String::new(), false);
    for word in words.map(|word| word.to_string_lossy().into_owned()) {
        is_command |= word == "--";
        let (flag, value) = word.split_once('=').unwrap_or((&word, ""));
        let shown = if is_command {
            escape::shell_word(&word).into_owned()
        } else if flag == "--chaos" {
            format!("--chaos={seed}")
        } else if flag.starts_with("--") && !value.is_empty() {
            format!("{flag}={}", escape::shell_word(&masked(flag, value)))
        } else {
            escape::shell_word(&masked(&before, &word)).into_owned()
        };
        line = format!("{line} {shown}");
        before = word;
    }
    line
}

/// Replaces the secret in a flag's value, unless it only names a variable or a file.
fn masked(flag: &str, value: &str) -> String {
    let secret = match flag {
        "--set" => value.split_once('=').filter(|(key, _)| escape::is_secret(key)).map(|(_, secret)| secret),
        "--user" => value.split_once(':').map(|(_, secret)| secret),
        "--tls-key-password" | "--web-token" => Some(value),
        _ => None,
    };
    match secret.filter(|secret| !secret.starts_with("env:") && !secret.starts_with("file:")) {
        Some(secret) => format!("{}SECRET", &value[..value.len() - secret.len()]),
        None => value.to_owned(),
    }
}
