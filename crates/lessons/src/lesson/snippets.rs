//! The code that a step shows. It is cut out of the programs in `examples/lessons`, between the comments `snippet NAME` and
//! `end`; `tests/clients/lessons` runs these and has `--bring` judge what they do.

use clap::ValueEnum;

/// The languages of the snippets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Code {
    /// rocketmq-client, and rocketmq-client-java (gRPC) for POP, priorities and lite topics
    Java,
    /// rocketmq-client-go, and rocketmq-clients (gRPC) for POP, priorities and lite topics
    Go,
    /// rocketmq-python-client (gRPC)
    Python,
    /// No code
    None,
}

impl Code {
    /// The programming languages, in the order in which the key `c` cycles through them.
    pub(super) const ALL: [Self; 3] = [Self::Java, Self::Go, Self::Python];

    /// Returns the language that follows the ones shown.
    pub(super) fn after(shown: &[Self]) -> Self {
        match shown {
            [Self::Java] => Self::Go,
            [Self::Go] => Self::Python,
            _ => Self::Java,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Java => "Java",
            Self::Go => "Go",
            Self::Python => "Python",
            Self::None => "",
        }
    }
}

/// The programs in `examples/lessons`, each with its language. They belong to the executable's package.
pub type Programs = &'static [(Code, &'static str)];

/// What a client does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Snippet {
    Send,
    SendAgain,
    SendByKey,
    Transaction,
    Check,
    DelayLevel,
    DeliverAt,
    Consume,
    Orderly,
    Broadcast,
    Pop,
    Extend,
    SendPriority,
    SendLite,
    SubscribeLite,
}

impl Snippet {
    /// Returns the code in all languages, each with the language's name; `preferred` ones come first.
    pub(super) fn written_in(self, preferred: &[Code], programs: Programs) -> Vec<(String, String)> {
        let mark = format!(" snippet {}", super::name_of(&self));
        let cut = |program: &str| {
            let mut lines = program.lines().skip_while(|line| !line.ends_with(&mark));
            let indent = lines.next()?.find(['/', '#'])?;
            let lines = lines.take_while(|line| !["// end", "# end"].contains(&line.trim()));
            let lines: Vec<_> = lines.map(|line| line.get(indent..).unwrap_or_default()).collect();
            Some(lines.join("\n").replace('\t', "    "))
        };
        let written = |code: &Code| {
            let snippet =
                programs.iter().filter(|(of, _)| of == code).find_map(|(_, program)| cut(program))?;
            Some((code.name().to_owned(), snippet))
        };
        let (first, rest): (Vec<_>, Vec<_>) =
            Code::ALL.into_iter().partition(|code| preferred.contains(code));
        first.iter().chain(&rest).filter_map(written).collect()
    }
}
