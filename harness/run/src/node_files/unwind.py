"""For gdb on x86-64: continues a backtrace where the fatal signal arrived.

Go raises the signal of a crashed C thread again from its own handler, whose frames gdb cannot unwind without DWARF.
The interrupted registers are close above on the stack, in the kernel's rt_sigframe.
"""

import struct
from types import SimpleNamespace
from typing import Any

import gdb  # type: ignore
import gdb.unwinder  # type: ignore

REGISTERS = "r8 r9 r10 r11 r12 r13 r14 r15 rdi rsi rbp rbx rdx rax rcx rsp rip".split()
# From the first saved register on: all of them, the code segment, and the signal's number.
SIGNAL_FRAME = struct.Struct("<17Q8xH118xi")
USER_CODE_SEGMENT = 0x33
SEARCH_BYTES = 2048
RAISED_AGAIN = "Frame 0 is Go's handler, which raised the signal again."


class PastGoHandler:
    name = "past Go's signal handler"
    enabled = True

    def __call__(self, frame: Any) -> Any:
        if frame.level() > 0 or frame.architecture().name() != "i386:x86-64":
            return None
        sp, pc = frame.read_register("rsp"), frame.read_register("rip")
        if gdb.solib_name(int(pc)):
            return None
        # The third argument of tgkill.
        raised = int(frame.read_register("rdx"))
        for address in range(int(sp), int(sp) + SEARCH_BYTES, 8):
            try:
                *values, segment, signal = SIGNAL_FRAME.unpack(gdb.selected_inferior().read_memory(address, SIGNAL_FRAME.size))
            except gdb.MemoryError:
                break
            if raised and (segment, signal) == (USER_CODE_SEGMENT, raised):
                caller = frame.create_unwind_info(SimpleNamespace(sp=sp, pc=pc))
                # gdb looks a caller up one byte before its address, but this one is the instruction itself.
                values[-1] += 1
                for name, value in zip(REGISTERS, values):
                    caller.add_saved_register(name, gdb.Value(value).cast(frame.read_register(name).type))
                print(RAISED_AGAIN)
                return caller
        return None


gdb.unwinder.register_unwinder(None, PastGoHandler())
