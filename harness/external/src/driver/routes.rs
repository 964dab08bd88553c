//! Where the built-in driver sends a request, given the node that the runner chose and the current leader.

use std::collections::BTreeMap;

use minijinja::Value;
use perjury_nemesis::Node;

use crate::layout::Layout;
use perjury_clients::message::NO_LEADER;
use perjury_clients::protocol::Destination;
use perjury_system_file::SystemFile;

/// The destination of a request, and the context of its template.
#[derive(Clone)]
pub(super) struct Route {
    pub to: Destination,
    pub context: Value,
}

/// The route for each node and leader.
pub(super) struct Routes {
    routes: BTreeMap<(String, Option<String>), Result<Route, String>>,
    /// The protocol that the URLs name.
    pub scheme: String,
}

impl Routes {
    /// Renders every route.
    ///
    /// # Errors
    /// If no node has one.
    pub fn new(system_file: &SystemFile, layout: &Layout) -> Result<Self, String> {
        let nodes = || (1..=layout.nodes).map(Node);
        let leaders = nodes().filter(|_| system_file.clients.uses_leader).map(Some);
        let mut routes = BTreeMap::new();
        for leader in leaders.chain([None]) {
            let mut own: Vec<_> = nodes()
                .map(|node| route(system_file, layout, node, leader))
                .collect();
            let headers = own
                .iter()
                .flatten()
                .map(|route| (route.to.node.clone(), route.to.headers.clone()));
            let headers: BTreeMap<_, _> = headers.collect();
            for route in own.iter_mut().flatten() {
                route.to.peer_headers.clone_from(&headers);
            }
            // The clients of a node without the client port are spread over the nodes that have it.
            let mut spares = own.iter().flatten().cycle();
            for (node, route) in nodes().zip(&own) {
                let route = route.clone().or_else(|why| spares.next().cloned().ok_or(why));
                routes.insert((node.to_string(), leader.map(|node| node.to_string())), route);
            }
        }
        let Some(first) = routes.values().flatten().next() else {
            return Err(routes
                .into_values()
                .filter_map(Result::err)
                .next_back()
                .unwrap_or_default());
        };
        let scheme = first
            .to
            .url
            .split_once("://")
            .map_or("http", |(scheme, _)| scheme);
        Ok(Routes {
            scheme: scheme.to_owned(),
            routes,
        })
    }

    /// The route of a request, or why it cannot be sent.
    pub fn find(&self, node: &str, leader: Option<&str>) -> Result<&Route, String> {
        let get = |leader: Option<&str>| self.routes.get(&(node.to_owned(), leader.map(str::to_owned)));
        match get(leader).or_else(|| get(None)) {
            Some(Ok(route)) => Ok(route),
            Some(Err(_)) if leader.is_none() => Err(NO_LEADER.to_owned()),
            Some(Err(why)) => Err(why.clone()),
            None => Err(format!("there is no node {node}")),
        }
    }
}

fn route(
    system_file: &SystemFile,
    layout: &Layout,
    node: Node,
    leader: Option<Node>,
) -> Result<Route, String> {
    let clients = &system_file.clients;
    let context = layout.client_context(system_file, node, leader);
    let url = match (&clients.url, system_file.client_port()) {
        (Some(url), _) => system_file.render(url, &context)?,
        (None, Some(port)) => match context.get_attr(port) {
            Ok(address) if !address.is_undefined() => format!("http://{address}"),
            _ => return Err(format!("{node} has no port {port}")),
        },
        (None, None) => String::new(),
    };
    // The request that obtains a token is sent without the header for it.
    let missing = || {
        clients
            .from_setup
            .iter()
            .filter(|value| !layout.from_setup.contains_key(&value.name))
    };
    let headers = clients
        .headers
        .iter()
        .filter(|(_, text)| !missing().any(|value| text.template.uses(&value.name)));
    let headers = headers.map(|(name, text)| Ok((name.clone(), system_file.render(text, &context)?)));
    let to = Destination {
        node: node.to_string(),
        url: url.trim().to_owned(),
        headers: headers.collect::<Result<_, String>>()?,
        peer_headers: BTreeMap::new(),
    };
    Ok(Route { to, context })
}
