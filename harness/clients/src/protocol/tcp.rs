//! TCP connections with a deadline, for gRPC and text lines.

use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::{Instant, timeout_at};

pub(super) fn runtime() -> Result<Runtime, String> {
    Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())
}

pub(super) async fn connect(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Closes a connection without a reset, which the kernel would send for any data that is not read. So a background thread reads
/// until the server closes its side too, or until the limit.
pub fn close(stream: std::net::TcpStream, limit: Duration) {
    static READER: LazyLock<Option<Handle>> = LazyLock::new(|| {
        let runtime = runtime().ok()?;
        let handle = runtime.handle().clone();
        std::thread::spawn(move || runtime.block_on(std::future::pending::<()>()));
        Some(handle)
    });
    // This fails if the server has reset the connection.
    if let (Some(reader), Ok(()), Ok(())) = (
        &*READER,
        stream.shutdown(Shutdown::Write),
        stream.set_nonblocking(true),
    ) {
        reader.spawn(async move {
            let mut stream = TcpStream::from_std(stream)?;
            before(
                Instant::now() + limit,
                tokio::io::copy(&mut stream, &mut tokio::io::sink()),
            )
            .await
            .map_err(io::Error::other)
        });
    }
}

/// Runs a step until the deadline. The error is as the history has it.
pub(super) async fn before<T>(
    deadline: Instant,
    step: impl Future<Output = io::Result<T>>,
) -> Result<T, String> {
    let result = timeout_at(deadline, step).await;
    result
        .unwrap_or_else(|elapsed| Err(elapsed.into()))
        .map_err(|error| describe(&error))
}

pub(super) fn describe(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::TimedOut => "timeout".to_owned(),
        ErrorKind::ConnectionRefused => "connection-refused".to_owned(),
        ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof => {
            "connection-reset".to_owned()
        }
        _ => super::with_certificate_hint(error.to_string()),
    }
}
