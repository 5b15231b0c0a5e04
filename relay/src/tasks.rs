//! Tasks that serve clients, limited in number and shared fairly between their sources.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};

use tokio::task::{AbortHandle, Id, JoinSet};

use crate::{
    shares::{Full, Shares},
    source::Source,
};

/// The running tasks. A task that is evicted for another is aborted.
#[derive(Debug)]
pub(crate) struct Tasks<T> {
    running: JoinSet<T>,
    slots: Arc<Mutex<Slots>>,
}

/// A handle with which a task changes the source to which it counts.
#[derive(Debug)]
pub(crate) struct Permit(Arc<Mutex<Slots>>);

/// Slots of a scarcer resource, which some of the tasks need for a while, such as memory for a
/// large upload. A task that is evicted for another source is aborted.
#[derive(Clone, Debug)]
pub(crate) struct SlotPool(Arc<Mutex<Slots>>);

/// A slot that a task occupies until it drops this value.
#[derive(Debug)]
pub(crate) struct SlotGuard {
    pool: SlotPool,
    task: Id,
}

#[derive(Debug)]
struct Slots {
    shares: Shares<Id>,
    tasks: HashMap<Id, (AbortHandle, Source)>,
}

impl<T: Send + 'static> Tasks<T> {
    pub(crate) fn new(capacity: usize, per_source: usize) -> Self {
        Self {
            running: JoinSet::new(),
            slots: Slots::new(capacity, per_source),
        }
    }

    /// Returns whether another task of this source may run.
    pub(crate) fn has_room_for(&self, source: Source) -> bool {
        lock(&self.slots).shares.room_for(source).is_ok()
    }

    /// Runs a task, unless the limit of its source is reached.
    pub(crate) fn spawn<F>(&mut self, source: Source, task: impl FnOnce(Permit) -> F) -> Result<(), Full>
    where
        F: Future<Output = T> + Send + 'static,
    {
        // Keep the lock until the task is registered, because the task may call `Permit::move_to`
        // at once.
        let mut slots = lock(&self.slots);
        let task = self.running.spawn(task(Permit(Arc::clone(&self.slots))));
        slots.take(task.clone(), source).inspect_err(|_| task.abort())
    }

    /// Returns the number of running tasks.
    pub(crate) fn len(&self) -> usize {
        self.running.len()
    }

    /// Returns the result of the next task that completes. Pending also if no task runs.
    pub(crate) fn poll_join_next(&mut self, cx: &mut Context<'_>) -> Poll<T> {
        while let Poll::Ready(Some(joined)) = self.running.poll_join_next_with_id(cx) {
            let (id, result) = match joined {
                Ok((id, result)) => (id, Some(result)),
                Err(error) => (error.id(), None),
            };
            lock(&self.slots).free(id);
            if let Some(result) = result {
                return Poll::Ready(result);
            }
        }
        Poll::Pending
    }
}

impl Permit {
    /// Counts the calling task to another source. If the limit of that source is reached, the task
    /// is aborted.
    pub(crate) fn move_to(&self, source: Source) -> Result<(), Full> {
        let mut slots = lock(&self.0);
        // The task is missing if it has just been evicted.
        let (task, _) = slots.free(tokio::task::id()).ok_or(Full)?;
        slots.take(task.clone(), source).inspect_err(|_| task.abort())
    }

    /// Like [`Self::move_to`], but if the limit is reached, the task keeps its permit and runs on.
    pub(crate) fn try_move_to(&self, source: Source) -> Result<(), Full> {
        let mut slots = lock(&self.0);
        let (task, before) = slots.free(tokio::task::id()).ok_or(Full)?;
        slots.take(task.clone(), source).or_else(|full| {
            // This succeeds: the slot has just become free.
            slots.take(task, before)?;
            Err(full)
        })
    }

    /// Returns whether three quarters of the tasks' capacity are in use.
    pub(crate) fn is_crowded(&self) -> bool {
        lock(&self.0).shares.is_crowded()
    }

    /// Takes a slot for the calling task.
    pub(crate) fn acquire_slot(&self, pool: &SlotPool, source: Source) -> Result<SlotGuard, Full> {
        let id = tokio::task::id();
        let (task, _) = lock(&self.0).tasks.get(&id).cloned().ok_or(Full)?;
        lock(&pool.0).take(task, source)?;
        Ok(SlotGuard {
            pool: pool.clone(),
            task: id,
        })
    }
}

impl SlotPool {
    pub(crate) fn new(capacity: usize, per_source: usize) -> Self {
        Self(Slots::new(capacity, per_source))
    }
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        lock(&self.pool.0).free(self.task);
    }
}

impl Slots {
    fn new(capacity: usize, per_source: usize) -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self {
            shares: Shares::new(capacity, per_source),
            tasks: HashMap::new(),
        }))
    }

    fn take(&mut self, task: AbortHandle, source: Source) -> Result<(), Full> {
        if let Some(evicted) = self.shares.take(task.id(), source)?
            && let Some((evicted, _)) = self.tasks.remove(&evicted)
        {
            evicted.abort();
        }
        self.tasks.insert(task.id(), (task, source));
        Ok(())
    }

    fn free(&mut self, id: Id) -> Option<(AbortHandle, Source)> {
        self.shares.free(&id);
        self.tasks.remove(&id)
    }
}

fn lock(slots: &Mutex<Slots>) -> MutexGuard<'_, Slots> {
    // No code panics while it holds the lock, so the data is valid even if the lock is poisoned.
    slots.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::{future::poll_fn, net::IpAddr};

    use super::*;

    fn source(address: &str) -> Source {
        Source::from(address.parse::<IpAddr>().unwrap())
    }

    #[tokio::test]
    async fn tasks_are_evicted_for_other_sources_and_free_their_permits() {
        let mut tasks = Tasks::new(2, 2);
        let [greedy, other] = ["198.51.100.7", "198.51.100.8"].map(source);
        for _ in 0..2 {
            tasks.spawn(greedy, |_| std::future::pending::<()>()).unwrap();
        }
        assert!(tasks.spawn(greedy, |_| std::future::pending()).is_err());
        for _ in 0..5 {
            tasks.spawn(other, |_| async {}).unwrap();
            poll_fn(|cx| tasks.poll_join_next(cx)).await;
        }
        assert_eq!(lock(&tasks.slots).shares.len(), 1, "one task was evicted");
        tasks.spawn(greedy, |_| std::future::pending()).unwrap();
    }

    #[tokio::test]
    async fn a_task_counts_to_the_source_that_it_moves_to() {
        let mut tasks = Tasks::new(10, 1);
        let [proxy, client] = ["127.0.0.1", "198.51.100.7"].map(source);
        let claim = move |permit: Permit| async move {
            let is_admitted = permit.move_to(client).is_ok();
            // A task without a permit is aborted at this point.
            tokio::task::yield_now().await;
            is_admitted
        };
        tasks.spawn(proxy, claim).unwrap();
        assert!(poll_fn(|cx| tasks.poll_join_next(cx)).await);
        tasks.spawn(client, |_| std::future::pending()).unwrap();
        tasks.spawn(proxy, claim).unwrap();
        let joined = tasks.running.join_next().await.unwrap();
        assert!(joined.unwrap_err().is_cancelled());
    }

    #[tokio::test]
    async fn a_task_that_may_not_move_keeps_its_permit() {
        let mut tasks = Tasks::new(10, 1);
        let [proxy, client] = ["127.0.0.1", "198.51.100.7"].map(source);
        tasks.spawn(client, |_| std::future::pending()).unwrap();
        let moves = |permit: Permit| async move {
            let moved = permit.try_move_to(client);
            tokio::task::yield_now().await;
            moved.is_ok()
        };
        tasks.spawn(proxy, moves).unwrap();
        assert!(!poll_fn(|cx| tasks.poll_join_next(cx)).await);
    }

    #[tokio::test]
    async fn a_slot_is_free_again_when_its_task_drops_it() {
        let mut tasks = Tasks::new(10, 10);
        let pool = SlotPool::new(1, 1);
        let client = source("198.51.100.7");
        for _ in 0..2 {
            let pool = pool.clone();
            let acquire = |permit: Permit| async move {
                let first = permit.acquire_slot(&pool, client);
                first.is_ok()
            };
            tasks.spawn(client, acquire).unwrap();
            assert!(poll_fn(|cx| tasks.poll_join_next(cx)).await);
        }
        assert_eq!(lock(&pool.0).shares.len(), 0);
    }
}
