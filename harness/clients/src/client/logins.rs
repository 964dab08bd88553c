//! The latest login of each client.
//!
//! The attempts of an idempotent operation overlap, and so have threads of their own. A service recognizes a resend only if it comes
//! from the same user, and perhaps from the same session. So each attempt works on a copy of its client's login.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use perjury_runtime::Instant;
use serde_json::Value as Json;

use crate::message::{Request, Response};
use crate::protocol::http::Jar;

/// The least time between two logins. Any error of a request may be about its session, and a lasting one looks the same.
const PAUSE: Duration = Duration::from_secs(1);

/// What a client has from its login.
#[derive(Debug, Default)]
pub(super) struct Login {
    /// Its connections share it.
    pub jar: Jar,
    /// The values that the login has kept.
    pub kept: Json,
    /// When it last tried to log in, with the response if the service rejected that.
    pub last_try: Option<(Instant, Option<Response>)>,
    /// How long that try took.
    pub took: Duration,
    /// The number of restarts before that try.
    pub restarts: u32,
    /// The number of tries.
    tries: u64,
}

impl Login {
    pub fn may_renew(&self) -> bool {
        self.last_try.as_ref().is_none_or(|(at, _)| at.elapsed() >= PAUSE)
    }

    pub fn swap_session(&mut self, other: &mut Self) {
        self.jar.swap(&other.jar);
        std::mem::swap(&mut self.kept, &mut other.kept);
    }

    pub fn copy_from(&mut self, other: &Self) {
        self.jar.copy_from(&other.jar);
        self.kept.clone_from(&other.kept);
        self.last_try.clone_from(&other.last_try);
        (self.took, self.restarts, self.tries) = (other.took, other.restarts, other.tries);
    }
}

#[derive(Debug, Default)]
struct Latest {
    login: Login,
    is_being_renewed: bool,
}

/// Clones share their logins.
#[derive(Clone, Debug, Default)]
pub struct Logins(Arc<Mutex<HashMap<usize, Latest>>>, Arc<Mutex<Option<Request>>>);

impl Logins {
    fn with<T>(&self, client: usize, act: impl FnOnce(&mut Latest) -> T) -> T {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        act(all.entry(client).or_default())
    }

    /// The last read of any client that found something.
    pub(super) fn known_read(&self) -> MutexGuard<'_, Option<Request>> {
        self.1.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Copies a client's login, unless another thread is renewing it. If it has no session, the caller has to renew it and `save` that.
    pub(super) fn load(&self, client: usize, copy: &mut Login) -> bool {
        self.with(client, |latest| {
            if latest.is_being_renewed {
                return false;
            }
            latest.is_being_renewed = !latest.login.jar.has_session();
            latest.login.tries += u64::from(latest.is_being_renewed);
            copy.copy_from(&latest.login);
            true
        })
    }

    /// Sends requests with the cookies of a client that has no login. A late attempt that got no cookie leaves newer ones alone.
    pub(super) fn with_cookies<T>(&self, client: usize, jar: &Jar, send: impl FnOnce() -> T) -> T {
        self.with(client, |latest| jar.copy_from(&latest.login.jar));
        let (before, result) = (jar.updates(), send());
        if jar.updates() != before {
            self.with(client, |latest| latest.login.jar.copy_from(jar));
        }
        result
    }

    /// Stores the changes to a copy, unless a later login has begun.
    pub(super) fn save(&self, client: usize, copy: &Login) {
        self.with(client, |latest| {
            if latest.login.tries == copy.tries {
                latest.login.copy_from(copy);
                latest.is_being_renewed = false;
            }
        });
    }
}
