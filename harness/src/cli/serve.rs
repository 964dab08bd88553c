//! `perjury serve`: a web interface to the store, on loopback only.

use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, RawQuery, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use perjury_results::hunt::HuntFolder;
use perjury_results::report::hunt::Location;
use perjury_results::{RunFolder, RunStore, StoreError, report};
use perjury_runner::exit;

use super::runs::open;
use super::store::StoreArg;
use super::{CommandError, Outcome};

/// The options of `serve`.
#[derive(Debug, clap::Args)]
pub struct ServeArgs {
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// Port on loopback, or 0 for any free port.
    #[arg(long, short, env = "PERJURY_PORT", default_value_t = 8737)]
    pub port: u16,
    /// Also show this detection matrix. The file is the output of `perjury matrix --json`.
    #[arg(long, env = "PERJURY_MATRIX", value_name = "FILE")]
    pub matrix: Option<PathBuf>,
    /// Open the page in a browser.
    #[arg(long, env = "PERJURY_OPEN")]
    pub open: bool,
}

struct ServedStore {
    store: RunStore,
    matrix: Option<PathBuf>,
}

/// The response to a request: a page, or why there is none.
type Answer = Result<Response, HttpError>;

/// A status and a sentence.
struct HttpError(StatusCode, String);

impl From<StoreError> for HttpError {
    fn from(error: StoreError) -> Self {
        match error.is_refusal() {
            true => HttpError(StatusCode::FORBIDDEN, error.to_string()),
            false => HttpError(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
        }
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let text = [(header::CONTENT_TYPE, "text/plain; charset=utf-8")];
        (self.0, text, format!("{}\n", self.1)).into_response()
    }
}

/// Serves until it is interrupted.
pub fn serve(args: &ServeArgs) -> Outcome {
    let store = RunStore::at(&args.store.dir);
    if let Some(matrix) = &args.matrix {
        // Better to say now that it cannot be read than on the page.
        read_matrix(matrix).map_err(|HttpError(_, problem)| CommandError::Usage(problem))?;
    }
    let shown = Arc::new(ServedStore {
        store,
        matrix: args.matrix.clone(),
    });
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, args.port));
        let listener = tokio::net::TcpListener::bind(address).await.map_err(|error| {
            CommandError::Usage(format!(
                "cannot listen on {address}: {error}\n\
                 hint: choose another port with --port, or use --port 0 for any free port"
            ))
        })?;
        let url = format!("http://{}/", listener.local_addr()?);
        {
            let mut out = super::stdout::lock();
            writeln!(out, "{url}")?;
            out.flush()?;
        }
        super::heartbeat::set_activity("serving");
        say!("serving {} until interrupted", args.store.dir.display());
        if args.open {
            open(url.as_ref())?;
        }
        axum::serve(listener, build_router(shown)).await?;
        Ok(exit::VALID)
    })
}

fn build_router(shown: Arc<ServedStore>) -> Router {
    Router::new()
        .route("/", get(index))
        .route("/compare", get(compare))
        .route("/hunts/{id}/hunt.html", get(serve_hunt))
        .route("/matrix", get(serve_matrix))
        .route("/runs/{id}/report.html", get(serve_page))
        .route("/runs/{id}/run.zip", get(serve_archive))
        .fallback(async || {
            HttpError(
                StatusCode::NOT_FOUND,
                "there is no such page; / lists the runs".to_owned(),
            )
        })
        .layer(middleware::from_fn(only_loopback))
        .with_state(shown)
}

/// Whoever asks has to know this server by a name of this machine: a page on the Web cannot have its own name lead
/// here. Nothing that is answered is kept, guessed at, or shown within another page.
async fn only_loopback(request: Request, next: Next) -> Response {
    let host = request
        .headers()
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let name = host.map(|host| host.rsplit_once(':').map_or(host, |(name, _)| name));
    if !matches!(name, Some("127.0.0.1" | "localhost")) {
        return HttpError(
            StatusCode::FORBIDDEN,
            "this is served to this machine alone".to_owned(),
        )
        .into_response();
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    headers.insert(header::X_FRAME_OPTIONS, HeaderValue::from_static("DENY"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}

fn html(page: impl Into<axum::body::Body>) -> Response {
    ([(header::CONTENT_TYPE, "text/html; charset=utf-8")], page.into()).into_response()
}

/// A run of the store by its whole id: unlike on the command line, nothing else names one here.
fn run(shown: &ServedStore, id: &str) -> Result<RunFolder, HttpError> {
    let folder = shown
        .store
        .list_folders()?
        .into_iter()
        .find(|folder| folder.time_and_id().is_some_and(|(_, known)| known == id))
        .ok_or_else(|| HttpError(StatusCode::NOT_FOUND, "there is no such run".to_owned()))?;
    folder.check_for_links()?;
    Ok(folder)
}

async fn index(State(shown): State<Arc<ServedStore>>) -> Answer {
    Ok(html(report::store::store(&shown.store, shown.matrix.is_some())?))
}

async fn serve_page(State(shown): State<Arc<ServedStore>>, Path(id): Path<String>) -> Answer {
    let folder = run(&shown, &id)?;
    if !folder.report_path().is_file() {
        folder.write_reports(&folder.read_evidence()?)?;
    }
    let page = std::fs::read(folder.report_path()).map_err(|error| {
        HttpError(
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("cannot read the report: {error}"),
        )
    })?;
    Ok(html(page))
}

/// The stored page links to files, so this renders one that links to routes.
async fn serve_hunt(State(shown): State<Arc<ServedStore>>, Path(id): Path<String>) -> Answer {
    let hunt = HuntFolder::all(shown.store.root())
        .into_iter()
        .find(|hunt| hunt.id() == id)
        .ok_or_else(|| HttpError(StatusCode::NOT_FOUND, "there is no such hunt".to_owned()))?;
    hunt.check_for_links()?;
    Ok(html(report::hunt::render(
        &hunt,
        &hunt.read()?,
        Location::Served,
    )?))
}

async fn serve_archive(State(shown): State<Arc<ServedStore>>, Path(id): Path<String>) -> Answer {
    let folder = run(&shown, &id)?;
    let mut zip = std::io::Cursor::new(Vec::new());
    folder.export(&mut zip)?;
    let name: String = folder
        .archive_name()
        .to_string_lossy()
        .chars()
        .filter(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'))
        .collect();
    let disposition = format!("attachment; filename=\"{name}\"");
    let headers = [
        (header::CONTENT_TYPE, "application/zip".to_owned()),
        (header::CONTENT_DISPOSITION, disposition),
    ];
    Ok((headers, zip.into_inner()).into_response())
}

async fn compare(State(shown): State<Arc<ServedStore>>, RawQuery(query): RawQuery) -> Answer {
    let query = query.unwrap_or_default();
    let ids: Vec<&str> = query
        .split('&')
        .filter_map(|part| part.strip_prefix("run="))
        .collect();
    let [one, other] = ids[..] else {
        let problem = format!("two runs are compared, and {} are ticked", ids.len());
        return Err(HttpError(StatusCode::BAD_REQUEST, problem));
    };
    let evidence = |id| -> Result<_, HttpError> { Ok(run(&shown, id)?.read_evidence()?) };
    Ok(html(report::store::compare(&evidence(one)?, &evidence(other)?)?))
}

fn read_matrix(path: &std::path::Path) -> Result<String, HttpError> {
    let lines = std::fs::read_to_string(path).map_err(|error| {
        HttpError(
            StatusCode::NOT_FOUND,
            format!("{}: cannot read it: {error}", path.display()),
        )
    })?;
    Ok(report::store::render_matrix(&lines)?)
}

async fn serve_matrix(State(shown): State<Arc<ServedStore>>) -> Answer {
    match &shown.matrix {
        Some(path) => Ok(html(read_matrix(path)?)),
        None => Err(HttpError(
            StatusCode::NOT_FOUND,
            "no matrix is shown: `perjury matrix --json > FILE`, then `perjury serve --matrix FILE`"
                .to_owned(),
        )),
    }
}
