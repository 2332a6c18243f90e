//! The code that a step shows. It is cut out of the programs in `examples/lessons`, between the comments `snippet NAME` and
//! `end`; `tests/clients/lessons` runs these and has `--bring` judge what they do.

use clap::ValueEnum;

/// The languages of the snippets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Code {
    /// rocketmq-client, and rocketmq-client-java (gRPC) to pop
    Java,
    /// rocketmq-client-go, and rocketmq-clients (gRPC) to pop
    Go,
    /// rocketmq-python-client (gRPC)
    Python,
    /// No code
    None,
}

/// The programs in `examples/lessons`, each with its language and that language's name. They belong to the executable's package.
pub type Programs = &'static [(Code, &'static str, &'static str)];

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
}

impl Snippet {
    /// Returns the code in these languages, each with the language's name.
    pub(super) fn written_in(self, wanted: &[Code], programs: Programs) -> Vec<(String, String)> {
        let mark = format!(" snippet {}", super::name_of(&self));
        let cut = |program: &str| {
            let mut lines = program.lines().skip_while(|line| !line.ends_with(&mark));
            let indent = lines.next()?.find(['/', '#'])?;
            let lines = lines.take_while(|line| !["// end", "# end"].contains(&line.trim()));
            let lines: Vec<_> = lines.map(|line| line.get(indent..).unwrap_or_default()).collect();
            Some(lines.join("\n").replace('\t', "    "))
        };
        let programs = programs.iter().filter(|(code, ..)| wanted.contains(code));
        programs.filter_map(|(_, name, program)| Some(((*name).to_owned(), cut(program)?))).collect()
    }
}
