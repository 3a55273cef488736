//! This host's clock. Decisions use the time of the command bus.

use std::time::SystemTime;
use strongroom_domain::Timestamp;

pub fn now() -> Timestamp {
    SystemTime::now().into()
}
