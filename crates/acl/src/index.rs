//! Finds the policy that decides, in a time that does not depend on the number of policies.
//!
//! Among the policies that match resource, action and address, `Custom` ones come before `Default` ones. Then a literal name
//! wins, then the longest prefix, then `Topic:*`, then `*`. This is the order of RocketMQ 5.5; 5.3.3 sorts some pairs wrongly.

use std::collections::HashMap;
use std::net::IpAddr;

use crate::policy::{Need, Policy, Resource};

/// Positions in a user's list of policies, by policy type.
#[derive(Default)]
pub(crate) struct Index([OfType; 2]);

#[derive(Default)]
struct OfType {
    kinds: [OfKind; 4],
    any: Option<usize>,
}

#[derive(Default)]
struct OfKind {
    literals: HashMap<Box<str>, usize>,
    prefixes: HashMap<Box<str>, usize>,
    /// The distinct lengths of the prefixes, shortest first.
    prefix_lengths: Vec<usize>,
    any: Option<usize>,
}

impl Index {
    pub(crate) fn of(policies: &[Policy]) -> Self {
        let mut index = Self::default();
        for (at, policy) in policies.iter().enumerate() {
            let of_type = &mut index.0[policy.policy_type as usize];
            match &policy.resource {
                Resource::Any => of_type.any = Some(at),
                Resource::AnyOf(kind) => of_type.kinds[*kind as usize].any = Some(at),
                Resource::Literal(kind, name) => {
                    of_type.kinds[*kind as usize].literals.insert(name.as_str().into(), at);
                }
                Resource::Prefix(kind, prefix) => {
                    let of_kind = &mut of_type.kinds[*kind as usize];
                    of_kind.prefixes.insert(prefix.as_str().into(), at);
                    if let Err(place) = of_kind.prefix_lengths.binary_search(&prefix.len()) {
                        of_kind.prefix_lengths.insert(place, prefix.len());
                    }
                }
            }
        }
        index
    }

    pub(crate) fn find<'a>(
        &self,
        policies: &'a [Policy],
        need: &Need<'_>,
        from: IpAddr,
    ) -> Option<&'a Policy> {
        let applying = |at: Option<&usize>| Some(&policies[*at?]).filter(|it| it.applies(need.actions, from));
        self.0.iter().find_map(|of_type| {
            let of_kind = &of_type.kinds[need.kind as usize];
            let by_prefix = |length: &usize| applying(of_kind.prefixes.get(need.name.get(..*length)?));
            applying(of_kind.literals.get(need.name))
                .or_else(|| of_kind.prefix_lengths.iter().rev().find_map(by_prefix))
                .or_else(|| applying(of_kind.any.as_ref()))
                .or_else(|| applying(of_type.any.as_ref()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::{Action, Actions, Decision, Network, PolicyType};

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    fn policy(resource: &str) -> Policy {
        Policy::new(Resource::parse(resource).unwrap(), vec![Action::Pub], Decision::Allow)
    }

    fn deciding(policies: &[Policy], from: IpAddr) -> Option<String> {
        let need = Need::topic("orders", Actions::PUB);
        Index::of(policies).find(policies, &need, from).map(|policy| policy.resource.to_string())
    }

    #[test]
    fn the_most_specific_policy_decides_in_either_order() {
        let ranked = ["Topic:orders", "Topic:orders*", "Topic:or*", "Topic:*", "*"];
        for (at, winner) in ranked.iter().enumerate() {
            for loser in &ranked[at + 1..] {
                assert_eq!(deciding(&[policy(winner), policy(loser)], HERE).unwrap(), *winner);
                assert_eq!(deciding(&[policy(loser), policy(winner)], HERE).unwrap(), *winner);
            }
        }
        assert_eq!(
            deciding(&["Group:*", "Topic:order", "Topic:ordersx*", "Topic:o*s"].map(policy), HERE),
            None
        );
    }

    #[test]
    fn a_policy_for_another_action_or_address_is_skipped() {
        let for_sub = Policy { actions: vec![Action::Sub], ..policy("Topic:orders") };
        let remote = Policy { source_ips: vec![Network::parse("10.0.0.0/8").unwrap()], ..policy("Topic:o*") };
        let policies = [for_sub, remote, policy("*")];
        assert_eq!(deciding(&policies, HERE).unwrap(), "*");
        assert_eq!(deciding(&policies, "10.1.2.3".parse().unwrap()).unwrap(), "Topic:o*");
    }

    #[test]
    fn default_policies_come_last() {
        let default = Policy { policy_type: PolicyType::Default, ..policy("Topic:orders") };
        assert_eq!(deciding(&[default.clone(), policy("*")], HERE).unwrap(), "*");
        assert_eq!(deciding(&[default], HERE).unwrap(), "Topic:orders");
    }
}
