//! Java `.properties` text: the format of `broker.conf`, of UPDATE_BROKER_CONFIG and of the stored configuration.

use std::path::Path;

pub(super) use rmq_lite_protocol::properties::is_quoted;
pub use rmq_lite_protocol::properties::{MalformedEscape, Properties, Property, Remark, merge, parse, write};

/// Reads a configuration file that a person wrote, and looks on the disk for data under Java's reading of its paths.
pub(crate) fn parse_file(bytes: &[u8]) -> Result<Properties, MalformedEscape> {
    rmq_lite_protocol::properties::parse_file(bytes, has_data)
}

fn has_data(path: &Path) -> bool {
    path.is_file() || path.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}
