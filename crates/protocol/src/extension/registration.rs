//! The header of a broker's registration, with the field by which a reset removes routes. Apache ignores that field.

use crate::wire::DecodeError;
use crate::wire::fields::{FieldList, Fields, Header};
use crate::wire::header::route::RegisterBrokerRequestHeader;

const DROPS_MISSING_FIELD: &str = "rmqLiteDropsMissing";

/// REGISTER_BROKER (103).
pub struct RegistrationHeader {
    /// Apache's fields.
    pub header: RegisterBrokerRequestHeader,
    /// Whether the NameServer must drop the broker's queues of the topics that the registration lacks.
    pub drops_missing: bool,
}

impl Header for RegistrationHeader {
    fn decode(fields: &Fields) -> Result<Self, DecodeError> {
        let header = RegisterBrokerRequestHeader::decode(fields)?;
        Ok(Self { header, drops_missing: fields.get(DROPS_MISSING_FIELD) == Some("true") })
    }

    fn encode(&self, out: &mut FieldList) {
        self.header.encode(out);
        if self.drops_missing {
            out.push(DROPS_MISSING_FIELD, "true".into());
        }
    }
}
