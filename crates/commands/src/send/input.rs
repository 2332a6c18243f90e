//! Reads the standard input of `send`: lines, or messages in any format of [`rmq_lite_text::document`].

use std::io::{BufRead as _, Read as _};

use anyhow::ensure;
use rmq_lite_client::message::NewMessage;
use rmq_lite_system::lifecycle::spawn_blocking;
use rmq_lite_text::document;

/// Most bytes that are held at once: one line, or a whole JSON array or YAML file.
const HELD_BYTES_MAX: usize = 64 << 20;
/// An object over several lines is sent as soon as it ends if it is shorter than this, else at the end of the input.
const STREAMED_BYTES_MAX: usize = 64 << 10;

/// The messages on standard input. A JSON object is returned as soon as it is complete, so that a pipe can stay open.
#[derive(Default)]
pub(super) struct Messages {
    lines_read: usize,
}

impl Messages {
    /// Returns the next messages; `None` at the end of the input.
    pub(super) async fn next(&mut self, defaults: &NewMessage) -> anyhow::Result<Option<Vec<NewMessage>>> {
        let Some(mut held) = next_line().await? else { return Ok(None) };
        let first_line = self.lines_read + 1;
        self.lines_read += 1;
        // A line feed of UTF-16 has two bytes, so such text is not cut into lines.
        let text = if document::is_utf16(&held) { None } else { document::decode(&held).ok() };
        if text.as_deref().is_some_and(document::is_blank) {
            return Ok(Some(Vec::new()));
        }
        let is_object = text.is_some_and(|text| text.trim_start().starts_with('{'));
        let mut may_be_complete = true;
        while is_object && (may_be_complete || held.len() < STREAMED_BYTES_MAX) {
            if may_be_complete {
                match read(&held, first_line, defaults) {
                    Err(mistake) if mistake.is_incomplete => {}
                    read => return Ok(Some(read?)),
                }
            }
            let Some(line) = next_line().await? else { break };
            self.lines_read += 1;
            may_be_complete = matches!(line[0], b'{' | b'}') && held.len() < STREAMED_BYTES_MAX;
            held.extend(line);
        }
        let held = spawn_blocking(move || {
            let room = (HELD_BYTES_MAX + 1).saturating_sub(held.len());
            std::io::stdin().lock().take(room as u64).read_to_end(&mut held).map(|_| held)
        });
        Ok(Some(read(&within_limit(held.await??)?, first_line, defaults)?))
    }
}

fn read(bytes: &[u8], first_line: usize, defaults: &NewMessage) -> Result<Vec<NewMessage>, document::Error> {
    let text = document::decode(bytes)
        .map_err(|mistake| document::Error { line: mistake.line + first_line - 1, ..mistake })?;
    let mut messages = Vec::new();
    document::read(&text, first_line, &["messages"], &mut |item| {
        messages.push(NewMessage::read(item.node, defaults)?);
        Ok(())
    })?;
    Ok(messages)
}

/// Reads a line with its end, but not on this thread, which must handle the broker's responses meanwhile.
pub(super) async fn next_line() -> anyhow::Result<Option<Vec<u8>>> {
    let read = spawn_blocking(|| {
        let mut line = Vec::new();
        std::io::stdin().lock().take(HELD_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line).map(|_| line)
    });
    Ok(Some(within_limit(read.await??)?).filter(|line| !line.is_empty()))
}

fn within_limit(held: Vec<u8>) -> anyhow::Result<Vec<u8>> {
    ensure!(
        held.len() <= HELD_BYTES_MAX,
        "a line, a JSON array or a YAML file on standard input can be at most {} MiB; write one message per line",
        HELD_BYTES_MAX >> 20
    );
    Ok(held)
}
