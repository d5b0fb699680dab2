//! Limits the retries of a failed login. kubectl reruns the credential plugin for each request,
//! which may open a browser or count towards locking the account.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::upstream::FetchError;

/// The pauses before the retries. kubectl renews an expired token only after a 401.
const PAUSES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(30)];
/// The timeout of a request. It is longer than the default wait in an APF queue.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout until a login has succeeded, which may need a person to act.
const LOGIN_TIMEOUT: Duration = Duration::from_mins(5);

#[derive(Default)]
enum LoginState {
    #[default]
    Untried,
    Accepted,
    Failed {
        why: String,
        retries: usize,
        at: Instant,
    },
}

#[derive(Default)]
pub(crate) struct Login {
    state: Mutex<LoginState>,
    is_asked_for: AtomicBool,
}

impl Login {
    /// Allows one more attempt, if the last has failed.
    pub(crate) fn ask_again(&self) {
        let has_failed =
            self.state.try_lock().is_ok_and(|it| matches!(*it, LoginState::Failed { .. }));
        self.is_asked_for.store(has_failed, Ordering::Relaxed);
    }

    /// The error of the last attempt, if that has failed.
    pub(crate) async fn failure(&self) -> Option<FetchError> {
        match &*self.state.lock().await {
            LoginState::Failed { why, .. } => Some(FetchError::Login(why.clone())),
            LoginState::Untried | LoginState::Accepted => None,
        }
    }

    /// Sends a request, unless the login has failed and no retry is due. Requests are sent one at a
    /// time until one ends with neither a login failure nor a timeout.
    pub(crate) async fn guard<T>(
        &self,
        request: impl Future<Output = Result<T, FetchError>>,
    ) -> Result<T, FetchError> {
        let within =
            async |limit| timeout(limit, request).await.unwrap_or(Err(FetchError::Timeout(limit)));
        let failed = |why: &String, retries| LoginState::Failed {
            why: why.clone(),
            retries,
            at: Instant::now(),
        };

        let mut state = self.state.lock().await;
        let retries = match &*state {
            LoginState::Accepted => {
                drop(state);
                let response = within(TIMEOUT).await;
                if let Err(FetchError::Login(why)) = &response {
                    *self.state.lock().await = failed(why, 0);
                }
                return response;
            }
            LoginState::Untried => 0,
            LoginState::Failed { why, retries, at } => {
                let is_due = PAUSES.get(*retries).is_some_and(|pause| at.elapsed() >= *pause);
                if !self.is_asked_for.swap(false, Ordering::Relaxed) && !is_due {
                    return Err(FetchError::Login(why.clone()));
                }
                retries + 1
            }
        };

        let response = within(LOGIN_TIMEOUT).await;
        *state = match &response {
            Err(FetchError::Login(why)) => failed(why, retries),
            Err(FetchError::Timeout(_)) => LoginState::Untried,
            _ => LoginState::Accepted,
        };
        response
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failed_login_is_retried_twice_and_then_only_on_request() {
        let login = Login::default();
        let sent = Cell::new(0);
        let sent_in_an_hour = async |is_accepted: bool| {
            let request = async || {
                sent.set(sent.get() + 1);
                tokio::task::yield_now().await;
                is_accepted.then_some(()).ok_or(FetchError::Login("expired".to_owned()))
            };
            for _ in 0..3600 {
                drop(tokio::join!(login.guard(request()), login.guard(request())));
                tokio::time::advance(Duration::from_secs(1)).await;
            }
            sent.take()
        };
        assert_eq!(sent_in_an_hour(false).await, 3);
        login.ask_again();
        assert_eq!(sent_in_an_hour(false).await, 1);
        login.ask_again();
        assert_eq!(sent_in_an_hour(true).await, 7200);
        assert_eq!(sent_in_an_hour(false).await, 2 + 2);
    }
}
