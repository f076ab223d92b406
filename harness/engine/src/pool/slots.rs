//! The state folders and networks of a pool's slots.
//!
//! ```text
//! /run/harness-pool/3.lock   held while any pool of this machine has the number 3
//! STATE/pool/3.lock          held while a pool of this state folder has it, or its lab is being removed
//! STATE/pool/3/              the state folder of the slot's commands; images stay in STATE
//! ```
//!
//! A child learns its number from [`SLOT_VARIABLE`], and moves the lab that it was asked for to that number's
//! network just before bringing it up. The locks are the kernel's, so a folder without one is abandoned.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Instant,
};

use harness_core::exit::Exit;
use harness_lab::state::{IMAGES_VARIABLE, STATE_VARIABLE, StateFolder};
use harness_run::cancel::CancelLevel;
use rustix::{
    fs::{FlockOperation, flock},
    process::{Pid, Signal, kill_process, set_parent_process_death_signal},
};

use super::child::{Child, ChildTask, Finished, HEAL_TIMEOUT, POLL};
pub use crate::lab::slot::{SLOT_VARIABLE, current, relocated, turn_to_come_up};
use crate::{
    failure::{Failure, chain},
    lab::slot::{MAX_NUMBER, name_prefix},
    observer,
};

const MACHINE_LOCKS: &str = "/run/harness-pool";

/// In a child of a pool, requests SIGTERM when the pool dies, so that the run stops and heals.
pub fn end_with_pool() {
    if std::env::var_os(SLOT_VARIABLE).is_some() {
        // If this fails, the run merely continues to its end.
        let _ = set_parent_process_death_signal(Some(Signal::TERM));
    }
}

/// The right to use a slot's number and folder, until dropped.
pub(super) struct Claim {
    number: u32,
    folder: PathBuf,
    images: PathBuf,
    locks: Vec<File>,
}

impl Claim {
    /// `None` if another process has the folder.
    fn of_folder(state: &StateFolder, number: u32) -> Result<Option<Self>, Failure> {
        Ok(try_lock(&pool_folder(state), number)?.map(|lock| Self {
            number,
            folder: pool_folder(state).join(number.to_string()),
            images: state.images().to_owned(),
            locks: vec![lock],
        }))
    }

    pub(super) fn configure(&self, command: &mut Command) {
        command
            .env(SLOT_VARIABLE, self.number.to_string())
            .env(STATE_VARIABLE, &self.folder)
            .env(IMAGES_VARIABLE, &self.images);
    }

    pub(super) fn is_healed(&self) -> bool {
        let ledger = StateFolder::locate(&self.folder).and_then(|state| state.active_ledger());
        matches!(ledger, Ok(None))
    }

    /// `None` if the slot has had no lab.
    pub(super) fn start_removal(&self, forget: bool) -> Result<Option<Child>, Failure> {
        let start = || Child::start(ChildTask::RemoveLab { forget }, Some(self));
        self.folder.exists().then(start).transpose()
    }

    pub(super) fn wait_for_removal(&self, child: Option<Child>) -> Result<(), Failure> {
        let Some(mut child) = child else {
            return Ok(());
        };
        loop {
            match child.poll(CancelLevel::Run) {
                Some(end) => return self.finish_removal(&end.finished),
                None => thread::sleep(POLL),
            }
        }
    }

    pub(super) fn finish_removal(&self, end: &Finished) -> Result<(), Failure> {
        let folder = self.folder.display();
        if end.exit != Exit::Valid {
            return Err(Failure::harness(format!(
                "the lab in {folder} is left (harness lab down tries again): {}",
                end.error
            )));
        }
        fs::remove_dir_all(&self.folder)
            .map_err(|error| Failure::because(&format!("cannot remove {folder}"), &error))
    }

    /// Ends the child of a killed pool if it is still healing or checking.
    fn end_orphan(&self) -> Result<(), Failure> {
        let failed = |error| Failure::harness(chain(&error));
        let state = StateFolder::locate(&self.folder).map_err(failed)?;
        for signal in [Signal::INT, Signal::KILL] {
            let holder = state.holder().map_err(failed)?;
            if let Some(pid) = holder.and_then(|it| Pid::from_raw(it.pid.try_into().ok()?)) {
                // It may have exited meanwhile.
                let _ = kill_process(pid, signal);
            }
            let since = Instant::now();
            while state.holder().map_err(failed)?.is_some() && since.elapsed() < HEAL_TIMEOUT {
                thread::sleep(POLL);
            }
        }
        Ok(())
    }
}

fn pool_folder(state: &StateFolder) -> PathBuf {
    state.root().join("pool")
}

fn try_lock(folder: &Path, number: u32) -> Result<Option<File>, Failure> {
    let path = folder.join(format!("{number}.lock"));
    let file = fs::create_dir_all(folder)
        .and_then(|()| File::create(&path))
        .map_err(|error| Failure::because(&format!("cannot open {}", path.display()), &error))?;
    let locked = flock(&file, FlockOperation::NonBlockingLockExclusive);
    Ok(locked.is_ok().then_some(file))
}

/// Claims the lowest free numbers.
pub(super) fn claim(state: &StateFolder, count: usize) -> Result<Vec<Claim>, Failure> {
    // A killed pool of another state folder holds no lock, but its bridges are still there.
    let interfaces = fs::read_to_string("/proc/self/net/dev").unwrap_or_default();
    let mut claims = Vec::new();
    for number in 1..=MAX_NUMBER {
        if !interfaces.contains(&name_prefix(number))
            && let Some(lock) = try_lock(Path::new(MACHINE_LOCKS), number)?
            && let Some(mut claim) = Claim::of_folder(state, number)?
        {
            claim.locks.push(lock);
            claims.push(claim);
            if claims.len() == count {
                return Ok(claims);
            }
        }
    }
    Err(Failure::usage(format!(
        "jobs: other commands leave room for only {} more labs on this machine; lower --jobs or wait for them",
        claims.len()
    )))
}

/// The numbers of the slots that have a folder, in use or abandoned.
pub fn existing(state: &StateFolder) -> Vec<u32> {
    let entries = fs::read_dir(pool_folder(state)).into_iter().flatten();
    entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect()
}

/// Takes down the labs that killed pools left. `forget` is that of `harness lab down`.
pub fn remove_abandoned(state: &StateFolder, forget: bool) -> Result<(), Failure> {
    for number in existing(state) {
        if let Some(claim) = Claim::of_folder(state, number)? {
            claim.end_orphan()?;
            claim.wait_for_removal(claim.start_removal(forget)?)?;
            observer::note(&format!(
                "removed the lab that a killed command left in {}",
                claim.folder.display()
            ));
        }
    }
    Ok(())
}
