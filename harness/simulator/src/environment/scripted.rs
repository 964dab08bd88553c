//! Client operations, operator requests and changes of the network and disk profile in a scripted run ([`crate::script`]).

use perjury_systems::api::Request;
use perjury_systems::replica::Replica;

use super::{ADMIN_TICKETS, Alarm, Environment};

impl<R: Replica> Environment<R> {
    /// Schedules the script's operator requests, profile changes and end.
    pub(super) fn begin_script(&mut self) {
        let Some(script) = &self.script else {
            return;
        };
        for (place, asked) in script.requests.iter().enumerate() {
            self.world.set_alarm(asked.at_ns, Alarm::Request { place });
        }
        self.world.set_alarm(script.ends_ns, Alarm::End);
        if let Some((from, until)) = script.disturbances_ns {
            self.world.set_alarm(from, Alarm::NetworkProfile { bad: true });
            self.world.set_alarm(until, Alarm::NetworkProfile { bad: false });
        }
    }

    /// The response is ignored.
    pub(super) fn send_scripted_request(&mut self, place: usize) {
        let Some(asked) = self.script.as_ref().and_then(|script| script.requests.get(place)) else {
            return;
        };
        let mut request = Request::new(None, asked.command.clone());
        (request.wish.w, request.wish.r) = asked.quorums.unzip();
        self.world
            .plan_request(self.world.now(), asked.node, ADMIN_TICKETS, request);
    }
}
