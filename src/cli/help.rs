//! Lays out `--help`: groups the commands, and wraps the text to the terminal's width.
//!
//! Clap wraps only with a feature that needs another dependency, and would break examples so that they cannot be pasted.

use std::fmt::Write as _;
use std::io;

use clap::Command;
use console::{measure_text_width, strip_ansi_codes};
use rmq_lite_terminal::print_unescaped_line;

use super::terminal;

/// The width in a pipe, and in a wider terminal.
const WIDTH_MAX: usize = 100;
/// Narrowest column for descriptions; with less room they start on the next line.
const DESCRIPTION_WIDTH_MIN: usize = 36;
/// Indentation of a description that starts on the next line.
const NEXT_LINE_INDENT: usize = 10;

const GROUPS: [(&str, &[&str]); 7] = [
    ("Server commands", &["start", "stop", "status", "ready", "env", "namesrv", "broker"]),
    ("Message commands", &["send", "tail", "consume", "message", "dlq"]),
    ("Admin commands", &["topic", "group", "offset", "client", "cluster", "console", "mqadmin"]),
    ("Testing and debugging commands", &["run", "doctor", "clock", "compact", "record", "replay", "bench"]),
    ("Security commands", &["acl", "tls"]),
    ("Replication and storage commands", &["replication", "raft", "store", "export"]),
    ("Other commands", &["demo", "completions", "man", "help"]),
];

/// Commands that are not among the subcommands of [`super::Cli`].
const BUILT_IN: [(&str, &str); 2] = [
    ("mqadmin", "Run a command of Apache's mqadmin, without a JVM"),
    ("help", "Print the help of a command"),
];

/// Replaces the flat list of subcommands with groups.
pub(super) fn grouped(program: Command) -> Command {
    let (header, literal) = (*program.get_styles().get_header(), *program.get_styles().get_literal());
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for name in names {
            let built_in =
                BUILT_IN.iter().find(|(known, _)| known == name).map(|(_, about)| (*about).to_owned());
            let own = program.find_subcommand(name).and_then(Command::get_about).map(ToString::to_string);
            let about = own.or(built_in).unwrap_or_default();
            let _ = writeln!(template, "  {literal}{name:<11}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}

/// Prints the help that clap has returned as an error.
pub(super) fn print(help: &clap::Error) {
    let (text, width) = (help.render(), terminal::columns().map_or(WIDTH_MAX, |width| width.min(WIDTH_MAX)));
    if help.use_stderr() {
        eprintln!("{}", wrap(&text.to_string(), width));
    } else {
        let text =
            if terminal::has_colour(&io::stdout()) { text.ansi().to_string() } else { text.to_string() };
        // A closed pipe is not an error.
        let _ = print_unescaped_line(wrap(&text, width));
    }
}

/// Wraps a help text, which may have colours.
fn wrap(text: &str, width: usize) -> String {
    let (mut lines, mut is_example) = (Vec::new(), false);
    for line in text.trim_end().lines().map(str::trim_end) {
        let indent = line.len() - line.trim_start().len();
        if indent == 0 {
            is_example = strip_ansi_codes(line).starts_with("Example");
        }
        if is_example && indent > 0 {
            lines.extend(wrap_example(line, width));
        } else {
            lines.extend(wrap_text(line, indent, width));
        }
    }
    lines.join("\n")
}

/// Wraps a paragraph, or a term with its description, which two spaces separate.
fn wrap_text(line: &str, indent: usize, width: usize) -> Vec<String> {
    let term_end = line[indent..].rfind("  ").filter(|_| indent > 0).map(|at| indent + at + 2);
    let Some(term_end) = term_end else {
        let is_usage = strip_ansi_codes(line).starts_with("Usage:");
        let hanging = " ".repeat(if is_usage { "Usage: ".len() } else { indent });
        return fill(&line[..indent], &hanging, words(line), "", width);
    };
    let (term, description) = line.split_at(term_end);
    let column = measure_text_width(term);
    if column + DESCRIPTION_WIDTH_MIN <= width {
        return fill(term, &" ".repeat(column), words(description), "", width);
    }
    let indent = " ".repeat(NEXT_LINE_INDENT);
    [vec![term.trim_end().to_owned()], fill(&indent, &indent, words(description), "", width)].concat()
}

/// Wraps an example so that it can still be pasted: its comment moves above it, and the command continues after a backslash.
fn wrap_example(line: &str, width: usize) -> Vec<String> {
    let (command, comment) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
    let column = line.len() - comment.trim_start().len();
    let comment = comment.trim_start().trim_start_matches("# ");
    let whole = if comment.is_empty() { line.to_owned() } else { format!("{}# {comment}", &line[..column]) };
    if measure_text_width(&whole) <= width {
        return vec![whole];
    }
    let mut lines =
        if comment.is_empty() { Vec::new() } else { fill("  # ", "  # ", words(comment), "", width) };
    let mut is_quoted = false;
    let shell_words = command.split(|letter| {
        is_quoted ^= letter == '\'';
        letter == ' ' && !is_quoted
    });
    lines.extend(fill("  ", "    ", shell_words.collect(), " \\", width));
    lines
}

/// Splits a text at spaces, but keeps `[env: NAME]` and its like together.
fn words(text: &str) -> Vec<&str> {
    let mut starts_label = false;
    let mut previous = ' ';
    let words = text.split(|letter| {
        let is_in_label = starts_label && previous == ':';
        starts_label = letter == '[' || starts_label && letter != ' ';
        previous = letter;
        letter == ' ' && !is_in_label
    });
    words.filter(|word| !word.is_empty()).collect()
}

/// Fills lines with words. Each line but the last ends with `continuation`.
fn fill(first: &str, others: &str, words: Vec<&str>, continuation: &str, width: usize) -> Vec<String> {
    let (mut lines, mut line) = (Vec::new(), first.to_owned());
    for (index, word) in words.iter().enumerate() {
        let reserved = if index + 1 == words.len() { 0 } else { continuation.len() };
        if index > 0 && measure_text_width(&line) + 1 + measure_text_width(word) + reserved > width {
            lines.push(std::mem::replace(&mut line, others.to_owned()) + continuation);
        } else if index > 0 {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);
    lines
}
