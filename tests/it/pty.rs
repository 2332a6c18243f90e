//! Runs the executable at a pseudo-terminal, types at it, and keeps what it shows as an asciicast and as plain text.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::process::Child;
use std::time::Instant;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Mode, OFlags};
use rustix::pty::{self, OpenptFlags};
use rustix::termios::{self, LocalModes, Winsize};
use serde_json::json;

use crate::environment::command;

const ROWS: u16 = 24;
/// Reached only when something is broken.
const LIMIT: Timespec = Timespec { tv_sec: 120, tv_nsec: 0 };

/// A program at a terminal, with a home of its own.
pub struct Terminal {
    pub child: Child,
    pub home: tempfile::TempDir,
    /// Everything that it wrote, with its escape sequences.
    pub output: String,
    master: File,
    /// The beginning of a line.
    unfinished: Vec<u8>,
    began: Instant,
    cast: Vec<String>,
}

impl Terminal {
    pub fn run(line: &str, columns: u16) -> Self {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY;
        #[cfg(target_os = "linux")]
        let flags = flags | OpenptFlags::CLOEXEC;
        let master = pty::openpt(flags).unwrap();
        // For macOS, whose `openpt` lacks this flag.
        rustix::io::fcntl_setfd(&master, rustix::io::FdFlags::CLOEXEC).unwrap();
        pty::grantpt(&master).and_then(|()| pty::unlockpt(&master)).unwrap();
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let slave = rustix::fs::open(pty::ptsname(&master, []).unwrap(), flags, Mode::empty()).unwrap();
        termios::tcsetwinsize(&master, Winsize { ws_row: ROWS, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 })
            .unwrap();
        let home = tempfile::tempdir().unwrap();
        let mut command = command(line, home.path());
        command.env("TERM", "xterm").stdin(slave.try_clone().unwrap()).stdout(slave.try_clone().unwrap());
        Self {
            child: command.stderr(slave).spawn().unwrap(),
            home,
            output: String::new(),
            master: master.into(),
            unfinished: Vec::new(),
            began: Instant::now(),
            cast: vec![json!({"version": 2, "width": columns, "height": ROWS}).to_string()],
        }
    }

    /// Reads what comes next; says whether the program still has the terminal.
    fn read(&mut self) -> bool {
        let ready =
            rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&self.master, PollFlags::IN)], Some(&LIMIT)));
        assert_eq!(ready, Ok(1), "nothing comes after:\n{}", self.screen());
        let mut bytes = [0; 4096];
        let count = self.master.read(&mut bytes).unwrap_or(0);
        self.unfinished.extend(&bytes[..count]);
        let lines = self.unfinished.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let whole = if count == 0 { self.unfinished.len() } else { lines };
        let text = String::from_utf8(self.unfinished.drain(..whole).collect()).unwrap();
        self.cast.push(json!([self.began.elapsed().as_secs_f32(), "o", text]).to_string());
        self.output += &text;
        count > 0
    }

    /// Types keys, and returns what is shown from then on until a line has this text.
    pub fn answer(&mut self, keys: &str, until: &str) -> String {
        let from = self.output.len();
        self.master.write_all(keys.as_bytes()).unwrap();
        while !self.output[from..].contains(until) {
            assert!(self.read(), "it has ended without saying {until}:\n{}", self.screen());
        }
        screen(&self.output[from..])
    }

    /// Types keys and returns the exit code, after checking that the terminal is as before and that no file is left.
    pub fn end(&mut self, keys: &str) -> Option<i32> {
        self.master.write_all(keys.as_bytes()).unwrap();
        while self.read() {}
        let code = self.child.wait().unwrap().code();
        assert!(
            termios::tcgetattr(&self.master)
                .unwrap()
                .local_modes
                .contains(LocalModes::ICANON | LocalModes::ECHO)
        );
        assert_eq!(fs::read_dir(&self.home).unwrap().count(), 0, "it leaves something behind");
        code
    }

    /// Returns what a person sees who scrolls back.
    pub fn screen(&self) -> String {
        screen(&self.output)
    }

    /// Writes `NAME.cast` and `NAME.txt` to `target/tmp/recordings`.
    pub fn keep(&self, name: &str) {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("recordings");
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(format!("{name}.cast")), self.cast.join("\n") + "\n").unwrap();
        fs::write(folder.join(format!("{name}.txt")), self.screen()).unwrap();
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Returns output without its colours, and without the lines that were drawn over.
pub fn screen(output: &str) -> String {
    // macOS echoes Ctrl-D, and moves the cursor back over it.
    let output = output.replace('\r', "").replace("^D\u{8}\u{8}", "");
    let mut pieces = output.split("\u{1b}[");
    let mut shown = pieces.next().unwrap().to_owned();
    let mut up = 0;
    for piece in pieces {
        let (number, rest) = piece.split_at(piece.find(char::is_alphabetic).unwrap());
        match &rest[..1] {
            "m" => {}
            "F" => up = number.parse().unwrap(),
            "J" => shown.truncate(shown.rmatch_indices('\n').nth(up).map_or(0, |(at, _)| at + 1)),
            other => panic!("unknown escape sequence {other}"),
        }
        shown += &rest[1..];
    }
    shown
}
