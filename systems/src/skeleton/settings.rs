//! A system's settings, as `name=value`. One table per system defines both their help and their parser.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::replica::ConfigError;

/// The description of one setting, for help and documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Its name.
    pub name: &'static str,
    /// The possible values, in words.
    pub values: &'static str,
    /// The value if none is given.
    pub default: &'static str,
    /// The help text.
    pub help: &'static str,
}

/// A setting with its parser, which returns `None` for an invalid value.
pub(crate) struct TypedSetting<T> {
    pub(crate) setting: Setting,
    pub(crate) read: fn(&str) -> Option<T>,
}

/// Declares a [`TypedSetting`] by its name, default, valid values and help text.
///
/// The values are `parse_number(MIN, MAX)`, `parse_milliseconds(MIN, MAX)` or `parse_microseconds(MIN, MAX)`, each with an
/// optional remark after the maximum, or a list of words: `words("on" = true, "off" = false)`.
macro_rules! setting {
    ($name:literal, $default:literal, $kind:ident($($values:tt)+), $help:literal $(,)?) => {
        $crate::skeleton::settings::TypedSetting {
            setting: $crate::skeleton::settings::Setting {
                name: $name,
                values: $crate::skeleton::settings::setting!(@list $kind $($values)+),
                default: concat!($default),
                help: $help,
            },
            read: |text| $crate::skeleton::settings::setting!(@read text $kind $($values)+),
        }
    };
    (@list words $first:literal = $_first:expr $(, $word:literal = $_value:expr)*) => {
        concat!($first $(, ", ", $word)*)
    };
    (@list $kind:ident $min:literal, $max:literal $(, $remark:literal)?) => {
        concat!($min, " to ", $max $(, ", ", $remark)?)
    };
    (@read $text:ident words $($word:literal = $value:expr),+) => {
        match $text {
            $($word => Some($value),)+
            _ => None,
        }
    };
    (@read $text:ident $kind:ident $min:literal, $max:literal $(, $remark:literal)?) => {
        $crate::skeleton::settings::$kind($text, $min, $max)
    };
}
pub(crate) use setting;

/// Declares a system's settings: the struct `Settings`, the list `SETTINGS`, and their parser.
///
/// ```text
/// settings! { "raft":
///     heartbeat: Duration = shared::HEARTBEAT;
///     max_inflight: usize = setting!("max-inflight", 8, parse_number(1, 1024), "The maximum number of appends in flight.");
/// }
/// ```
///
/// Each row has a field of `Settings`, its type and its [`setting!`]. Settings that several systems have are in
/// [`shared`]. The system implements `Settings::parse`, which calls `Settings::read` and then rejects conflicting
/// values.
macro_rules! settings {
    ($system:literal: $($field:ident: $type:ty = $setting:expr;)+) => {
        /// The settings. [`SETTINGS`] describes each.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "each field has its help in the table")]
        pub struct Settings {
            $(pub $field: $type,)+
        }

        /// The descriptions of all settings.
        pub const SETTINGS: &[$crate::skeleton::settings::Setting] = &[$({
            const TYPED: $crate::skeleton::settings::TypedSetting<$type> = $setting;
            TYPED.setting
        }),+];

        impl Settings {
            fn read(given: &BTreeMap<String, String>) -> Result<Self, $crate::replica::ConfigError> {
                $crate::skeleton::settings::refuse_unknown($system, SETTINGS, given)?;
                Ok(Settings {
                    $($field: $crate::skeleton::settings::read::<$type>($system, &$setting, given)?,)+
                })
            }
        }

        impl Default for Settings {
            fn default() -> Self {
                Settings::parse(&BTreeMap::new()).expect("the defaults are in range")
            }
        }
    };
}
pub(crate) use settings;

/// Settings that several systems have.
pub(crate) mod shared {
    use super::{Duration, TypedSetting};

    pub(crate) const HEARTBEAT: TypedSetting<Duration> = setting!(
        "heartbeat-ms",
        50,
        parse_milliseconds(1, 60_000),
        "The interval between a leader's heartbeats."
    );
    pub(crate) const LEASE_DRIFT_PPM: TypedSetting<u32> = setting!(
        "lease-drift-ppm",
        100_000,
        parse_number(0, 900_000),
        "The maximum clock drift at which leases are safe, in parts per million."
    );
    pub(crate) const CATCH_UP_TIMEOUT: TypedSetting<Duration> = setting!(
        "catch-up-timeout-ms",
        5000,
        parse_milliseconds(1, 3_600_000),
        "How long a learner may take to catch up before its promotion is abandoned."
    );
    pub(crate) const REQUEST_TIMEOUT: TypedSetting<Duration> = setting!(
        "request-timeout-ms",
        2000,
        parse_milliseconds(1, 3_600_000),
        "How long a request may wait for its outcome."
    );
    pub(crate) const SESSION_CAPACITY: TypedSetting<usize> = setting!(
        "session-capacity",
        10_000,
        parse_number(1, 10_000_000),
        "The number of clients whose last response is cached."
    );
    pub(crate) const IDENTITY: TypedSetting<bool> = setting!(
        "identity",
        "register",
        words("register" = true, "trust" = false),
        "Whether an empty disk must be registered with the other members before it may vote, or is trusted."
    );
}

/// Rejects settings that the system does not have.
///
/// # Errors
/// If a setting is unknown; the error lists the valid names.
pub(crate) fn refuse_unknown(
    system: &str,
    all: &[Setting],
    given: &BTreeMap<String, String>,
) -> Result<(), ConfigError> {
    let known: Vec<&str> = all.iter().map(|setting| setting.name).collect();
    match given.keys().find(|name| !known.contains(&name.as_str())) {
        None => Ok(()),
        Some(unknown) => Err(ConfigError(format!(
            "unknown {system} setting `{unknown}`; expected one of: {}",
            known.join(", ")
        ))),
    }
}

/// Parses a setting's value, or its default if none is given.
///
/// # Errors
/// If the value is invalid; the error gives the valid values.
pub(crate) fn read<T>(
    system: &str,
    typed: &TypedSetting<T>,
    given: &BTreeMap<String, String>,
) -> Result<T, ConfigError> {
    let setting = typed.setting;
    let text = given.get(setting.name).map_or(setting.default, String::as_str);
    (typed.read)(text).ok_or_else(|| {
        ConfigError(format!(
            "{system}: invalid setting {}={text}; expected {}",
            setting.name, setting.values
        ))
    })
}

/// Reads a number between `min` and `max`, both included.
pub(crate) fn parse_number<T: TryFrom<u64>>(text: &str, min: u64, max: u64) -> Option<T> {
    let number = text.parse().ok().filter(|number| (min..=max).contains(number))?;
    T::try_from(number).ok()
}

/// Reads a time in milliseconds, between `min` and `max`, both included.
pub(crate) fn parse_milliseconds(text: &str, min: u64, max: u64) -> Option<Duration> {
    parse_number(text, min, max).map(Duration::from_millis)
}

/// Reads a time in microseconds, between `min` and `max`, both included.
pub(crate) fn parse_microseconds(text: &str, min: u64, max: u64) -> Option<Duration> {
    parse_number(text, min, max).map(Duration::from_micros)
}

/// Asserts that each case, a comma-separated list of `name=value`, is rejected with an error that contains the expected
/// text.
#[cfg(test)]
pub(crate) fn assert_refused<T>(
    parse: fn(&BTreeMap<String, String>) -> Result<T, ConfigError>,
    cases: &[(&str, &str)],
) {
    for (options, right) in cases {
        let pairs = options.split(',').filter_map(|option| option.split_once('='));
        let given = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let Err(ConfigError(text)) = parse(&given.collect()) else {
            panic!("{options} is accepted");
        };
        assert!(text.contains(right), "{text:?} does not say {right:?}");
    }
}
