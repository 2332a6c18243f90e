//! The lines of a seed file, kept so that a reset need not parse it again. Each use gives its messages new IDs and due times.

use super::export::Line;
use super::seed::Seed;
use super::seed_line::{SeedLine, Varying};
use super::typed_seed;
use super::users::{self, Source, UserLine};
use crate::broker::snapshot::Snapshot;
use crate::wire::message::property_name::UNIQ_KEY;

/// A seed file without its syntax.
pub(crate) struct ParsedSeed(Vec<SeedLine>);

impl ParsedSeed {
    /// Parses a file. Only [`ParsedSeed::snapshot`] checks it against a broker's limits.
    pub(crate) fn read(bytes: &[u8], source: Source<'_>) -> anyhow::Result<Self> {
        let mut lines = Vec::new();
        typed_seed::read(bytes, source, 0, &mut |line| {
            lines.push(line);
            Ok(())
        })?;
        Ok(Self(lines))
    }

    /// Returns what [`super::seed::read`] would.
    pub(crate) fn snapshot(
        &self,
        source: Source<'_>,
        body_max: usize,
        delay_level_ms: &[u64],
        now_ms: i64,
    ) -> anyhow::Result<Snapshot> {
        let mut seed = Seed::new(body_max, delay_level_ms, now_ms);
        for SeedLine { number, mut line, varying } in self.0.iter().cloned() {
            match (&mut line, varying) {
                (Line::Message(message), Some(Varying::Message(timing))) => {
                    message.deliver_ms = timing.deliver_ms(now_ms);
                    for (_, id) in message.properties.iter_mut().filter(|(name, _)| name == UNIQ_KEY) {
                        *id = super::seed::new_message_id();
                    }
                }
                (Line::User(user), Some(Varying::User(node))) => {
                    *user = UserLine::Checked(users::parse(*node, source)?);
                }
                _ => {}
            }
            seed.add(line, source).map_err(|cause| typed_seed::rejected(number, &cause))?;
        }
        seed.snapshot()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::seed;

    const LEVELS: [u64; 1] = [1_000];
    const NOW_MS: i64 = 1_700_000_000_000;
    const FILE: &str = r#"
{"kind": "topic", "name": "orders", "queues": 2}
{"topic": "orders", "body": "plain", "key": "k", "tag": "t", "properties": {"region": "eu"}}
{"topic": "orders", "body": "delayed", "delay": "10s"}
{"topic": "orders", "body": "scheduled", "deliver_at": "2023-11-15T22:13:20Z"}
{"topic": "orders", "body": "half", "delay": "1m", "transaction": "pending"}
{"topic": "orders", "body": "mixed", "deliverMs": 1700000060000, "storeTimestamp": 5}
{"kind": "message", "topic": "orders", "text": "no ID"}
{"kind": "message", "topic": "orders", "text": "own ID", "properties": [["UNIQ_KEY", "MINE"]]}
{"kind": "offset", "topic": "orders", "group": "billing", "queue_id": 0, "offset": 1}
{"kind": "clock", "aheadMs": 3600000}
"#;

    fn printed(snapshot: &Snapshot) -> String {
        let mut text = Vec::new();
        seed::print(snapshot, &LEVELS, &mut text).unwrap();
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn each_use_equals_a_new_parse() {
        let parsed = ParsedSeed::read(FILE.as_bytes(), Source::Request).unwrap();
        let mut ids = std::collections::HashSet::new();
        // The scheduled message is due after 24 hours.
        for now_ms in [0, 1, 22, 23, 48].map(|hours| NOW_MS + hours * 3_600_000) {
            let kept = parsed.snapshot(Source::Request, 100, &LEVELS, now_ms).unwrap();
            let fresh = seed::read(FILE.as_bytes(), Source::Request, 100, &LEVELS, now_ms).unwrap().0;
            let [kept, fresh] = [kept, fresh].map(|snapshot| {
                let all = snapshot.decoded().map(|record| record.property(UNIQ_KEY).unwrap().to_owned());
                all.filter(|id| id != "MINE").fold(printed(&snapshot), |text, id| {
                    assert!(ids.insert(id.clone()), "{id} is used again");
                    text.replace(&id, "GENERATED")
                })
            });
            assert!(kept.contains("MINE"));
            assert_eq!(kept, fresh);
        }
    }

    #[test]
    fn each_use_reads_a_password_file_again() {
        let directory = tempfile::tempdir().unwrap();
        let (path, secret) = (directory.path().join("seed.yaml"), directory.path().join("app.txt"));
        let (file, source) = (b"users:\n  - name: app\n    passwordFile: app.txt\n", Source::File(&path));
        std::fs::write(&secret, "first-secret").unwrap();
        let parsed = ParsedSeed::read(file, source).unwrap();

        std::fs::write(&secret, "second-secret").unwrap();
        let kept = parsed.snapshot(source, 100, &LEVELS, NOW_MS).unwrap();
        assert!(kept.users[0].password == Some(rmq_lite_acl::Secret::new("second-secret".to_owned())));

        std::fs::remove_file(&secret).unwrap();
        let kept = parsed.snapshot(source, 100, &LEVELS, NOW_MS).err().unwrap();
        let fresh = seed::read(file, source, 100, &LEVELS, NOW_MS).err().unwrap();
        assert_eq!(format!("{kept:#}"), format!("{fresh:#}"));
    }

    #[test]
    fn a_lower_limit_is_reported_with_the_line() {
        let parsed = ParsedSeed::read(FILE.as_bytes(), Source::Request).unwrap();
        let kept = parsed.snapshot(Source::Request, 8, &LEVELS, NOW_MS).err().unwrap();
        let fresh = seed::read(FILE.as_bytes(), Source::Request, 8, &LEVELS, NOW_MS).err().unwrap();
        assert_eq!(format!("{kept:#}"), "line 5: the body has 9 bytes; maxMessageSize allows 8");
        assert_eq!(format!("{kept:#}"), format!("{fresh:#}"));
    }
}
