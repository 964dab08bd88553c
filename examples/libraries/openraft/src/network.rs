//! openraft's network, on the simulator's.

use openraft::error::{Infallible, InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, RaftNetwork, RaftNetworkFactory, Vote};
use perjury_sim::{AsyncContext, NodeId};
use serde::{Deserialize, Serialize};

use crate::{Node, Types};

type RpcResult<T, E = Infallible> = Result<T, RPCError<u64, EmptyNode, RaftError<u64, E>>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
    Snapshot(InstallSnapshotRequest<Types>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(clippy::enum_variant_names, reason = "traces show only the variant")]
pub enum Reply {
    /// Shared, because it is not `Clone`.
    AppendReply(std::sync::Arc<AppendEntriesResponse<u64>>),
    VoteReply(VoteResponse<u64>),
    SnapshotReply(Result<Vote<u64>, RaftError<u64, InstallSnapshotError>>),
}

pub struct Network(pub AsyncContext<Node>);

pub struct Peer {
    cx: AsyncContext<Node>,
    id: u64,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, _: &EmptyNode) -> Peer {
        Peer {
            cx: self.0.clone(),
            id,
        }
    }
}

impl Peer {
    async fn call(&self, message: Message, option: RPCOption) -> Result<Reply, NetworkError> {
        let reply = self
            .cx
            .call(NodeId(self.id as u16), message, option.hard_ttl())
            .await;
        reply.map_err(|error| NetworkError::new(&error))
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<u64>> {
        use AppendEntriesResponse::*;
        let Reply::AppendReply(reply) = self.call(Message::Append(request), option).await? else {
            unreachable!()
        };
        Ok(match *reply {
            Success => Success,
            PartialSuccess(last) => PartialSuccess(last),
            Conflict => Conflict,
            HigherVote(vote) => HigherVote(vote),
        })
    }

    async fn vote(&mut self, request: VoteRequest<u64>, option: RPCOption) -> RpcResult<VoteResponse<u64>> {
        let Reply::VoteReply(reply) = self.call(Message::Vote(request), option).await? else {
            unreachable!()
        };
        Ok(reply)
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        let Reply::SnapshotReply(reply) = self.call(Message::Snapshot(request), option).await? else {
            unreachable!()
        };
        let vote = reply.map_err(|error| RemoteError::new(self.id, error))?;
        Ok(InstallSnapshotResponse { vote })
    }
}
