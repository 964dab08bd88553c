//! The first messages to and from a driver.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::layout::Layout;

/// The first line to a driver.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Hello {
    /// The protocol's version.
    pub hello: u32,
    /// For each node, the address of each port as clients reach it.
    pub nodes: BTreeMap<String, BTreeMap<String, String>>,
    /// The clients' workload.
    pub workload: String,
    /// The configuration of the built-in driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "description")]
    pub system_file: Option<Box<DriverConfig>>,
}

/// The configuration of the built-in driver.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DriverConfig {
    /// The system file's path, as it was given.
    pub file: String,
    /// The base of relative paths.
    pub folder: PathBuf,
    /// The text of the system file.
    pub text: String,
    /// Its settings.
    pub settings: BTreeMap<String, String>,
    /// The processes and their addresses.
    pub layout: Layout,
}

/// A driver's response to [`Hello`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Welcome {
    /// The protocol's version.
    pub hello: u32,
    /// The operations that it supports.
    pub ops: Vec<String>,
}
