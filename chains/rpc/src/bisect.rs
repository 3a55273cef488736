//! Finds the block in which something happened, from the chain's state at a few heights.

use crate::NodeError;

/// Returns the lowest height from which `holds` is true, given that it is at `known`.
///
/// This is an exponential search. Its cost is logarithmic in the distance from `known`, and it looks
/// at most twice as far back, so a recent event needs no archive node.
pub(crate) async fn first_height<F: Future<Output = Result<bool, NodeError>>>(
    known: u64,
    holds: impl Fn(u64) -> F,
) -> Result<u64, NodeError> {
    let (mut low, mut high, mut stride) = (0_u64, known, 1_u64);
    while low < high {
        let probe = high.saturating_sub(stride).max(low.midpoint(high));
        if holds(probe).await? {
            high = probe;
            stride = stride.saturating_mul(2);
        } else {
            low = probe.saturating_add(1);
        }
    }
    Ok(high)
}

#[cfg(test)]
mod tests {
    use super::first_height;
    use std::{cell::Cell, future::ready};

    #[tokio::test]
    async fn the_cost_depends_on_the_distance_and_not_on_the_height() {
        const TIP: u64 = 300_000_000;
        for distance in (0..70).chain([5_000, TIP]) {
            let probes = Cell::new(0_u32);
            let holds = |height: u64| {
                probes.set(probes.get() + 1);
                assert!(TIP - height <= 2 * distance + 1);
                ready(Ok(height >= TIP - distance))
            };
            assert_eq!(first_height(TIP, holds).await, Ok(TIP - distance));
            assert!(probes.get() <= 2 * (distance + 1).ilog2() + 2, "{distance}");
        }
    }
}
