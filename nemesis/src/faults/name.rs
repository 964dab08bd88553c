//! Interned strings, which let the parameters of faults be `Copy`.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(super) fn intern(text: &str) -> &'static str {
    static ALL: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
    let interned = all
        .get(text)
        .copied()
        .unwrap_or_else(|| String::leak(text.to_owned()));
    all.insert(interned);
    interned
}

/// A list of names without line breaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Names(&'static str);

impl Names {
    /// Interns a list.
    pub fn new(names: &[String]) -> Self {
        Names(intern(&names.join("\n")))
    }

    /// The names, in order.
    pub fn to_vec(self) -> Vec<String> {
        self.0.lines().map(str::to_owned).collect()
    }

    /// Whether it has none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for Names {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_vec().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Names {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let names = Vec::<String>::deserialize(deserializer)?;
        match names
            .iter()
            .find(|name| name.is_empty() || name.contains(char::is_control))
        {
            Some(name) => Err(serde::de::Error::custom(format!(
                "{name:?} is empty or has a control character"
            ))),
            None => Ok(Names::new(&names)),
        }
    }
}
