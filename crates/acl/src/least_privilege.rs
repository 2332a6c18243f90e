//! [`LeastPrivileges`]: the users and the fewest actions that a recording needs, as an ACL file and as mqadmin commands.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use rmq_lite_text::document::shown;
use rmq_lite_text::escape::shell_word;

use crate::audit::{NEEDS_MAX, Needed, Recorded};
use crate::policy::{Action, Actions, Decision, Kind, Policy, Resource};
use crate::remedy::user_option;
use crate::syntax::{is_printable, literal, yaml_line, yaml_string};
use crate::user::{User, UserType};

/// Among equally few actions, the earlier ones are chosen.
const BY_HARM: [Action; 7] =
    [Action::Get, Action::List, Action::Sub, Action::Pub, Action::Create, Action::Update, Action::Delete];
const BROKERS: &str = r#"-n "${NAMESRV_ADDR:?}" -c "${CLUSTER:?}""#;

pub struct LeastPrivileges {
    /// Normal users without passwords, sorted by name.
    pub users: Vec<User>,
    /// Why the policies may not be enough, each on one line.
    pub gaps: Vec<String>,
}

impl LeastPrivileges {
    /// Requests without credentials count for the user `unsigned`.
    pub fn of(recorded: &Recorded, unsigned: &str) -> Self {
        let mut by_user = BTreeMap::<_, BTreeSet<_>>::new();
        for (name, needs) in &recorded.users {
            by_user.entry(name.as_deref().unwrap_or(unsigned)).or_default().extend(needs);
        }
        let (mut users, mut gaps, mut left_out) = (Vec::new(), Vec::new(), Vec::new());
        for (name, needs) in by_user {
            let mut user = User::new(name, None, UserType::Normal);
            if user.check().is_err() || !is_printable(name) {
                left_out.push(format!("User:{name}"));
                continue;
            }
            user.policies = policies(&needs, &mut left_out);
            gaps.extend(user.check().err().map(String::from));
            users.push(user);
        }
        if let Some(first) = left_out.first() {
            let (count, first) = (left_out.len(), shown(first));
            gaps.push(format!(
                "{count} names were left out because no policy can contain them, such as {first:?}"
            ));
        }
        if recorded.is_truncated {
            gaps.push(format!("the recording reached its limit of {NEEDS_MAX} users and permissions"));
        }
        let again = "to record a whole run, use a server without access control (`--temporary`)";
        if let count @ 1.. = recorded.rejected {
            gaps.push(format!(
                "requests with missing or wrong credentials were not recorded ({count}); {again}"
            ));
        }
        if let count @ 1.. = recorded.denied {
            gaps.push(format!(
                "denied requests are included ({count}), but not those that would have followed them; {again}"
            ));
        }
        Self { users, gaps }
    }

    /// Returns a file for `--acl`.
    pub fn yaml(&self) -> String {
        let mut text = self.comment(
            "The least privileges of a recorded run, on rmq-lite and on Apache RocketMQ 5.3.3.\n\
             Give each user a secret: rmq-lite start --acl FILE --user NAME:SECRET",
        );
        text += if self.users.is_empty() { "users: []\n" } else { "users:\n" };
        for user in &self.users {
            let _ = writeln!(text, "  - name: {}", yaml_string(&user.name));
            if !user.policies.is_empty() {
                text += "    policies:\n";
            }
            for policy in &user.policies {
                let _ = writeln!(text, "      {}", yaml_line(policy));
            }
        }
        text
    }

    /// Returns the file, followed by the commands as comments.
    pub fn yaml_with_commands(&self) -> String {
        let mut text = self.yaml();
        if !self.users.is_empty() {
            text += "\n# The same for a production cluster (`--format mqadmin` prints these as a script):\n";
        }
        for command in self.commands() {
            let _ = writeln!(text, "# {command}");
        }
        text
    }

    /// Returns a POSIX shell script.
    pub fn mqadmin(&self) -> String {
        let mut text = self.comment(
            "The least privileges of a recorded run, on rmq-lite and on Apache RocketMQ 5.3.3.\n\
             Set NAMESRV_ADDR, CLUSTER and the PASSWORD_ variables, and run mqadmin as a Super user.\n\
             createAcl replaces a policy that the user already has for the same resource.",
        );
        for command in self.commands() {
            let _ = writeln!(text, "{command}");
        }
        text
    }

    fn comment(&self, introduction: &str) -> String {
        let mut text = String::new();
        for line in introduction.lines() {
            let _ = writeln!(text, "# {line}");
        }
        for gap in &self.gaps {
            let _ = writeln!(text, "# INCOMPLETE: {gap}");
        }
        text
    }

    fn commands(&self) -> Vec<String> {
        let (mut commands, mut variables) = (Vec::new(), BTreeSet::new());
        for user in &self.users {
            let letter = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
            let stem = format!("PASSWORD_{}", user.name.chars().map(letter).collect::<String>());
            let (mut variable, mut number) = (stem.clone(), 1);
            while !variables.insert(variable.clone()) {
                number += 1;
                variable = format!("{stem}_{number}");
            }
            let (name, subject) = (user_option(&user.name), format!("User:{}", user.name));
            commands.push(format!("mqadmin createUser {BROKERS} {name} -p \"${{{variable}:?}}\" -t Normal"));
            for policy in &user.policies {
                let resource = match &policy.resource {
                    // The production cluster has its own name.
                    Resource::Literal(Kind::Cluster, _) => r#""Cluster:${CLUSTER:?}""#.to_owned(),
                    resource => shell_word(&resource.to_string()).into_owned(),
                };
                let actions: Vec<_> = policy.actions.iter().copied().map(Action::name).collect();
                let (subject, actions) = (shell_word(&subject), actions.join(","));
                commands.push(format!(
                    "mqadmin createAcl {BROKERS} -s {subject} -r {resource} -a {actions} -d Allow"
                ));
            }
        }
        commands
    }
}

/// Returns one policy for each resource. A client that asks for a topic named `*` must not earn a policy for all topics.
fn policies(needs: &BTreeSet<&Needed>, left_out: &mut Vec<String>) -> Vec<Policy> {
    let mut by_resource = BTreeMap::<_, Vec<_>>::new();
    for Needed { kind, name, actions } in needs.iter().copied() {
        if literal(*kind, name).is_some() || name == "*" && *actions == Actions::LIST {
            by_resource.entry((*kind, name)).or_default().push(*actions);
        } else {
            left_out.push(format!("{kind}:{name}"));
        }
    }
    let policy = |((kind, name), needs): ((Kind, &String), Vec<Actions>)| {
        let resource = literal(kind, name).unwrap_or(Resource::AnyOf(kind));
        Policy::new(resource, fewest(&needs).iter().collect(), Decision::Allow)
    };
    by_resource.into_iter().map(policy).collect()
}

/// Returns the smallest set that has an action of each of `needs`.
fn fewest(needs: &[Actions]) -> Actions {
    let actions = |bits: u8| {
        let chosen = BY_HARM.iter().enumerate().filter(|(at, _)| (bits >> at) & 1 == 1);
        chosen.fold(Actions::default(), |all, (_, action)| all.or(Actions::of(*action)))
    };
    let enough =
        (0..1_u8 << BY_HARM.len()).filter(|bits| needs.iter().all(|need| need.meets(actions(*bits))));
    enough.min_by_key(|bits| (bits.count_ones(), *bits)).map_or_default(actions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::{self, Contents};

    fn topic(name: &str, actions: Actions) -> Needed {
        Needed { kind: Kind::Topic, name: name.to_owned(), actions }
    }

    #[test]
    fn the_fewest_and_least_harmful_actions_are_chosen() {
        let (sub_or_get, sub_or_update) = (Actions::SUB.or(Actions::GET), Actions::SUB.or(Actions::UPDATE));
        assert_eq!(fewest(&[sub_or_get]), Actions::GET);
        assert_eq!(fewest(&[sub_or_get, sub_or_update]), Actions::SUB);
        assert_eq!(fewest(&[Actions::PUB.or(Actions::SUB), Actions::PUB]), Actions::PUB);
        assert_eq!(fewest(&[sub_or_get, Actions::SUB, Actions::GET]), sub_or_get);
    }

    #[test]
    fn the_file_is_read_back_whatever_the_names() {
        let mut recorded = Recorded::default();
        let names =
            ["null", "007", "a: b #c", "\"'\\", "-x", "%DLQ%a|b", "订单", "{[&!", "a:", "~", "$(x)`y`"];
        for name in names {
            recorded.add(Some(name), &names.map(|name| topic(name, Actions::PUB)));
        }
        recorded.add(Some("idle"), &[]);
        let least = LeastPrivileges::of(&recorded, "app");
        let parsed = file::parse(least.yaml_with_commands().as_bytes(), &mut |source| source.read());
        let Contents::Users(users) = parsed.unwrap() else { panic!("read as a 4.x file") };
        assert_eq!(users.values().map(|user| User::clone(user)).collect::<Vec<_>>(), least.users);
        assert_eq!((least.users.len(), least.gaps.len()), (names.len() + 1, 0));
    }

    #[test]
    fn a_name_never_becomes_a_pattern() {
        let mut recorded = Recorded::default();
        recorded.add(None, &["*", "a*", "a,Topic:b", "", "a\nb"].map(|name| topic(name, Actions::PUB)));
        recorded.add(Some("app"), &[topic("*", Actions::LIST)]);
        recorded.add(Some("a\nb"), &[]);
        let least = LeastPrivileges::of(&recorded, "app");
        let policies: Vec<_> =
            least.users.iter().flat_map(|it| &it.policies).map(Policy::to_string).collect();
        assert_eq!(policies, ["Allow List on Topic:*"]);
        assert!(least.yaml().contains("# INCOMPLETE: 6 names were left out"), "{}", least.yaml());
    }

    #[test]
    fn each_user_has_its_own_password_variable() {
        let mut recorded = Recorded::default();
        recorded.add(Some("a-b"), &[]);
        recorded.add(Some("a_b"), &[]);
        let script = LeastPrivileges::of(&recorded, "app").mqadmin();
        assert!(script.contains("${PASSWORD_A_B:?}") && script.contains("${PASSWORD_A_B_2:?}"), "{script}");
    }

    #[test]
    fn a_full_recording_says_so() {
        let mut recorded = Recorded::default();
        let needs: Vec<_> = (0..NEEDS_MAX).map(|number| topic(&number.to_string(), Actions::PUB)).collect();
        recorded.add(None, &needs[1..]);
        assert!(!recorded.is_truncated);
        recorded.add(None, &needs);
        assert!(recorded.is_truncated);
    }
}
