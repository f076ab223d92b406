//! One thread under ptrace(2). Each call fails with `ESRCH` once the thread has ended.
#![expect(unsafe_code, reason = "ptrace(2) has no safe wrapper")]

use std::{io, mem, ptr};

use rustix::{
    io::Errno,
    process::{Pid, WaitOptions, waitpid},
};

const ALL_THREADS: WaitOptions = WaitOptions::from_bits_retain(libc::__WALL.cast_unsigned());

#[derive(Clone, Copy)]
pub struct Registers {
    pub general: libc::user_regs_struct,
    floating: libc::user_fpregs_struct,
}

/// The thread is stopped between the calls, and runs on when this is dropped.
pub struct Tracee {
    pub thread: i32,
}

impl Tracee {
    /// The thread must be stopped already, or about to stop. The kernel then reports that stop.
    pub fn seize(thread: i32) -> io::Result<Self> {
        let tracee = Self { thread };
        tracee.request(libc::PTRACE_SEIZE, 0, 0)?;
        while let Some(signal) = tracee.wait()? {
            tracee.resume(signal)?;
        }
        Ok(tracee)
    }

    /// Also reaps a thread that was killed, without which its process could not end.
    pub fn require_alive(&self) -> io::Result<()> {
        match waitpid(
            Pid::from_raw(self.thread),
            ALL_THREADS | WaitOptions::NOHANG,
        )? {
            Some((_, status)) if !status.stopped() => Err(Errno::SRCH.into()),
            _ => Ok(()),
        }
    }

    /// Runs the thread until it executes a breakpoint. It gets all other signals.
    pub fn run_to_trap(&self) -> io::Result<Registers> {
        let mut signal = None;
        while signal != Some(libc::SIGTRAP) {
            self.resume(signal.unwrap_or(0))?;
            signal = self.wait()?;
        }
        self.registers()
    }

    /// Waits for the next stop. Returns the signal, if the thread has stopped in order to get one.
    fn wait(&self) -> io::Result<Option<i32>> {
        match waitpid(Pid::from_raw(self.thread), ALL_THREADS)? {
            Some((_, status)) if status.stopped() => {
                let is_event = status.as_raw() >> 16 != 0;
                Ok(status.stopping_signal().filter(|_| !is_event))
            }
            _ => Err(Errno::SRCH.into()),
        }
    }

    fn resume(&self, signal: i32) -> io::Result<()> {
        self.request(libc::PTRACE_CONT, 0, signal.unsigned_abs().into())
    }

    pub fn write_word(&self, address: u64, word: u64) -> io::Result<()> {
        self.request(libc::PTRACE_POKEDATA, address, word)
    }

    pub fn registers(&self) -> io::Result<Registers> {
        // SAFETY: both structs consist of integers.
        let mut registers: Registers = unsafe { mem::zeroed() };
        self.transfer(
            [libc::PTRACE_GETREGS, libc::PTRACE_GETFPREGS],
            &mut registers,
        )?;
        Ok(registers)
    }

    pub fn set_registers(&self, mut registers: Registers) -> io::Result<()> {
        self.transfer(
            [libc::PTRACE_SETREGS, libc::PTRACE_SETFPREGS],
            &mut registers,
        )
    }

    fn transfer(
        &self,
        [general, floating]: [libc::c_uint; 2],
        registers: &mut Registers,
    ) -> io::Result<()> {
        let unused = ptr::null_mut::<libc::c_void>();
        // SAFETY: each request reads or writes one struct of the type that it is given here.
        unsafe {
            checked(libc::ptrace(
                general,
                self.thread,
                unused,
                &raw mut registers.general,
            ))?;
            checked(libc::ptrace(
                floating,
                self.thread,
                unused,
                &raw mut registers.floating,
            ))
        }
    }

    fn request(&self, what: libc::c_uint, address: u64, data: u64) -> io::Result<()> {
        // SAFETY: SEIZE, CONT, POKEDATA and DETACH access no memory of this process.
        checked(unsafe { libc::ptrace(what, self.thread, address, data) })
    }
}

impl Drop for Tracee {
    fn drop(&mut self) {
        // Fails if the thread has ended.
        let _ = self.request(libc::PTRACE_DETACH, 0, 0);
    }
}

fn checked(result: libc::c_long) -> io::Result<()> {
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
