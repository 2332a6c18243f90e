//! Prints rows as aligned tables, and single objects as lists of fields.

use comfy_table::presets::NOTHING;
use comfy_table::{CellAlignment, Table};
use console::measure_text_width;
use rmq_lite_terminal::screen as terminal;
use rmq_lite_text::escape;

/// A heading, and the function that reads its cell from a row.
pub type Column<R> = (&'static str, fn(&R) -> Cell);

/// A value in a table.
pub enum Cell {
    /// Shown as a dash; a column or a field without any value is left out.
    Missing,
    /// Aligned to the right.
    Number(String),
    /// Aligned to the left.
    Text(String),
}

impl Cell {
    /// Shows milliseconds since 1970 in the local time zone.
    pub(super) fn time(at_ms: impl Into<Option<i64>>) -> Self {
        let at = at_ms.into().map(|at_ms| jiff::Timestamp::from_millisecond(at_ms).unwrap_or_default());
        at.map(|at| at.to_zoned_datetime(jiff::tz::TimeZone::system()).strftime("%F %T%.3f").to_string())
            .as_ref()
            .into()
    }

    /// Shows an enum value by its name in JSON.
    pub fn name_of(value: impl serde::Serialize) -> Self {
        serde_json::json!(value).as_str().into()
    }

    fn text(&self) -> &str {
        match self {
            Self::Number(text) | Self::Text(text) if !text.is_empty() => text,
            _ => "-",
        }
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        Self::Text(one_line(text, usize::MAX))
    }
}

impl From<&String> for Cell {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

impl From<bool> for Cell {
    fn from(yes: bool) -> Self {
        if yes { "yes" } else { "no" }.into()
    }
}

impl<T: Into<Self>> From<Option<T>> for Cell {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Missing, Into::into)
    }
}

macro_rules! number_cells {
    ($($number:ty),*) => {$(
        impl From<$number> for Cell {
            fn from(number: $number) -> Self {
                Self::Number(number.to_string())
            }
        }
    )*};
}

number_cells!(i32, i64, u64, usize);

/// Returns the beginning of a text with spaces for control characters, so that a message cannot control the terminal.
pub(super) fn one_line(text: &str, chars_max: usize) -> String {
    text.chars().take(chars_max).map(|one| if escape::is_control(one) { ' ' } else { one }).collect()
}

/// Returns a number with a noun whose plural ends in "s".
pub fn counted(count: impl std::fmt::Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// Formats rows as a table, or as one paragraph each if the terminal is too narrow; returns `if_empty` without rows.
pub fn table<R>(rows: &[R], columns: &[Column<R>], if_empty: &str) -> String {
    if rows.is_empty() {
        return format!("{if_empty}\n");
    }
    let cells = columns.iter().map(|(heading, read)| (*heading, rows.iter().map(read).collect()));
    let text = align(cells.collect());
    if terminal::columns()
        .is_some_and(|width| columns.len() > 2 && text.lines().any(|line| measure_text_width(line) > width))
    {
        return rows.iter().map(|row| fields(row, columns)).collect::<Vec<_>>().join("\n");
    }
    text
}

fn align(mut columns: Vec<(&str, Vec<Cell>)>) -> String {
    columns.retain(|(_, cells)| cells.iter().any(|cell| !matches!(cell, Cell::Missing)));
    let mut table = Table::new();
    table.load_style(NOTHING).set_header(columns.iter().map(|(heading, _)| *heading));
    for row in 0..columns.first().map_or(0, |(_, cells)| cells.len()) {
        table.add_row(columns.iter().map(|(_, cells)| cells[row].text()));
    }
    for (column, (_, cells)) in table.column_iter_mut().zip(&columns) {
        column.set_padding((0, 2));
        if !cells.iter().any(|cell| matches!(cell, Cell::Text(_))) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.trim_fmt() + "\n"
}

/// Formats one object with a field on each line.
pub(super) fn fields<R>(object: &R, fields: &[Column<R>]) -> String {
    let width = fields.iter().map(|(heading, _)| heading.len()).max().unwrap_or(0);
    let cells = fields
        .iter()
        .map(|(heading, read)| (heading, read(object)))
        .filter(|(_, cell)| !matches!(cell, Cell::Missing));
    cells.map(|(heading, cell)| format!("{heading:<width$}  {}\n", cell.text())).collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_aligned_right_and_missing_values_are_dashes() {
        let rows = [("a", Some(7), true), ("long", None, false)];
        let columns: &[Column<(&str, Option<i64>, bool)>] = &[
            ("group", |row| row.0.into()),
            ("broker", |_| Cell::Missing),
            ("lag", |row| row.1.into()),
            ("open", |row| row.2.into()),
        ];
        assert_eq!(table(&rows, columns, ""), "group  lag  open\na        7  yes\nlong     -  no\n");
        assert_eq!(table(&[], columns, "no group"), "no group\n");
        assert_eq!(fields(&rows[0], columns), "group   a\nlag     7\nopen    yes\n");
        assert_eq!(table(&[("订单", Some(1), true)], &columns[..3], ""), "group  lag\n订单     1\n");
    }
}
