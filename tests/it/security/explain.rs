//! `acl explain`, `acl record`, and the findings about denials.
