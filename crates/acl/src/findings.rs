//! What the doctor reports about access control: the denials that would still happen, and settings that do not protect.

use rmq_lite_text::escape::REDACTED;
use rmq_lite_text::suggest::did_you_mean;
use rmq_lite_text::{CodedText, coded};
use serde_json::{Value, json};

use crate::acl::{Acl, Protection};
use crate::audit::Repeated;
use crate::denial::Reason;
use crate::denial::Request;
use crate::explain::{because, is_white_listed, subject};
use crate::policy::{Kind, Need};
use crate::remedy::{Subject, mqadmin, user_option};
use crate::rules::{Rules, Verdict};

/// Most names that are compared with an unknown user's.
const SIMILAR_NAMES_MAX: usize = 200;

/// A finding without its severity.
pub struct Finding {
    /// The kind, as in `docs/doctor.md`.
    pub id: &'static str,
    pub subject: CodedText,
    pub detail: CodedText,
    pub remedy: CodedText,
    pub evidence: Value,
}

impl Acl {
    /// Returns the findings, with at most `max` of one kind.
    pub fn findings(&self, max: usize) -> Vec<Finding> {
        let mut findings = self.findings_of_settings();
        let (rules, (denials, mut omitted)) = (self.rules.load(), self.audit.denials());
        for repeated in &denials {
            let Some(id) = kind_of(repeated, &rules) else { continue };
            if findings.iter().filter(|finding| finding.id == id).count() < max {
                findings.push(of_denial(id, repeated, &rules, &self.settings.cluster));
            } else {
                omitted += repeated.count;
            }
        }
        if omitted > 0 {
            findings.push(Finding {
                id: "denials-omitted",
                subject: access_control(),
                detail: coded!(
                    "denials-omitted",
                    "there are too many different denials to list; requests not shown: {count}",
                    count = omitted
                ),
                remedy: coded!(
                    "remedy-acl-record",
                    "run `rmq-lite acl record -- COMMAND` to list all permissions that a test run needs"
                ),
                evidence: json!({"count": omitted}),
            });
        }
        findings
    }

    fn findings_of_settings(&self) -> Vec<Finding> {
        let unprotected = (self.protection() == Protection::NoUsers).then(|| Finding {
            id: "acl-unprotected",
            subject: access_control(),
            detail: coded!(
                "acl-unprotected",
                "access control is switched on but no user is defined, so the server is unprotected and allows every request"
            ),
            remedy: coded!(
                "remedy-acl-define-user",
                "define a user with `--user NAME:SECRET`, `--acl FILE`, `initAuthenticationUser` or plain_acl.yml"
            ),
            evidence: json!({}),
        });
        let invalid = self.file_problem().map(|problem| Finding {
            id: "acl-file-invalid",
            subject: access_control(),
            detail: coded!(
                "acl-file-invalid",
                "the changed ACL file was not loaded, and the previous rules stay in force: {problem}",
                problem
            ),
            remedy: coded!("remedy-acl-fix-file", "fix the file; the server reloads it when it changes"),
            evidence: json!({"problem": problem}),
        });
        let exempt = self.exempts_loopback().then(|| Finding {
            id: "acl-white-listed",
            subject: access_control(),
            detail: coded!(
                "acl-white-listed",
                "a white list includes this machine, so its requests skip the check and a test here proves nothing"
            ),
            remedy: coded!(
                "remedy-acl-white-list",
                "remove 127.0.0.1 from `globalWhiteRemoteAddresses` and `whiteRemoteAddress`"
            ),
            evidence: json!({}),
        });
        let count = self.stored().0.len();
        let off = (self.protection() == Protection::Off && count > 0).then(|| Finding {
            id: "acl-off",
            subject: access_control(),
            detail: coded!(
                "acl-off",
                "access control is off although users are stored, so the server allows every request; stored users: {count}",
                count
            ),
            remedy: coded!(
                "remedy-acl-turn-on",
                "start the server with `--user NAME:SECRET`, `--acl FILE` or `authorizationEnabled=true`"
            ),
            evidence: json!({"users": count}),
        });
        unprotected.into_iter().chain(invalid).chain(exempt).chain(off).collect()
    }
}

/// Returns the kind of finding for a denial; `None` if its cause is gone.
fn kind_of(repeated: &Repeated, rules: &Rules) -> Option<&'static str> {
    let denial = &repeated.denial;
    let member = rules.members.get(&denial.user).map(|member| &**member);
    let is_http = denial.request == Request::Http;
    if !is_http && is_white_listed(rules, member, denial.address) {
        return None;
    }
    match (&denial.reason, member) {
        // HTTP clients commonly ask without credentials first, and the response says what is missing.
        (Reason::Unsigned, _) => (!is_http).then_some("credentials-missing"),
        (Reason::UnknownUser, None) if denial.user == REDACTED => Some("credentials-swapped"),
        (Reason::UnknownUser, None) => Some("credentials-user-unknown"),
        (Reason::UnknownUser, Some(_)) | (_, None) => None,
        (Reason::Disabled, Some(member)) => (!member.user.enabled).then_some("credentials-user-disabled"),
        (Reason::NoPassword | Reason::WrongSignature, Some(member)) => {
            (member.user.password == repeated.password).then_some("credentials-secret-wrong")
        }
        (Reason::Forbidden { .. }, Some(member)) => {
            let verdict = member.verdict(&denial.need()?, denial.address);
            (!verdict.allows() && verdict != Verdict::Disabled).then_some("access-denied")
        }
    }
}

fn of_denial(id: &'static str, repeated: &Repeated, rules: &Rules, cluster: &str) -> Finding {
    let Repeated { denial, count, first_ms, last_ms, .. } = repeated;
    let (user, address, request) = (&denial.user, denial.address, denial.request.name());
    let seen =
        coded!("acl-seen", "count: {count}; latest: {request} from {address}", count, request, address);
    let mut evidence = json!({"user": user, "count": count, "address": address, "request": request,
        "first_ms": first_ms, "last_ms": last_ms});
    let mut subject_text = coded!("subject-user", "user {user}", user);
    let (detail, remedy) = match (subject(rules, cluster, user), denial.need()) {
        _ if denial.reason == Reason::Unsigned || id == "credentials-swapped" => {
            (subject_text, evidence["user"]) = (access_control(), Value::Null);
            without_user(&denial.reason, &seen)
        }
        (Some(subject), Some(need)) => {
            let (actions, resource) = (need.actions.to_string(), need.resource());
            subject_text = coded!(
                "subject-user-and-need",
                "user {user}, {actions} on {resource}",
                user,
                actions,
                resource
            );
            add_need(&mut evidence, &need);
            let (_, why) = because(&subject.member.verdict(&need, address));
            let detail = coded!(
                "access-denied",
                "user \"{user}\" was denied {actions} on {resource}: {why} ({seen})",
                user,
                actions,
                resource,
                why,
                seen
            );
            (detail, subject.allow(&need, address))
        }
        (Some(subject), None) => of_known_user(&denial.reason, &subject, &seen),
        (None, _) => {
            let names = rules.members.keys().map(String::as_str).take(SIMILAR_NAMES_MAX);
            let detail = coded!(
                "credentials-user-unknown",
                "a client signed as user \"{user}\", which does not exist ({seen}){suggestion}",
                user,
                seen,
                suggestion = did_you_mean(user, names)
            );
            let command = mqadmin(cluster, "createUser", &format!("{} -p SECRET", user_option(user)));
            let remedy = coded!(
                "remedy-acl-create-user",
                "correct the client's access key, or create the user with `{command}`",
                command
            );
            (detail, remedy)
        }
    };
    Finding { id, subject: subject_text, detail, remedy, evidence }
}

/// With `topic` or `group`, a failed assertion about that topic or group shows the finding.
fn add_need(evidence: &mut Value, need: &Need<'_>) {
    evidence["resource"] = need.resource().into();
    evidence["actions"] = need.actions.iter().map(|action| action.to_string()).collect();
    match need.kind {
        Kind::Topic => evidence["topic"] = need.name.into(),
        Kind::Group => evidence["group"] = need.name.into(),
        Kind::Cluster | Kind::Namespace => {}
    }
}

fn without_user(reason: &Reason, seen: &CodedText) -> (CodedText, CodedText) {
    if *reason == Reason::Unsigned {
        let remedy = coded!(
            "remedy-acl-sign",
            "give the client an access key and a secret key: `AclClientRPCHook` in a Java remoting client, a credentials provider in a gRPC client, conf/tools.yml for mqadmin"
        );
        return (
            coded!("credentials-missing", "a client sent requests without credentials ({seen})", seen),
            remedy,
        );
    }
    let detail =
        coded!("credentials-swapped", "a client sent a user's secret as its access key ({seen})", seen);
    let remedy = coded!(
        "remedy-acl-swap-keys",
        "swap the client's access key and secret key; the secret was sent as plain text, so change it unless this is a test"
    );
    (detail, remedy)
}

fn of_known_user(reason: &Reason, subject: &Subject<'_>, seen: &CodedText) -> (CodedText, CodedText) {
    let user = &subject.member.user.name;
    match reason {
        Reason::Disabled => (
            coded!(
                "credentials-user-disabled",
                "a client signed as user \"{user}\", which is disabled ({seen})",
                user,
                seen
            ),
            subject.enable(),
        ),
        Reason::NoPassword => (
            coded!(
                "credentials-no-password",
                "a client signed as user \"{user}\", which has no password ({seen})",
                user,
                seen
            ),
            coded!(
                "remedy-acl-set-password",
                "give the user a password with `--user NAME:SECRET`, or run `{command}`",
                command = mqadmin(subject.cluster, "updateUser", &format!("{} -p SECRET", user_option(user)))
            ),
        ),
        _ => (
            coded!(
                "credentials-secret-wrong",
                "a client used a wrong secret for user \"{user}\" ({seen})",
                user,
                seen
            ),
            coded!(
                "remedy-acl-check-secret",
                "correct the client's secret key; if it is right, a hook or a proxy changes the request after it is signed"
            ),
        ),
    }
}

fn access_control() -> CodedText {
    coded!("subject-access-control", "access control")
}
