//! Generates `docs/reference/configuration.md` from the tables; the test fails when the file in the tree differs.
//!
//! `UPDATE_DOCS=1 cargo test --lib configuration_page` rewrites it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use super::{BrokerKeys, Effect, Key, Limit, Machine, NamesrvKeys, Timings};

const INTRODUCTION: &str = r#"# Configuration

<!-- Generated from src/config/keys. Edit the tables there, then run `UPDATE_DOCS=1 cargo test --lib configuration_page`. -->

`rmq-lite start` needs no configuration. To change a RocketMQ key, use a file in the format of Apache's `broker.conf`, a flag
or an environment variable:

```sh
rmq-lite start -c broker.conf
rmq-lite start --set flushDiskType=SYNC_FLUSH
RMQ_LITE_flushDiskType=SYNC_FLUSH rmq-lite start
```

## Precedence

From highest to lowest:

1. `--set key=value`
2. Flags such as `--broker-port`, and their variables such as `RMQ_LITE_BROKER_PORT` (see `rmq-lite start --help`)
3. Key variables such as `RMQ_LITE_listenPort`
4. The file given with `-c`. Without `-c`, `rmq-lite start` reads the runtime changes of earlier runs from
   `broker/config/broker.properties` and `namesrv/namesrv.properties` in the data directory.
5. The defaults

## Changing keys at runtime

Use `mqadmin updateBrokerConfig` or `mqadmin updateNamesrvConfig`. Keys marked "live" take effect immediately, the others after
a restart. If the server was started with `-c`, the changed keys are written to that file and its other lines are kept.
Without `-c`, `rmq-lite broker` and `rmq-lite namesrv` behave like Apache: they write the changes to a file that the next start
does not read. A broker responds once a NameServer has its new routes, or after 2 s if none can be reached.

## Differences from Apache

- An invalid value stops the server from starting. The error shows the file, line, key, value and allowed values. Apache
  silently keeps the default. Whitespace around a value is ignored.
- The file is read as UTF-8, with or without a byte order mark, or as UTF-16. An entry that is not valid UTF-8 is read as
  ISO-8859-1, which Apache uses for all entries. If a store exists under the ISO-8859-1 spelling of a path, it stays in use,
  with a warning. The server writes values with `\uXXXX` escapes, which Apache reads the same way.
- A `#` after whitespace starts a comment, as in `brokerName=broker-a  # main`. This logs a warning, because Apache reads the
  comment as part of the value. Write `\#` for a literal `#`.
- An unknown key is ignored with a warning that suggests the closest known key.
- A key that has no effect in rmq-lite is accepted and reported by `getBrokerConfig`. Setting it logs the reason.
- `storePathConsumeQueue`, `storePathIndex`, `storeCheckpoint` and `abortFile` work. Apache ignores them.
- Some defaults are tuned for development. They are in the "Fast default" column; `--timings apache` restores Apache's.
"#;

fn page() -> String {
    // Stands for any machine: paths in the home directory are shown as $HOME.
    let machine = Machine {
        home: Some("$HOME".to_owned()),
        data_home: None,
        host_name: "$HOSTNAME".to_owned(),
        cores: 4,
    };
    let broker = BrokerKeys::default_on(&machine, Timings::Apache);
    let fast = BrokerKeys::default_on(&machine, Timings::Fast);
    let namesrv = NamesrvKeys::default_on(&machine, Timings::Apache);
    let mut page = INTRODUCTION.to_owned();
    page.push_str("\n## Broker\n");
    working(BrokerKeys::table(), |key| broker.get(key), |key| fast.get(key), &mut page);
    page.push_str("\n## NameServer\n");
    working(NamesrvKeys::table(), |key| namesrv.get(key), |key| namesrv.get(key), &mut page);
    page.push_str("\n## Aliases\n\n| Alias | Key | Reason |\n| --- | --- | --- |\n");
    for (alias, meant, why) in BrokerKeys::ALIASES {
        writeln!(page, "| `{alias}` | `{meant}` | {why} |").unwrap();
    }
    page.push_str(
        "\n## Broker keys without effect\n\nThese keys are accepted, validated and reported. Defaults that depend on the number of \
         processors are shown for four.\n",
    );
    idle(BrokerKeys::table(), |key| broker.get(key), |key| fast.get(key), &mut page);
    page.push_str("\n## NameServer keys without effect\n");
    idle(NamesrvKeys::table(), |key| namesrv.get(key), |key| namesrv.get(key), &mut page);
    page
}

fn working(
    table: &[Key],
    default: impl Fn(&str) -> Option<String>,
    fast: impl Fn(&str) -> Option<String>,
    page: &mut String,
) {
    page.push_str("\n| Key | Default | Fast default | Allowed | Live | Description |\n| --- | --- | --- | --- | --- | --- |\n");
    for key in table.iter().filter(|key| key.effect == Effect::Works) {
        let fast = if key.fast { code(fast(key.name)) } else { String::new() };
        let live = if key.live { "live" } else { "" };
        let (name, default) = (key.name, code(default(key.name)));
        writeln!(page, "| `{name}` | {default} | {fast} | {} | {live} | {} |", allowed(key), key.help)
            .unwrap();
    }
}

fn allowed(key: &Key) -> String {
    const OPEN_ENDS: [i64; 2] = [i32::MAX as i64, i64::MAX];
    match key.limit {
        Limit::Range(from, to) if from == i64::from(i32::MIN) => format!("up to {to}"),
        Limit::Range(from, to) if OPEN_ENDS.contains(&to) => format!("{from} or more"),
        Limit::Range(from, to) => format!("{from} to {to}"),
        Limit::Rule(words, _) => words.to_owned(),
        Limit::Any => key.kind.to_string(),
    }
}

fn idle(
    table: &[Key],
    default: impl Fn(&str) -> Option<String>,
    fast: impl Fn(&str) -> Option<String>,
    page: &mut String,
) {
    let mut reasons: BTreeMap<&str, Vec<&Key>> = BTreeMap::new();
    for key in table {
        if let Effect::None(reason) = key.effect {
            reasons.entry(reason).or_default().push(key);
        }
    }
    for (reason, keys) in reasons {
        let mut first = reason.chars();
        let capital: String = first.next().into_iter().flat_map(char::to_uppercase).collect();
        write!(page, "\n**{capital}{}.**\n", first.as_str()).unwrap();
        for key in keys {
            let mut value = code(default(key.name));
            if key.fast {
                write!(value, ", fast {}", code(fast(key.name))).unwrap();
            }
            let help = if key.help.is_empty() { String::new() } else { format!(": {}", key.help) };
            writeln!(page, "- `{}` ({value}){help}", key.name).unwrap();
        }
    }
}

fn code(value: Option<String>) -> String {
    match value {
        Some(value) if !value.is_empty() => format!("`{value}`"),
        Some(_) => "empty".to_owned(),
        None => "unset".to_owned(),
    }
}

/// The page in the tree matches the tables.
#[test]
fn configuration_page() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/configuration.md");
    let page = page();
    if std::env::var_os("UPDATE_DOCS").is_some_and(|value| value == "1") {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &page).unwrap();
    }
    let found = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        found == page,
        "docs/reference/configuration.md is stale: run `UPDATE_DOCS=1 cargo test --lib configuration_page` and commit it"
    );
}
