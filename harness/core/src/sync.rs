//! Locks that outlive a panic of their holder: healing and recording must go on after one.

use std::sync::{Mutex, MutexGuard, PoisonError};

pub trait Lock<T> {
    /// Locks it, also if it is poisoned.
    fn locked(&self) -> MutexGuard<'_, T>;
}

impl<T> Lock<T> for Mutex<T> {
    fn locked(&self) -> MutexGuard<'_, T> {
        self.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
