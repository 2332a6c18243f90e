//! Examples for the help of commands that cannot have them beside their flags, because they share these or have none of their own.

const EXAMPLES: &str = "\
rmq-lite ready --wait 5
rmq-lite status --json
rmq-lite status -n ns1:9876
rmq-lite env  # to apply them: eval \"$(rmq-lite env)\"
rmq-lite doctor
rmq-lite stop
rmq-lite bench producer --topic orders --messages 1000
rmq-lite bench consumer --topic orders
rmq-lite bench latency --rate 500 --messages 100
rmq-lite bench idle --connections 100 --server-pid 4711
rmq-lite bench catch-up --broker 127.0.0.1:10911
rmq-lite bench first --broker 127.0.0.1:20911 -- rmq-lite start --ephemeral --free-ports --broker-port 20911
rmq-lite store check  # the default server's store; stop it first
rmq-lite store export -o all.jsonl";

/// Ends a command's help with its examples, unless it has some.
pub(super) fn added(command: clap::Command) -> clap::Command {
    let own: Vec<_> =
        EXAMPLES.lines().filter(|line| line.split(' ').nth(1) == Some(command.get_name())).collect();
    if own.is_empty() || command.get_after_help().is_some() {
        return command;
    }
    command.after_help(format!("Examples:\n  {}", own.join("\n  ")))
}
