//! Gives the broker's message types the schemas of the admin interface's types, which have the same JSON.

use std::borrow::Cow;

use rmq_lite_admin::model;
use schemars::{JsonSchema, Schema, SchemaGenerator};

use crate::broker::message::search::FoundMessage;
use crate::broker::message::timeline::{History, Step, TimelineReport};

macro_rules! same_schema {
    ($($own:ty => $shared:ty),*) => {$(
        impl JsonSchema for $own {
            fn schema_name() -> Cow<'static, str> {
                <$shared>::schema_name()
            }

            fn schema_id() -> Cow<'static, str> {
                <$shared>::schema_id()
            }

            fn json_schema(generator: &mut SchemaGenerator) -> Schema {
                <$shared>::json_schema(generator)
            }
        }
    )*};
}

same_schema!(FoundMessage => model::Message, History => model::History, Step => model::Step, TimelineReport => model::Timeline);
