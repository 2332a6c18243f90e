//! Rewrites a command line for one of Apache's scripts so that `clap` accepts whatever Apache's parser (Commons CLI) accepts.
//!
//! That parser takes long options with one dash and by any unique prefix, removes double quotes around a value, uses the first of
//! repeated options, and ignores words that are not options. Anything it would reject is left for `clap` to report.

use std::ffi::{OsStr, OsString};

use clap::{Arg, ArgAction};

/// The proxy's options that have two letters and one dash, and the option of `mqbroker` that one of its options stands for.
const ALIASES: [(&str, &str); 4] = [
    ("pc", "proxyConfigPath"),
    ("pm", "proxyMode"),
    ("bc", "configFile"),
    ("brokerConfigPath", "configFile"),
];

/// A command line in the form that `clap` expects.
#[derive(Debug, Default)]
pub struct Rewritten {
    /// The options, with their values.
    pub words: Vec<OsString>,
    /// A sentence for each word that is ignored.
    pub warnings: Vec<String>,
}

/// Rewrites the arguments of a script that starts a server. The scripts split arguments at spaces, so `"-n host:9876"` is two.
pub fn of_server(options: &[&Arg], words: &[OsString]) -> Rewritten {
    let words = words.iter().flat_map(|word| {
        let pieces: Vec<&str> = word.to_str().unwrap_or_default().split_whitespace().collect();
        // The value in `--option=a b` is kept whole; Apache's scripts cannot pass such a value at all.
        if pieces.first().is_some_and(|first| first.starts_with('-') && !first.contains('=')) {
            pieces.into_iter().map(OsString::from).collect()
        } else {
            vec![word.clone()]
        }
    });
    rewrite(options, &words.collect::<Vec<_>>())
}

/// Rewrites the arguments that follow the name of a script, or of one of `mqadmin`'s commands.
pub fn rewrite(options: &[&Arg], words: &[OsString]) -> Rewritten {
    let (mut rewritten, mut given) = (Rewritten::default(), Vec::new());
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        if text == "--" {
            rewritten.warnings.extend(words.by_ref().map(|word| ignored(&word.to_string_lossy(), options)));
        } else if !text.starts_with('-') || text == "-" {
            rewritten.warnings.extend((!text.is_empty()).then(|| ignored(&text, options)));
        } else if let Some((option, attached)) = word.to_str().and_then(|text| resolve(options, text)) {
            let flag = format!("--{}", option.get_long().expect("only such options are resolved"));
            let is_separate = option.get_action().takes_values() && !option.is_require_equals_set();
            let value =
                attached.map(OsString::from).or_else(|| is_separate.then(|| words.next().cloned())?);
            let is_repeated = given.contains(&option.get_id());
            given.push(option.get_id());
            match value {
                _ if is_repeated && !matches!(option.get_action(), ArgAction::Append) => {
                    rewritten
                        .warnings
                        .push(format!("`{flag}` is given more than once; the first one is used"));
                }
                Some(value) if attached.is_some() => {
                    rewritten.words.push([flag.into(), unquoted(value)].join(OsStr::new("=")));
                }
                Some(value) => rewritten.words.extend([flag.into(), unquoted(value)]),
                None => rewritten.words.push(flag.into()),
            }
        } else {
            rewritten.words.push(word.clone());
            // Letters in a row, of which the last may take the next word.
            let option_of = |letter| options.iter().find(|option| option.get_short() == Some(letter));
            let mut letters = text.chars().skip(1).map(option_of);
            let takes_value =
                letters.any(|option| option.is_none_or(|option| option.get_action().takes_values()));
            if takes_value && letters.next().is_none() {
                rewritten.words.extend(words.next().cloned());
            }
        }
    }
    rewritten
}

/// Returns the option that a word names, and the value after its `=`.
fn resolve<'a, 'b>(options: &[&'a Arg], word: &'b str) -> Option<(&'a Arg, Option<&'b str>)> {
    let (name, value) = word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
    let (has_one_dash, name) = name.strip_prefix("--").map_or((true, &name[1..]), |name| (false, name));
    let options = || options.iter().copied().filter(|option| option.get_long().is_some());
    let named = |name: &str| {
        options().find(|option| {
            option.get_long() == Some(name) || option.get_all_aliases().is_some_and(|all| all.contains(&name))
        })
    };
    if has_one_dash && name.len() == 1 {
        return Some((options().find(|option| option.get_short() == name.chars().next())?, value));
    }
    let by_alias = || named(ALIASES.iter().find(|(alias, _)| *alias == name)?.1);
    let by_prefix = || {
        let mut matching =
            options().filter(|option| option.get_long().is_some_and(|long| long.starts_with(name)));
        matching.next().filter(|_| !name.is_empty() && matching.next().is_none())
    };
    Some((named(name).or_else(by_alias).or_else(by_prefix)?, value))
}

fn unquoted(value: OsString) -> OsString {
    let inner = value.to_str().and_then(|text| text.strip_prefix('"')?.strip_suffix('"'));
    inner.filter(|inner| !inner.contains('"')).map(OsString::from).unwrap_or(value)
}

/// Only the key of a `KEY=VALUE` word is repeated, because the value may be a secret.
fn ignored(word: &str, options: &[&Arg]) -> String {
    match word.split_once('=') {
        Some((key, _)) if options.iter().any(|option| option.get_long() == Some("set")) => format!(
            "the argument \"{key}=…\" is ignored, as in Apache RocketMQ; to set the key, put it in the `-c` file or use `--set`"
        ),
        _ => format!("the argument \"{word}\" is not an option and is ignored, as in Apache RocketMQ"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(words: &[&str]) -> (String, usize) {
        let options = [
            Arg::new("n").short('n').long("namesrvAddr"),
            Arg::new("c").short('c').long("configFile").alias("config"),
            Arg::new("name").long("name"),
            Arg::new("mode").long("proxyMode"),
            Arg::new("set").long("set").action(ArgAction::Append),
            Arg::new("p").short('p').long("printConfigItem").action(ArgAction::SetTrue),
        ];
        let words: Vec<OsString> = words.iter().map(OsString::from).collect();
        let Rewritten { words, warnings } = of_server(&options.each_ref(), &words);
        (words.join(OsStr::new("|")).into_string().unwrap(), warnings.len())
    }

    #[test]
    fn accepts_what_commons_cli_accepts() {
        let cases: &[(&[&str], &str, usize)] = &[
            (&["-n", "a:1", "autoCreateTopicEnable=true"], "--namesrvAddr|a:1", 1),
            (&["-namesrvAddr", "a:1", "", "&"], "--namesrvAddr|a:1", 1),
            (&["--names=a:1", "-config", "x y"], "--namesrvAddr=a:1|--configFile|x y", 0),
            (&["-n", "\"a:1;b:2\""], "--namesrvAddr|a:1;b:2", 0),
            (&["-n a:1 -c x"], "--namesrvAddr|a:1|--configFile|x", 0),
            (&["--config=x y"], "--configFile=x y", 0),
            (&["-n", "a:1", "-n", "b:2"], "--namesrvAddr|a:1", 1),
            (&["--set", "a=1", "--set", "b=2 3"], "--set|a=1|--set|b=2 3", 0),
            (&["-pm=local", "-bc", "x"], "--proxyMode=local|--configFile|x", 0),
            (&["-p", "true"], "--printConfigItem", 1),
            (&["-na:1", "-pn", "b:2"], "-na:1|-pn|b:2", 0),
            (&["--", "-n", "a:1"], "", 2),
            // Left for the error message.
            (&["--nam", "--unknown", "-n"], "--nam|--unknown|--namesrvAddr", 0),
        ];
        for (words, expected, warnings) in cases {
            assert_eq!(rewritten(words), ((*expected).to_owned(), *warnings), "{words:?}");
        }
    }
}
