//! Type-erased background jobs, so that one non-generic scheduler can run them all. A generic
//! scheduler would be compiled again for each job, together with its maps and Tokio's task code.

use crate::{Job, Next, StepError, Wakeup};
use futures::future::BoxFuture;
use std::{any::Any, cmp::Ordering, fmt::Display, sync::Arc, time::Duration};

/// A [`Job::Item`] of any job.
pub(crate) type Item = Arc<dyn ErasedItem>;

/// A [`Job::Scratch`] of any job. `None` stands for its default.
pub(crate) type Scratch = Option<Box<dyn Any + Send>>;

pub(crate) trait ErasedItem: Any + Display + Send + Sync {
    fn compare(&self, other: &dyn Any) -> Ordering;
}

impl<T: Ord + Any + Display + Send + Sync> ErasedItem for T {
    fn compare(&self, other: &dyn Any) -> Ordering {
        self.cmp(downcast(other))
    }
}

impl Ord for dyn ErasedItem {
    fn cmp(&self, other: &Self) -> Ordering {
        self.compare(other)
    }
}

impl PartialOrd for dyn ErasedItem {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for dyn ErasedItem {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for dyn ErasedItem {}

pub(crate) fn erase(item: impl ErasedItem) -> Item {
    Arc::new(item)
}

#[expect(clippy::expect_used, reason = "each job has a schedule of its own")]
fn downcast<T: Any>(item: &dyn Any) -> &T {
    item.downcast_ref().expect("an item of this job")
}

/// The object-safe form of [`Job`].
pub(crate) trait ErasedJob: Send + Sync {
    fn name(&self) -> &'static str;
    fn concurrency(&self) -> usize;
    fn step_timeout(&self) -> Duration;
    fn all_items(&self) -> Vec<Item>;
    fn woken_items(&self, wakeup: Wakeup) -> Vec<Item>;
    fn dependency_of(&self, item: &Item) -> String;
    fn run<'a>(
        &'a self,
        item: &'a Item,
        scratch: Scratch,
    ) -> BoxFuture<'a, (Result<Next, StepError>, Scratch)>;
}

impl<J: Job> ErasedJob for J {
    fn name(&self) -> &'static str {
        J::NAME
    }

    fn concurrency(&self) -> usize {
        J::CONCURRENCY
    }

    fn step_timeout(&self) -> Duration {
        J::STEP_TIMEOUT
    }

    fn all_items(&self) -> Vec<Item> {
        self.items().into_iter().map(erase).collect()
    }

    fn woken_items(&self, wakeup: Wakeup) -> Vec<Item> {
        self.woken_by(wakeup).into_iter().map(erase).collect()
    }

    fn dependency_of(&self, item: &Item) -> String {
        self.dependency(downcast(&**item))
    }

    fn run<'a>(
        &'a self,
        item: &'a Item,
        scratch: Scratch,
    ) -> BoxFuture<'a, (Result<Next, StepError>, Scratch)> {
        let item: &J::Item = downcast(&**item);
        Box::pin(async move {
            let mut scratch: Box<J::Scratch> =
                scratch.and_then(|scratch| scratch.downcast().ok()).unwrap_or_default();
            let result = self.step(item, &mut scratch).await;
            (result, Some(scratch as Box<dyn Any + Send>))
        })
    }
}
