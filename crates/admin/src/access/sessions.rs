//! [`Sessions`]: the tokens of users that have signed in, bounded in number and lifetime. They are kept in memory only.

use std::collections::VecDeque;

use rmq_lite_acl::Secret;

pub(super) const LIFETIME_NS: u64 = 12 * 3_600 * 1_000_000_000;
const SESSIONS_MAX: usize = 1_000;
const SESSIONS_PER_USER_MAX: usize = 32;

struct Entry<T> {
    token: Secret,
    user: String,
    ends_ns: u64,
    value: T,
}

/// Oldest first.
pub(super) struct Sessions<T>(VecDeque<Entry<T>>);

impl<T> Sessions<T> {
    pub(super) fn new() -> Self {
        Self(VecDeque::new())
    }

    /// Adds a session. At a limit the oldest one ends, the user's own if the user has too many.
    pub(super) fn start(&mut self, token: Secret, user: &str, value: T, now_ns: u64) {
        self.0.retain(|entry| entry.ends_ns > now_ns);
        let mut own = self.0.iter().enumerate().filter(|(_, entry)| entry.user == user).map(|(at, _)| at);
        if let Some(oldest) = own.next().filter(|_| own.count() + 1 >= SESSIONS_PER_USER_MAX) {
            self.0.remove(oldest);
        } else if self.0.len() >= SESSIONS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Entry { token, user: user.to_owned(), ends_ns: now_ns + LIFETIME_NS, value });
    }

    pub(super) fn find(&self, token: &str, now_ns: u64) -> Option<&T> {
        let entry = self.0.iter().find(|entry| entry.token.matches(token))?;
        (entry.ends_ns > now_ns).then_some(&entry.value)
    }

    /// Says whether there was such a session.
    pub(super) fn end(&mut self, token: &str) -> bool {
        let at = self.0.iter().position(|entry| entry.token.matches(token));
        at.and_then(|at| self.0.remove(at)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_ends_after_its_lifetime() {
        let mut sessions = Sessions::new();
        sessions.start(Secret::new("t"), "app", (), 5);
        assert!(sessions.find("t", LIFETIME_NS + 4).is_some());
        assert!(sessions.find("t", LIFETIME_NS + 5).is_none());
        assert!(sessions.find("", 5).is_none());
    }

    #[test]
    fn a_user_with_many_sessions_displaces_only_its_own() {
        let mut sessions = Sessions::new();
        sessions.start(Secret::new("other"), "other", (), 0);
        for number in 0..=SESSIONS_MAX {
            sessions.start(Secret::new(number.to_string()), "app", (), 0);
        }
        assert_eq!(sessions.0.len(), SESSIONS_PER_USER_MAX + 1);
        assert!(sessions.find("other", 0).is_some() && sessions.find("0", 0).is_none());
        for number in 0..SESSIONS_MAX {
            sessions.start(Secret::new("t"), &number.to_string(), (), 0);
        }
        assert_eq!(sessions.0.len(), SESSIONS_MAX);
    }
}
