//! Makes the scheduling of Raft's tasks repeatable in the simulator.
//!
//! tokio has two sources of randomness, and only its unstable API can seed them. `select!` polls its
//! branches in a random order, so every `select!` in this module's parent is `biased`. A `watch`
//! channel wakes its receivers in a random order, so every future that waits on one is wrapped in
//! [`in_order`]. Outside the simulator, the wrapper has no effect.

#[cfg(any(debug_assertions, feature = "simulation"))]
pub use simulated::{in_order, wake_deferred, with_wake_order};

/// Returns the future unchanged.
#[cfg(not(any(debug_assertions, feature = "simulation")))]
pub(super) fn in_order<F: Future>(future: F) -> F {
    future
}

/// Spawns a task that may wait on a `watch` channel.
pub(super) fn spawn_in_order(task: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(in_order(task));
}

#[cfg(any(debug_assertions, feature = "simulation"))]
mod simulated {
    use std::cell::RefCell;
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use std::task::{Context, Wake, Waker};

    #[derive(Default)]
    struct WakeOrder {
        /// The number of wrapped futures that have been polled.
        futures: u64,
        /// The tasks to wake, by the number of their future.
        woken: BTreeMap<u64, Waker>,
    }

    thread_local! {
        static ORDER: RefCell<Option<WakeOrder>> = const { RefCell::new(None) };
    }

    /// Runs `work` with the wake-ups of [`in_order`] futures deferred in this thread.
    pub fn with_wake_order<T>(work: impl FnOnce() -> T) -> T {
        let outer = ORDER.replace(Some(WakeOrder::default()));
        let result = work();
        drop(ORDER.replace(outer));
        result
    }

    /// Performs the deferred wake-ups, oldest future first. Returns whether there were any.
    pub fn wake_deferred() -> bool {
        let woken = ORDER.with_borrow_mut(|order| Some(std::mem::take(&mut order.as_mut()?.woken)));
        let woken = woken.unwrap_or_default();
        let is_any = !woken.is_empty();
        woken.into_values().for_each(Waker::wake);
        is_any
    }

    struct DeferredWaker {
        number: u64,
        task: Waker,
    }

    impl Wake for DeferredWaker {
        fn wake(self: Arc<Self>) {
            let replaced = ORDER.with_borrow_mut(|order| {
                order.as_mut()?.woken.insert(self.number, self.task.clone())
            });
            drop(replaced);
        }
    }

    /// Runs a future. Inside [`with_wake_order`], it is woken only by [`wake_deferred`].
    pub async fn in_order<F: Future>(future: F) -> F::Output {
        let number = ORDER.with_borrow_mut(|order| {
            let order = order.as_mut()?;
            order.futures += 1;
            Some(order.futures)
        });
        let mut future = std::pin::pin!(future);
        let Some(number) = number else {
            return future.await;
        };
        let mut deferred = None;
        std::future::poll_fn(|context| {
            let waker = deferred.get_or_insert_with(|| {
                let task = context.waker().clone();
                Waker::from(Arc::new(DeferredWaker { number, task }))
            });
            future.as_mut().poll(&mut Context::from_waker(waker))
        })
        .await
    }
}
