//! How a process is started.

use std::path::{Path, PathBuf};

use minijinja::Value;
use perjury_inject::host::launch::Launch;

use perjury_system_file::{SystemFile, unprotect};

/// Renders `cwd` and `env` for a process with the directory `data`.
pub(crate) fn launch(
    system_file: &SystemFile,
    group: usize,
    data: &Path,
    context: &Value,
) -> Result<Launch, String> {
    let keys = &system_file.groups[group].launch;
    let render = |text| system_file.render(text, context).map(|text| unprotect(&text));
    let cwd = keys.cwd.as_ref().map(render).transpose()?.map(PathBuf::from);
    let env = keys
        .env
        .iter()
        .map(|(name, text)| Ok((name.clone(), render(text)?)));
    let defaults = system_file.aws_environment(context);
    Ok(Launch {
        creates_cwd: cwd
            .as_ref()
            .zip(data.parent())
            .is_some_and(|(cwd, root)| cwd.starts_with(root)),
        cwd,
        disk: None,
        env: defaults
            .into_iter()
            .flatten()
            .map(Ok)
            .chain(env)
            .collect::<Result<_, String>>()?,
    })
}
