//! The `occupy` action: a phantom request that takes all seats of a priority level.

use std::sync::Arc;
use std::time::Duration;

use apf::controller::{FlowController, NotOccupied};
use apf::gate::{RequestDescription, RequestDetails};

/// The retry interval for a priority level that is busy or was just created.
const RETRY: Duration = Duration::from_millis(10);

/// The phantom request. The string is its FlowSchema name and user name in APF dumps and metrics.
struct Phantom(String);

impl RequestDetails for Phantom {
    fn describe(&self) -> RequestDescription {
        RequestDescription { user_name: self.0.clone(), ..RequestDescription::default() }
    }
}

/// Occupies a level until the future is dropped. `report` gets the error of each failed attempt,
/// and `Ok` once the level is occupied.
pub(crate) async fn keep(
    controller: Option<Arc<FlowController>>,
    fault: String,
    level: String,
    report: impl Fn(Result<(), String>),
) {
    let Some(controller) = controller else {
        return report(Err("API Priority and Fairness is off".to_owned()));
    };
    let name = format!("fault:{fault}");
    report(Err(NotOccupied::Busy.to_string()));
    loop {
        match controller.occupy(&level, &name, Arc::new(Phantom(name.clone()))).await {
            Ok(_seats) => {
                report(Ok(()));
                return std::future::pending().await;
            }
            Err(why) => report(Err(why.to_string())),
        }
        tokio::time::sleep(RETRY).await;
    }
}
