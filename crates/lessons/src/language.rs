//! The two languages of lessons and exercises, and texts in both.

use clap::ValueEnum;
use rmq_lite_admin::lesson::LanguageCode;

/// The languages of the lessons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Language {
    /// English
    En,
    /// Chinese
    Zh,
}

/// The same in English and in Chinese.
pub(crate) type Text<'a> = [&'a str; 2];

impl Language {
    /// Returns a text in this language.
    pub(crate) fn say(self, [english, chinese]: Text<'_>) -> &str {
        match self {
            Self::En => english,
            Self::Zh => chinese,
        }
    }

    /// Returns the language that a request of the console names.
    pub(crate) fn of_code(code: Option<LanguageCode>) -> Self {
        if code == Some(LanguageCode::Zh) { Self::Zh } else { Self::En }
    }

    pub(crate) fn of_environment() -> Self {
        let set = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let name = ["LC_ALL", "LC_MESSAGES", "LANG"].into_iter().find_map(set);
        if name.is_some_and(|name| name.starts_with("zh")) { Self::Zh } else { Self::En }
    }
}
