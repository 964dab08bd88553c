//! The load options of a [`Test`].

use std::sync::Arc;

use super::client::Client;
use super::client_threads::ClientThreads;
use super::test::Test;

impl Test {
    /// Pads values to varying sizes up to this one, from 32 bytes to 16 MiB. A [`Client`] then gets strings in place of the
    /// integers, and has to return them unchanged.
    pub fn value_size(mut self, bytes: u32) -> Self {
        self.spec.load.value_size = Some(bytes);
        self
    }

    /// The percentage of updates that are deletes, in the workloads `cas` and `watch`; at most 50.
    pub fn deletes(mut self, percent: u32) -> Self {
        self.spec.load.deletes = Some(percent.saturating_mul(10));
        self
    }

    /// Whether operations come in short bursts, trickles and idle gaps, at the same mean rate. Default: off.
    pub fn bursts(mut self, is_on: bool) -> Self {
        self.spec.load.bursts = Some(is_on.into());
        self
    }

    /// Lets this many clients share each connection, and send without waiting for each other. It needs the Redis protocol, a
    /// driver that supports it, or [`Test::multiplexed_client`].
    pub fn pipeline(mut self, clients: u32) -> Self {
        self.spec.load.pipeline = Some(clients);
        self
    }

    /// Like [`Test::client`], for a library whose connections are cloneable handles that take concurrent requests.
    ///
    /// With [`Test::pipeline`], the clients that share a connection run on one thread, and each operation gets a clone. The
    /// client therefore must not block.
    pub fn multiplexed_client(mut self, client: impl Client<Connection: Clone>) -> Self {
        self.client = Some(Arc::new(ClientThreads::multiplexed(client)));
        self
    }
}
