//! Recognizes the files that never get breakpoints: language runtimes, shells and system libraries. Some copy or checksum their own
//! code. A program's name alone proves nothing, because anyone may call a server `node`.

use std::path::Path;

use object::{Object as _, ObjectSection as _, ObjectSymbol as _};

const LIBRARIES: &str = "ld libc libm libdl librt libpthread libutil libresolv libnss libgcc libstdc libatomic libunwind \
    libasan libtsan libubsan libjemalloc libtcmalloc libssl libcrypto fips libcrypt libgcrypt libgpg libgnutls libnettle \
    libhogweed libgmp libp11 libtasn libidn libunistring libsasl libkrb libk5crypto libgssapi libcom_err libkeyutils libldap \
    liblber libpam libaudit libcap libselinux libsystemd libpcre libz libzip libzstd liblz liblzma libbz libexpat libxml \
    libicuuc libicui libicudata libffi libtinfo libreadline libLLVM libpython libpypy libperl libruby libjvm libcoreclr libclrjit";

/// These belong to the JDK if they are beside its `libjava.so`.
const JDK_LIBRARIES: &str =
    "libjava libjli libjimage libjsvml libnio libnet libextnet libmanagement libverify";

/// Programs that start scripts use, if they are in `/bin` or `/usr/bin`.
const UTILITIES: [&str; 10] = [
    "sh",
    "dash",
    "bash",
    "zsh",
    "busybox",
    "env",
    "sleep",
    "cat",
    "tee",
    "coreutils",
];

/// Symbols that only a runtime defines.
const SYMBOLS: [&str; 13] = [
    "napi_create_function", // Node.js, Deno and Bun
    "Py_Main",
    "Py_BytesMain",
    "pypy_main_startup",
    "perl_run",
    "ruby_run_node",
    "zend_execute", // PHP
    "JLI_Launch",   // Java
    "JVM_GC",
    "coreclr_initialize",
    "enif_alloc",           // Erlang
    "shell_version_string", // Bash
    "zsh_main",
];

/// A program with less code that imports one of the [`SYMBOLS`] only launches the runtime. A larger one embeds it.
const MAX_LAUNCHER_BYTES: u64 = 4096;

/// For programs that may have no symbols: their names, and a string in the file that confirms the name.
const STRINGS: [(&str, &str); 11] = [
    ("node nodejs", "NODE_OPTIONS"),
    ("deno", "DENO_DIR"),
    ("bun", "BUN_INSTALL"),
    ("python", "PYTHONHOME"),
    ("perl", "PERL5LIB"),
    ("php", "Zend Engine"),
    ("dotnet", "hostfxr"),
    ("sh dash bash", "OPTIND"),
    ("busybox", "BusyBox v"),
    ("env sleep cat tee", "coreutils"),
    ("setpriv unshare", "util-linux"),
];

/// Whether the path suffices to tell. `root` is the process's root directory.
pub(super) fn is_runtime_path(root: &str, path: &str) -> bool {
    let (directory, name) = path.rsplit_once('/').unwrap_or_default();
    if name.ends_with(".so") || name.contains(".so.") {
        directory.ends_with("/lib-dynload")
            || has_stem(name, LIBRARIES)
            || has_stem(name, JDK_LIBRARIES) && Path::new(&format!("{root}{directory}/libjava.so")).exists()
    } else {
        directory.contains("/erts-") || ["/bin", "/usr/bin"].contains(&directory) && UTILITIES.contains(&name)
    }
}

/// Whether a file with this name and content is a runtime or its launcher.
pub(super) fn is_runtime_content(name: &str, bytes: &[u8], is_executable: bool) -> bool {
    let Ok(file) = object::File::parse(bytes) else {
        return false;
    };
    let may_be_launcher = is_executable
        && file
            .section_by_name(".text")
            .is_some_and(|text| text.size() < MAX_LAUNCHER_BYTES);
    let has_symbol = file
        .dynamic_symbols()
        .chain(file.symbols())
        .filter(|symbol| may_be_launcher || symbol.is_definition())
        .any(|symbol| symbol.name().is_ok_and(|name| SYMBOLS.contains(&name)));
    has_symbol
        || STRINGS.iter().any(|(stems, string)| {
            has_stem(name, stems) && memchr::memmem::find(bytes, string.as_bytes()).is_some()
        })
}

/// Whether a file's name, up to its version or suffix, is one of these words.
fn has_stem(name: &str, stems: &str) -> bool {
    stems
        .split(' ')
        .filter_map(|stem| name.strip_prefix(stem))
        .any(|rest| !rest.starts_with(char::is_alphabetic))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_system_libraries_and_utilities_are_known_by_their_paths() {
        for (path, expected) in [
            ("/lib/libc.so.6", true),
            ("/opt/kv/libstdc++.so.6", true),
            ("/usr/bin/dash", true),
            ("/opt/kv/erts-14.2/bin/epmd", true),
            ("/lib/libsqlite3.so.0", false),
            ("/opt/kv/libnet.so", false),
            ("/opt/kv/libp2p.so", false),
            ("/opt/kv/bin/dash", false),
            ("/opt/kv/ld-server", false),
            ("/usr/bin/node_exporter", false),
        ] {
            assert_eq!(is_runtime_path("", path), expected, "{path}");
        }
    }
}
