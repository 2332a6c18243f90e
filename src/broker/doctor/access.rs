//! Findings about access control: denials, and settings that do not protect. [`rmq_lite_acl::findings`] words them.

use rmq_lite_acl::findings::Finding;

use super::{Kind, Look, OF_A_KIND_MAX, Symptom};

/// Returns the findings of one kind; those of all kinds are made once.
pub(super) fn symptoms(look: &Look<'_>, kind: &Kind) -> Vec<Symptom> {
    let all = look.access.get_or_init(|| look.broker.acl().findings(OF_A_KIND_MAX));
    let symptom = |finding: &Finding| Symptom {
        subject: finding.subject.clone(),
        detail: finding.detail.clone(),
        remedy: finding.remedy.clone(),
        evidence: finding.evidence.clone(),
    };
    all.iter().filter(|finding| finding.id == kind.id).map(symptom).collect()
}
