//! The built-in driver: a separate process that sends the requests that a system file defines.

use std::collections::HashMap;
use std::io::{self, BufRead, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use super::limits;
use super::routes::{Route, Routes};
use crate::driver::{DriverConfig, Hello, Welcome};
use crate::layout::Layout;
use crate::running;
use perjury_clients::client::{Logins, Session, TemplateClient};
use perjury_clients::meaning::Forms;
use perjury_clients::message::{Details, Mistake, Request, Response, SETUP};
use perjury_clients::protocol::secrets::Secrets;
use perjury_clients::protocol::{
    self, Connection, Consent, Destination, Exchange, Responder, Settings, limit,
};
use perjury_clients::statements::Statements;
use perjury_runtime::{mpsc, thread};
use perjury_system_file::SystemFile;
use perjury_system_file::syntax::{ACCEPTS, ASK, READ_ALL, absolute_url};
use perjury_workloads::table;

/// How long a server may take to greet a connection that only tested its port.
const GREETING_LIMIT: Duration = Duration::from_secs(10);

/// How the driver reaches the nodes.
#[derive(Clone, Copy, Debug)]
pub struct Transport {
    /// Finds the constructor of a scheme's connections.
    pub protocol: fn(&str) -> Result<protocol::Open, String>,
    /// Checks within a time whether an address accepts connections.
    pub accepts: fn(SocketAddr, Duration) -> Result<(), String>,
}

const SOCKETS: Transport = Transport {
    protocol: |scheme| Ok(protocol::Protocol::find(scheme)?.open),
    accepts: |address, limit| {
        let stream = TcpStream::connect_timeout(&address, limit).map_err(|error| error.to_string())?;
        protocol::tcp::close(stream, GREETING_LIMIT);
        Ok(())
    },
};

/// Writes a line of the driver's output, on any thread.
pub type WriteLine = Arc<dyn Fn(String) + Send + Sync>;

/// State that all clients share.
struct DriverState {
    system_file: SystemFile,
    layout: Layout,
    routes: Routes,
    settings: Settings,
    transport: Transport,
    protocol: protocol::Open,
    http: protocol::Open,
    statements: Statements,
}

fn print_line(line: String) {
    let mut out = io::stdout().lock();
    // If the control node has closed this pipe, the driver's input ends too.
    let _ = out.write_all((line + "\n").as_bytes()).and_then(|()| out.flush());
}

fn end_with(line: String) {
    print_line(line);
    std::process::exit(1)
}

/// Runs the driver until its input ends.
pub fn main() -> ExitCode {
    let write = Arc::new(|line: String| match limit::exceeded() {
        Some(why) => end_with(format!("{}{why}", limits::REPORT)),
        None => print_line(line),
    });
    limits::watch(end_with);
    match serve(
        &mut io::stdin().lock().lines().map_while(Result::ok),
        write,
        SOCKETS,
    ) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            let _ = writeln!(std::io::stderr(), "{why}");
            ExitCode::FAILURE
        }
    }
}

/// Responds to these lines.
///
/// # Errors
/// If one is invalid.
pub fn serve(
    lines: &mut dyn Iterator<Item = String>,
    write: WriteLine,
    transport: Transport,
) -> Result<(), String> {
    let Some(first) = lines.next() else { return Ok(()) };
    let hello: Hello = serde_json::from_str(&first).map_err(|error| error.to_string())?;
    let mut config = hello
        .system_file
        .ok_or("the built-in driver needs a system file; only perjury itself can start it")?;
    let mut shared = Arc::new(prepare(&config, transport, None)?);
    write_message(
        &write,
        &Welcome {
            hello: 1,
            ops: shared
                .system_file
                .clients
                .operations
                .keys()
                .cloned()
                .chain(
                    shared
                        .system_file
                        .sends_statements()
                        .then(|| table::NAME.to_owned()),
                )
                .collect(),
        },
    );
    let (forms, logins) = (Arc::new(Forms::default()), Logins::default());
    let mut clients: HashMap<usize, mpsc::Sender<(Arc<DriverState>, Request)>> = HashMap::new();
    for line in lines {
        let request: Request = serde_json::from_str(&line).map_err(|error| format!("{line}: {error}"))?;
        if request.setup.len() >= config.layout.from_setup.len() && request.setup != config.layout.from_setup
        {
            config.layout.from_setup.clone_from(&request.setup);
            shared = Arc::new(prepare(
                &config,
                transport,
                Some(shared.settings.secrets.clone()),
            )?);
        }
        limit::allow_values(request.delivery.value_size);
        let client = clients.entry(request.client).or_insert_with(|| {
            let (orders, inbox) = mpsc::channel();
            let (forms, write) = (Arc::clone(&forms), Arc::clone(&write));
            let session = Session::new(logins.clone());
            thread::spawn(move || serve_client(inbox, session, &forms, &write));
            orders
        });
        // The client's thread runs until its sender is dropped.
        let _ = client.send((Arc::clone(&shared), request));
    }
    Ok(())
}

/// Open connections keep adding to the `earlier` credentials.
fn prepare(
    config: &DriverConfig,
    transport: Transport,
    earlier: Option<Secrets>,
) -> Result<DriverState, String> {
    let system_file = SystemFile::parse_cluster(&config.file, &config.folder, &config.text, &config.settings)
        .map_err(|problems| problems.to_string())?;
    let clients = &system_file.clients;
    let mut settings = Settings {
        certificate: clients
            .certificate
            .as_ref()
            .map(|file| config.folder.join(file).display().to_string()),
        insecure: clients.insecure,
        secrets: earlier.unwrap_or_else(|| Secrets::of(&system_file, config.layout.password.as_deref())),
        services: protocol::grpc::Services::load(&system_file)?,
        framing: clients.protocol.framing.clone(),
        consent: Consent::of(&system_file),
        ..Settings::default()
    };
    for (index, value) in clients.from_setup.iter().enumerate() {
        if let Some(text) = config.layout.from_setup.get(&value.name) {
            settings.secrets.add_from_setup(index, text);
        }
    }
    for process in &config.layout.processes {
        for (port, address) in &process.ports {
            let real = address.direct.to_string();
            settings
                .announced
                .insert(address.announced.to_string(), real.clone());
            settings
                .announced
                .insert(address.listen.to_string(), real.clone());
            settings
                .ports
                .insert(real, (process.node.to_string(), port.clone()));
        }
    }
    let named = config.layout.named_addresses();
    settings
        .announced
        .extend(named.map(|(name, address, _)| (name, address.direct.to_string())));
    let routes = Routes::new(&system_file, &config.layout)?;
    Ok(DriverState {
        transport,
        protocol: (transport.protocol)(&routes.scheme)?,
        http: (transport.protocol)("http")?,
        statements: Statements::default(),
        system_file,
        layout: config.layout.clone(),
        routes,
        settings,
    })
}

fn write_message(write: &WriteLine, message: &impl serde::Serialize) {
    if let Ok(line) = serde_json::to_string(message) {
        write(line);
    }
}

/// Performs one client's operations in order.
fn serve_client(
    inbox: mpsc::Receiver<(Arc<DriverState>, Request)>,
    mut session: Session,
    forms: &Forms,
    write: &WriteLine,
) {
    let mut connection: Option<Box<dyn Connection>> = None;
    let mut http: Option<Box<dyn Connection>> = None;
    for (shared, request) in inbox {
        let jar = session.jar();
        let settings = || Settings {
            jar,
            sends_cookies: !shared.system_file.clients.sets_cookies(),
            ..shared.settings.clone()
        };
        if request.delivery.reconnects {
            connection = None;
        }
        let mut response = match &*request.f {
            ACCEPTS => is_listening(&request, shared.transport),
            ASK => with_connection(
                &mut http,
                shared.http,
                || Settings {
                    jar: Default::default(),
                    ..shared.settings.clone()
                },
                |http| {
                    let address = protocol::address_of(&request.node);
                    let node = shared
                        .layout
                        .node_at(address)
                        .map_or("n1".to_owned(), |node| node.to_string());
                    // While no leader is known, the node itself stands in for it in the headers.
                    let route = shared.routes.find(&node, Some(&node));
                    let to = Destination {
                        node,
                        url: request.node.clone(),
                        ..route.map(|route| route.to.clone()).unwrap_or_default()
                    };
                    let response = read_all(&shared.layout, &request, &to, http);
                    with_line_details(response, http)
                },
            ),
            _ => with_connection(&mut connection, shared.protocol, settings, |connection| {
                let Route { to, context } = match shared.routes.find(&request.node, request.leader.as_deref())
                {
                    Ok(route) => route,
                    Err(why) => return not_sent(why),
                };
                connection.set_pipeline(request.connection);
                if request.f == SETUP {
                    // The value lists the headers to leave out.
                    let mut to = to.clone();
                    for name in request.value.as_array().into_iter().flatten() {
                        to.set_header(name.as_str().unwrap_or_default(), "");
                    }
                    let got = session.send_line(|| {
                        connection.exchange(&to, &request.key, Duration::from_millis(request.timeout_ms))
                    });
                    let response = Response::of_exchange(request.key.clone(), got);
                    return with_line_details(response, connection);
                }
                if request.f == READ_ALL {
                    let url = request.value.as_str().unwrap_or(&to.url).to_owned();
                    return read_all(
                        &shared.layout,
                        &request,
                        &Destination { url, ..to.clone() },
                        connection,
                    );
                }
                let asker = TemplateClient {
                    system_file: &shared.system_file,
                    context,
                    to,
                    raw: request.raw,
                    forms,
                    secrets: &shared.settings.secrets,
                };
                if request.f == table::NAME && shared.system_file.sends_statements() {
                    return asker.run_step(&request, &shared.statements);
                }
                let mut response = running::with_own_keys(&request, shared.layout.run_id, |request| {
                    session.carry_out(asker, request, connection)
                });
                let node = shared
                    .layout
                    .node_at(connection.last_server().unwrap_or(to.address()));
                response.node = node
                    .map(|node| node.to_string())
                    .filter(|node| *node != request.node);
                response
            }),
        };
        response.id = request.id;
        shared.settings.secrets.report(|new| {
            if !new.is_empty() {
                response.details.get_or_insert_default().secrets = new;
            }
            write_message(write, &response);
        });
    }
}

/// Adds what the connection knows about a line of a script.
fn with_line_details(response: Response, connection: &dyn Connection) -> Response {
    Response {
        details: Some(Details {
            mistake: connection.is_last_invalid().then(Box::<Mistake>::default),
            ..Details::default()
        }),
        ..response
    }
}

fn not_sent(why: String) -> Response {
    Response {
        fail: Some(why),
        ..Response::default()
    }
}

/// Calls `act` with the connection, opening it first if necessary.
fn with_connection(
    connection: &mut Option<Box<dyn Connection>>,
    open: protocol::Open,
    settings: impl FnOnce() -> Settings,
    act: impl FnOnce(&mut dyn Connection) -> Response,
) -> Response {
    if connection.is_none() {
        match open(&settings()) {
            Ok(opened) => *connection = Some(opened),
            Err(why) => return not_sent(why),
        }
    }
    match connection {
        Some(connection) => act(&mut **connection),
        None => not_sent("no connection".to_owned()),
    }
}

/// Sends a request outside the history. Returns the whole response, unclassified, and who gave it.
fn read_all(
    layout: &Layout,
    request: &Request,
    to: &Destination,
    connection: &mut dyn Connection,
) -> Response {
    let mut got = connection.read_all(to, &request.key, Duration::from_millis(request.timeout_ms));
    if let Exchange::Answered(reply) = &mut got {
        let first = absolute_url(&request.key).map_or(to.address(), protocol::address_of);
        let last = connection.last_server().unwrap_or(first);
        let process = layout.process_at(last);
        reply.responder = Some(Box::new(Responder {
            name: process.map_or(last, |process| &process.name).to_owned(),
            // A URL may leave out the port.
            is_redirected: last != first && !last.starts_with(&format!("{first}:")),
        }));
    }
    Response::of_exchange(request.key.clone(), got)
}

/// Checks whether an address accepts connections.
fn is_listening(request: &Request, transport: Transport) -> Response {
    let limit = Duration::from_millis(request.timeout_ms.max(1));
    let connected = request
        .key
        .parse::<SocketAddr>()
        .map_err(|error| error.to_string())
        .and_then(|address| {
            let connect = |address| (transport.accepts)(address, limit);
            connect(address).or_else(|why| match address.ip() == Ipv4Addr::LOCALHOST {
                true => connect((Ipv6Addr::LOCALHOST, address.port()).into()),
                false => Err(why),
            })
        });
    match connected {
        Ok(()) => Response {
            ok: true,
            ..Response::default()
        },
        Err(why) => not_sent(why),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A mock connection whose responses all come from this address.
    struct EndsAt(&'static str);

    impl Connection for EndsAt {
        fn exchange(&mut self, _: &Destination, _: &str, _: Duration) -> Exchange {
            Exchange::Answered(Default::default())
        }

        fn last_server(&self) -> Option<&str> {
            Some(self.0)
        }
    }

    #[test]
    fn the_response_to_a_query_names_its_server() {
        let to = Destination {
            url: "http://a:1".to_owned(),
            ..Destination::default()
        };
        for (line, server, is_redirected) in [
            ("GET /dump", "a:1", false),
            ("GET /dump", "a:12", true),
            ("GET http://b/dump", "b:80", false),
            ("GET http://b/dump", "a:1", true),
        ] {
            let request = Request {
                key: line.to_owned(),
                ..Request::default()
            };
            let response = read_all(&Layout::default(), &request, &to, &mut EndsAt(server));
            let expected = Some(Box::new(Responder {
                name: server.to_owned(),
                is_redirected,
            }));
            assert!(matches!(&response.raw[0].got, Exchange::Answered(reply) if reply.responder == expected));
        }
    }
}
