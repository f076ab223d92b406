//! Makes a goroutine call `time.Sleep`, by the protocol that Go's runtime has for debuggers.
//!
//! The runtime saves the goroutine's state, keeps it on its thread (since Go 1.22), and executes a breakpoint whenever it
//! needs the tracer. The register R12 then says what for. Source: `debugCallV2` in Go's `src/runtime/asm_amd64.s`.

use std::{fs, io, ops::Range};

use harness_core::length;

use super::{
    POLL_INTERVAL,
    tracee::{Registers, Tracee},
};

const READY_FOR_CALL: u64 = 0;
const CALL_RETURNED: u64 = 1;
const RESTORE_REGISTERS: u64 = 16;
const WORD_BYTES: u64 = 8;
/// The value of `orig_rax` outside a system call.
const NO_SYSTEM_CALL: u64 = u64::MAX;

/// Offsets in the file of the program.
pub struct GoRuntime {
    /// The functions that are written in Go.
    code: Range<u64>,
    debug_call: u64,
    sleep: u64,
}

impl GoRuntime {
    pub fn parse(arguments: &[String]) -> Option<Self> {
        let mut numbers = arguments.iter().map(|text| text.parse().ok());
        Some(Self {
            code: numbers.next()??..numbers.next()??,
            debug_call: numbers.next()??,
            sleep: numbers.next()??,
        })
    }

    /// Returns false at once if the thread runs no Go code, or if the runtime allows no call at this place.
    pub fn sleep_while(&self, tracee: &Tracee, is_wanted: impl Fn() -> bool) -> io::Result<bool> {
        let mut saved = tracee.registers()?;
        let base = program_base(tracee.thread, saved.general.rip)?;
        let base = base.filter(|base| self.code.contains(&(saved.general.rip - base)));
        let Some(base) = base.filter(|_| saved.general.orig_rax == NO_SYSTEM_CALL) else {
            return Ok(false);
        };
        // The size of the arguments goes two words below the return address.
        tracee.write_word(saved.general.rsp - 3 * WORD_BYTES, WORD_BYTES)?;
        call(tracee, saved, base + self.debug_call)?;

        let mut ready = None;
        loop {
            let now = tracee.run_to_trap()?;
            match now.general.r12 {
                READY_FOR_CALL => ready = Some(now),
                CALL_RETURNED if is_wanted() => {}
                RESTORE_REGISTERS => {
                    (saved.general.rip, saved.general.rsp) = (now.general.rip, now.general.rsp);
                    tracee.set_registers(saved)?;
                    return Ok(ready.is_some());
                }
                _ => continue,
            }
            // Each call returns to the place of the first. The stack may have moved since then.
            let mut caller = now;
            caller.general.rip = ready.unwrap_or(now).general.rip;
            caller.general.rax = length::ns(POLL_INTERVAL);
            call(tracee, caller, base + self.sleep)?;
        }
    }
}

/// Does what the instruction `call` would do with these registers.
fn call(tracee: &Tracee, mut registers: Registers, function: u64) -> io::Result<()> {
    registers.general.rsp -= WORD_BYTES;
    tracee.write_word(registers.general.rsp, registers.general.rip)?;
    registers.general.rip = function;
    tracee.set_registers(registers)
}

/// What turns an offset in the program's file into an address near this one. `None` if the address is in a library.
fn program_base(thread: i32, address: u64) -> io::Result<Option<u64>> {
    let program = fs::read_link(format!("/proc/{thread}/exe"))?;
    let maps = fs::read_to_string(format!("/proc/{thread}/maps"))?;
    let mut own = maps
        .lines()
        .filter(|line| line.ends_with(&*program.to_string_lossy()));
    Ok(own.find_map(|line| {
        let number = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let (mapped, offset) = (number(start)?..number(end)?, number(fields.nth(1)?)?);
        mapped
            .start
            .checked_sub(offset)
            .filter(|_| mapped.contains(&address))
    }))
}
