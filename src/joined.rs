//! Joins numbers and names into a string, for paths that every message takes. `format!` costs several times as much.

/// Room for a receipt handle or the key of a revive record.
const USUAL_BYTES: usize = 80;

/// Items with a separator between them.
pub(crate) struct Joined {
    text: String,
    separator: char,
    is_empty: bool,
}

impl Joined {
    pub(crate) fn by(separator: char) -> Self {
        Self { text: String::with_capacity(USUAL_BYTES), separator, is_empty: true }
    }

    #[inline]
    pub(crate) fn text(mut self, item: &str) -> Self {
        if !std::mem::take(&mut self.is_empty) {
            self.text.push(self.separator);
        }
        self.text.push_str(item);
        self
    }

    pub(crate) fn number(self, item: impl itoa::Integer) -> Self {
        self.text(itoa::Buffer::new().format(item))
    }

    pub(crate) fn finish(self) -> String {
        self.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_items_keep_their_separators() {
        let joined = Joined::by('@').text("").number(i64::MIN).text("队列").number(0_u8).text("");
        assert_eq!(joined.finish(), "@-9223372036854775808@队列@0@");
    }
}
