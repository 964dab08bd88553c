//! The methods in the user's `.proto` files, and their messages as JSON.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use prost_reflect::prost::Message;
use prost_reflect::prost_types::UninterpretedOption;
use prost_reflect::{
    DynamicMessage, Kind, MessageDescriptor, MethodDescriptor, ReflectMessage, SerializeOptions, Value,
};
use protox::file::{File, FileResolver, GoogleFileResolver};
use serde_json::{Value as Json, json};

use perjury_system_file::{SystemFile, find_nearest};

/// The methods that requests can call.
#[derive(Clone, Debug, Default)]
pub struct Services(Vec<MethodDescriptor>);

impl Services {
    /// Compiles the files that `proto` lists.
    ///
    /// # Errors
    /// If one is missing or invalid.
    pub fn load(system_file: &SystemFile) -> Result<Self, String> {
        let options = &system_file.clients.protocol;
        let locate = |name: &String| {
            let path = system_file.folder.join(name);
            path.canonicalize()
                .map_err(|error| format!("cannot open {name}: {error}"))
        };
        let folders = options
            .proto_path
            .iter()
            .map(locate)
            .collect::<Result<Vec<_>, _>>()?;
        let mut methods: Vec<MethodDescriptor> = Vec::new();
        // Each file is compiled on its own, since another may import it under a different name.
        for name in &options.proto {
            let file = locate(name)?;
            let above = file.ancestors().skip(1).map(Path::to_owned);
            let folders = Vec::from_iter(folders.iter().cloned().chain(above));
            let missing = Rc::new(RefCell::new(Vec::new()));
            let compile = |is_lenient| {
                let (name, file, folders) = (name.clone(), file.clone(), folders.clone());
                let mut compiler = protox::Compiler::with_file_resolver(Sources {
                    name: name.clone(),
                    file,
                    folders,
                    is_lenient,
                    missing: Rc::clone(&missing),
                });
                compiler
                    .open_file(name)
                    .map(|compiler| compiler.descriptor_pool())
            };
            // Only the debug format has the line.
            let pool = compile(false).or_else(|error| match error.is_file_not_found() {
                true => compile(true).map_err(|cause| {
                    let missing = missing.borrow().join(", ");
                    format!("{name}: {cause}; these imports were not found: {missing}\nhint: add the folder of the one that defines it under [client]: proto_path = [\"third_party\"]")
                }),
                false if error.file().is_none() => Err(error.to_string()),
                false => Err(format!("{error:?}")),
            })?;
            for service in pool.services() {
                if !methods
                    .iter()
                    .any(|known| known.parent_service().full_name() == service.full_name())
                {
                    methods.extend(service.methods());
                }
            }
        }
        if methods.is_empty() && !options.proto.is_empty() {
            return Err(format!("no service is defined in {}", options.proto.join(", ")));
        }
        Ok(Services(methods))
    }

    /// Splits a request into its method and its JSON. The package and the service are optional.
    pub(super) fn resolve<'r>(&self, request: &'r str) -> Result<(&MethodDescriptor, &'r str), String> {
        let request = request.trim();
        let (name, body) = request.split_at(
            request
                .find(|c: char| c.is_whitespace() || c == '{')
                .unwrap_or(request.len()),
        );
        let dotted = name.trim_start_matches('/').replace('/', ".");
        let suffix = format!(".{dotted}");
        let found: Vec<_> = match self.0.iter().find(|method| method.full_name() == dotted) {
            Some(exact) => vec![exact],
            None => self
                .0
                .iter()
                .filter(|method| method.full_name().ends_with(&suffix))
                .collect(),
        };
        match found[..] {
            [method] if method.is_client_streaming() => Err(format!(
                "{} is a streaming method, which needs a driver",
                path(method)
            )),
            [method] => Ok((method, if body.is_empty() { "{}" } else { body })),
            [] => {
                let paths: Vec<_> = self.0.iter().map(path).collect();
                let last = dotted.rsplit('.').next().unwrap_or_default();
                let advice = match nearest(last, self.0.iter().map(MethodDescriptor::name)) {
                    Some(index) => format!("did you mean {}?", paths[index]),
                    None => format!("expected one of: {}", paths.join(", ")),
                };
                Err(format!("unknown method {name:?}; {advice}"))
            }
            _ => {
                let paths: Vec<_> = found.into_iter().map(path).collect();
                Err(format!(
                    "the method {name} is ambiguous; write one of: {}",
                    paths.join(", ")
                ))
            }
        }
    }
}

/// One file and its imports.
struct Sources {
    name: String,
    file: PathBuf,
    folders: Vec<PathBuf>,
    /// Whether missing imports are empty, and custom options are ignored. No message depends on an option.
    is_lenient: bool,
    missing: Rc<RefCell<Vec<String>>>,
}

impl FileResolver for Sources {
    fn resolve_path(&self, _: &Path) -> Option<String> {
        Some(self.name.clone())
    }

    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        if let Ok(well_known) = GoogleFileResolver::new().open_file(name) {
            return Ok(well_known);
        }
        let path = match name == self.name {
            true => Some(self.file.clone()),
            false => self
                .folders
                .iter()
                .map(|folder| folder.join(name))
                .find(|path| path.is_file()),
        };
        if path.is_none() && self.is_lenient {
            self.missing.borrow_mut().push(name.to_owned());
            return File::from_source(name, "");
        }
        let wrong = |why: &dyn std::fmt::Display| protox::Error::new(format!("cannot read {name}: {why}"));
        let bytes = std::fs::read(path.ok_or_else(|| protox::Error::file_not_found(name))?)
            .map_err(|error| wrong(&error))?;
        if bytes.contains(&0) {
            return Err(wrong(&"it is binary or UTF-16; expected source text in UTF-8"));
        }
        // `protoc` accepts a byte order mark, and comments in other encodings.
        let file = File::from_source(
            name,
            String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}'),
        )?;
        if !self.is_lenient {
            return Ok(file);
        }
        let mut descriptor = file.file_descriptor_proto().transcode_to_dynamic();
        remove_custom_options(&mut descriptor);
        descriptor
            .transcode_to()
            .map(File::from_file_descriptor_proto)
            .map_err(|error| wrong(&error))
    }
}

/// Removes the options whose names are in parentheses from a descriptor and all its parts.
fn remove_custom_options(descriptor: &mut DynamicMessage) {
    let is_custom = |part: &DynamicMessage| {
        part.descriptor().name() == "UninterpretedOption"
            && part
                .transcode_to()
                .is_ok_and(|option: UninterpretedOption| option.name.iter().any(|name| name.is_extension))
    };
    for (_, value) in descriptor.fields_mut() {
        let parts = match value {
            Value::List(parts) => {
                parts.retain(|part| !part.as_message().is_some_and(is_custom));
                parts
            }
            part => std::slice::from_mut(part),
        };
        parts
            .iter_mut()
            .filter_map(Value::as_message_mut)
            .for_each(remove_custom_options);
    }
}

/// `package.Service/Method`.
pub(super) fn path(method: &MethodDescriptor) -> String {
    format!("{}/{}", method.parent_service().full_name(), method.name())
}

/// The index of the most similar name, ignoring case.
fn nearest<'a>(word: &str, names: impl Iterator<Item = &'a str>) -> Option<usize> {
    let names: Vec<String> = names.map(str::to_lowercase).collect();
    let meant = find_nearest(&word.to_lowercase(), names.iter().map(String::as_str))?;
    names.iter().position(|name| name == meant)
}

pub(super) fn unknown_field(message: &MessageDescriptor, name: &str) -> String {
    let names: Vec<String> = message.fields().map(|field| field.name().to_owned()).collect();
    let advice = match nearest(name, names.iter().map(String::as_str)) {
        Some(index) => format!("did you mean `{}`?", names[index]),
        None if names.is_empty() => "it is empty".to_owned(),
        None => format!("expected one of: {}", names.join(", ")),
    };
    format!("{} has no field `{name}`; {advice}", message.name())
}

/// Whether its JSON is an object with its fields. Maps and well-known types have other forms.
pub(super) fn is_plain(message: &MessageDescriptor) -> bool {
    !message.is_map_entry() && (message.package_name() != "google.protobuf" || message.name() == "Empty")
}

pub(super) fn encode(method: &MethodDescriptor, body: &str) -> Result<Vec<u8>, String> {
    let json: Json =
        serde_json::from_str(body).map_err(|error| format!("the request is not valid JSON: {error}"))?;
    match DynamicMessage::deserialize(method.input(), &json) {
        Ok(message) => Ok(message.encode_to_vec()),
        Err(error) => check_fields(&method.input(), &json, true).and(Err(error.to_string())),
    }
}

/// Names the first field that is unknown or, with `values`, has an invalid value. The library's errors have no location.
pub(super) fn check_fields(message: &MessageDescriptor, json: &Json, values: bool) -> Result<(), String> {
    if let Json::Array(elements) = json {
        return elements
            .iter()
            .try_for_each(|element| check_fields(message, element, values));
    }
    for (name, value) in json
        .as_object()
        .filter(|_| is_plain(message))
        .into_iter()
        .flatten()
    {
        let field = message
            .get_field_by_name(name)
            .or_else(|| message.get_field_by_json_name(name));
        let kind = field.ok_or_else(|| unknown_field(message, name))?.kind();
        if let Kind::Message(inner) = &kind {
            check_fields(inner, value, values)?;
        }
        if values && let Err(error) = DynamicMessage::deserialize(message.clone(), &json!({ name: value })) {
            let hint = match kind {
                Kind::Bytes => "\nhint: bytes are written in base64, as in \"{{ key|b64 }}\"".to_owned(),
                Kind::Enum(names) => {
                    let names: Vec<_> = names.values().map(|value| value.name().to_owned()).collect();
                    format!("; expected one of: {}", names.join(", "))
                }
                _ => String::new(),
            };
            return Err(format!("the field `{name}` of {}: {error}{hint}", message.name()));
        }
    }
    Ok(())
}

/// A response with the field names of the `.proto` file, its default values, and 64-bit integers as numbers.
pub(super) fn decode(method: &MethodDescriptor, bytes: &[u8]) -> Result<Json, String> {
    let wrong = |error: &dyn std::fmt::Display| {
        format!("the response is not a valid {}: {error}", method.output().name())
    };
    let options = SerializeOptions::new()
        .use_proto_field_name(true)
        .skip_default_fields(false)
        .stringify_64_bit_integers(false);
    let message = DynamicMessage::decode(method.output(), bytes).map_err(|error| wrong(&error))?;
    message
        .serialize_with_options(serde_json::value::Serializer, &options)
        .map_err(|error| wrong(&error))
}
