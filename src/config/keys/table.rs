//! The macro that turns a table of keys into a struct with typed fields and the functions over it.

/// Makes a struct of configuration keys from a table; `broker.rs` shows the form of the lines.
macro_rules! key_table {
    (
        $(#[$meta:meta])*
        pub struct $name:ident |$machine:ident| {
            fields { $(
                $field:ident: $type:ty = $default:expr $(, fast $fast:expr)? $(, limit $limit:expr)?,
                $java:literal, $live:ident, $effect:expr, $help:literal;
            )* }
            // Keys that work, whose fields are not part of the library's interface.
            $( internal { $(
                $inner:ident: $inner_type:ty = $inner_default:expr $(, limit $inner_limit:expr)?,
                $inner_java:literal, $inner_live:ident, $inner_help:literal;
            )* } )?
            // Keys that work, and are read by name.
            named { $( $named:literal: $named_type:ty = $named_default:expr, $named_help:literal; )* }
            texts { $( $text:literal: $text_type:ty = $text_default:expr, $reason:expr; )* }
            aliases { $( $alias:literal => $meant:literal, $why:literal; )* }
            important { $( $important:literal )* }
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $( #[doc = concat!("`", $java, "`: ", $help, ".")] pub $field: $type, )*
            $( $( pub(crate) $inner: $inner_type, )* )?
            pub(super) beside: $crate::config::keys::Beside,
        }

        impl $name {
            /// Returns the table: every key that is known, those with a field first.
            pub fn table() -> &'static [$crate::config::keys::Key] {
                static TABLE: &[$crate::config::keys::Key] = &[
                $( $crate::config::keys::Key {
                    name: $java,
                    kind: <$type as $crate::config::keys::Value>::KIND,
                    limit: key_table!(@limit $($limit)?),
                    live: key_table!(@live $live),
                    fast: key_table!(@given $($fast)?),
                    effect: $effect,
                    help: $help,
                }, )*
                $( $( $crate::config::keys::Key {
                    name: $inner_java,
                    kind: <$inner_type as $crate::config::keys::Value>::KIND,
                    limit: key_table!(@limit $($inner_limit)?),
                    live: key_table!(@live $inner_live),
                    fast: false,
                    effect: $crate::config::keys::Effect::Works,
                    help: $inner_help,
                }, )* )?
                $( $crate::config::keys::Key {
                    name: $named,
                    kind: <$named_type as $crate::config::keys::Value>::KIND,
                    limit: $crate::config::keys::Limit::Any,
                    live: false,
                    fast: false,
                    effect: $crate::config::keys::Effect::Works,
                    help: $named_help,
                }, )*
                $( $crate::config::keys::Key {
                    name: $text,
                    kind: <$text_type as $crate::config::keys::Value>::KIND,
                    limit: $crate::config::keys::Limit::Any,
                    live: false,
                    fast: false,
                    effect: $crate::config::keys::Effect::None($reason),
                    help: "",
                }, )*
            ];
                TABLE
            }

            /// Other spellings that are accepted: as written, the key that is meant, and why the spelling occurs.
            pub const ALIASES: &'static [(&'static str, &'static str, &'static str)] =
                &[ $( ($alias, $meant, $why), )* ];

            /// Keys that Apache marks as important, for `mqbroker -m`.
            pub const IMPORTANT: &'static [&'static str] = &[ $( $important, )* ];

            /// Returns the defaults on this machine.
            pub fn default_for(timings: $crate::config::keys::Timings) -> Self {
                Self::default_on(&$crate::config::keys::Machine::here(), timings)
            }

            /// Returns the defaults on a given machine.
            pub fn default_on(
                $machine: &$crate::config::keys::Machine,
                timings: $crate::config::keys::Timings,
            ) -> Self {
                use $crate::config::keys::Value;
                let texts = [
                    $( ($named, <$named_type as Value>::to_text(&$named_default)), )*
                    $( ($text, <$text_type as Value>::to_text(&$text_default)), )*
                ];
                let texts = std::sync::Arc::new(texts.into());
                #[allow(unused_mut, reason = "a table without own fast defaults does not change it")]
                let mut keys = Self {
                    $( $field: $default, )*
                    $( $( $inner: $inner_default, )* )?
                    beside: $crate::config::keys::Beside { timings, texts, ..Default::default() },
                };
                if timings == $crate::config::keys::Timings::Fast {
                    $( $( keys.$field = $fast; )? )*
                }
                keys
            }

            /// Returns which defaults these keys started from.
            pub fn timings(&self) -> $crate::config::keys::Timings {
                self.beside.timings
            }

            /// Returns the table's line for a key or another spelling of it.
            pub fn find(key: &str) -> Option<&'static $crate::config::keys::Key> {
                let alias = Self::ALIASES.iter().find(|alias| alias.0 == key);
                let name = alias.map_or(key, |alias| alias.1);
                Self::table().iter().find(|known| known.name == name)
            }

            /// Sets one key.
            ///
            /// A key that the table does not know is kept, reported by [`Self::to_properties_text`] as Apache
            /// does, and named in the note. Fails, and changes nothing, when the value is not allowed.
            pub fn set(
                &mut self,
                key: &str,
                value: &str,
                origin: $crate::config::keys::Origin,
            ) -> Result<$crate::config::keys::Applied, $crate::config::keys::KeyError> {
                let Some(known) = Self::find(key) else {
                    let former = self.beside.unknown.insert(key.to_owned(), value.to_owned());
                    // Apache has these as JVM properties, so they are in neither table; `Settings::tls` reads them.
                    let is_for_tls = rmq_lite_tls::settings::KEYS.contains(&key);
                    let names = Self::table().iter().map(|known| known.name).chain(rmq_lite_tls::settings::KEYS);
                    let guess = rmq_lite_text::suggest::did_you_mean(key, names);
                    return Ok($crate::config::keys::Applied {
                        key: None,
                        changed: former.as_deref() != Some(value),
                        live: false,
                        note: (!is_for_tls).then(|| format!("{origin}: unknown key \"{key}\" is ignored{guess}")),
                    });
                };
                let Some(text) = known.accept(value) else {
                    let (key, value) = (key.to_owned(), value.to_owned());
                    let allowed = known.allowed();
                    return Err($crate::config::keys::KeyError { origin, key, value, allowed });
                };
                let former = self.get(known.name);
                match known.name {
                    $( $java => {
                        self.$field = <$type as $crate::config::keys::Value>::from_text(&text)
                            .expect("the kind of the key accepted this text");
                    } )*
                    $( $( $inner_java => {
                        self.$inner = <$inner_type as $crate::config::keys::Value>::from_text(&text)
                            .expect("the kind of the key accepted this text");
                    } )* )?
                    _ => {
                        std::sync::Arc::make_mut(&mut self.beside.texts).insert(known.name, Some(text.clone()));
                    }
                }
                let alias = Self::ALIASES.iter().find(|alias| alias.0 == key);
                let note = match (known.effect, alias) {
                    ($crate::config::keys::Effect::None(reason), _) => {
                        Some(format!("{origin}: {key} has no effect in rmq-lite: {reason}"))
                    }
                    (_, Some(alias)) => Some(format!("{origin}: {key} is read as {} ({})", alias.1, alias.2)),
                    _ => None,
                };
                self.beside.origins.insert(known.name, origin);
                Ok($crate::config::keys::Applied {
                    key: Some(known.name),
                    changed: former.as_deref() != Some(&text),
                    live: known.live,
                    note,
                })
            }

            /// Sets every entry of a properties text that was read from `path`; returns lines for a person.
            ///
            /// Stops at the first value that is not allowed; what was set before stays set.
            pub fn apply(
                &mut self,
                properties: &$crate::config::properties::Properties,
                path: &std::path::Path,
            ) -> Result<Vec<String>, $crate::config::keys::KeyError> {
                let mut notes = Vec::new();
                for entry in properties.effective() {
                    let origin = $crate::config::keys::Origin::File { path: path.to_owned(), line: entry.line };
                    notes.extend(self.set(&entry.key, &entry.value, origin)?.note);
                }
                Ok(notes)
            }

            /// Returns the value of a key as Java prints it; `None` for a null or an unknown key.
            pub fn get(&self, key: &str) -> Option<String> {
                let Some(known) = Self::find(key) else { return self.beside.unknown.get(key).cloned() };
                match known.name {
                    $( $java => $crate::config::keys::Value::to_text(&self.$field), )*
                    $( $( $inner_java => $crate::config::keys::Value::to_text(&self.$inner), )* )?
                    other => self.beside.texts.get(other).cloned().flatten(),
                }
            }

            /// Returns where a key got its value; `None` when it still has its default.
            pub fn origin(&self, key: &str) -> Option<&$crate::config::keys::Origin> {
                self.beside.origins.get(Self::find(key)?.name)
            }

            /// Says whether this key was set.
            pub fn is_explicit(&self, key: &str) -> bool {
                self.origin(key).is_some()
            }

            /// Returns every key that has a value, sorted, one `key=value` a line, as GET_*_CONFIG answers.
            /// Credentials are replaced by `[redacted]`.
            pub fn to_properties_text(&self) -> String {
                self.text_of(|_| true)
            }

            /// Returns the keys that Apache marks as important, in the same form.
            pub fn important_properties_text(&self) -> String {
                self.text_of(|key| Self::IMPORTANT.contains(&key))
            }

            fn text_of(&self, wanted: impl Fn(&str) -> bool) -> String {
                let known = Self::table().iter().filter_map(|key| Some((key.name, self.get(key.name)?)));
                let unknown = self.beside.unknown.iter().map(|(key, value)| (key.as_str(), value.clone()));
                let sorted: std::collections::BTreeMap<&str, String> =
                    known.chain(unknown).filter(|(key, _)| wanted(key)).collect();
                $crate::config::properties::write(sorted.iter().map(|(key, value)| {
                    let is_secret = $crate::escape::is_secret(key) && !value.is_empty();
                    (*key, if is_secret { $crate::escape::REDACTED } else { value.as_str() })
                }))
            }
        }
    };
    (@limit) => { $crate::config::keys::Limit::Any };
    (@limit $limit:expr) => { $limit };
    (@live live) => { true };
    (@live restart) => { false };
    (@given) => { false };
    (@given $given:expr) => { true };
}
pub(super) use key_table;
