//! Lists of built-in values that a program can add to: systems, workloads, faults and checkers.
//!
//! A list belongs to the process, because names are looked up wherever a flag, a file or a stored run is read.

use std::{
    ptr,
    sync::{Mutex, PoisonError},
};

pub struct Registered<T: 'static> {
    built_in: fn() -> Vec<&'static T>,
    all: Mutex<Option<&'static [&'static T]>>,
}

impl<T> Registered<T> {
    pub const fn new(built_in: fn() -> Vec<&'static T>) -> Self {
        Self {
            built_in,
            all: Mutex::new(None),
        }
    }

    /// The built-in values, then the added ones.
    pub fn all(&self) -> &'static [&'static T] {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.get_or_insert_with(|| (self.built_in)().leak())
    }

    /// Takes a built-in value out, so that a program which is older than it can keep using its name.
    #[doc(hidden)]
    pub fn remove(&self, value: &T) {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let mut list = all.map_or_else(self.built_in, <[_]>::to_vec);
        list.retain(|known| !ptr::eq(*known, value));
        *all = Some(list.leak());
    }

    /// Appends the value, unless this very one is in the list. The caller checks that its name is free.
    pub fn add(&self, value: &'static T) {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let mut list = all.map_or_else(self.built_in, <[_]>::to_vec);
        if !list.iter().any(|known| ptr::eq(*known, value)) {
            list.push(value);
            *all = Some(list.leak());
        }
    }
}
