//! Tells apart the instructions of x86-64 that Go's compiler commonly writes, by what they say about their line.
//!
//! Source: Intel's Software Developer's Manual, volume 2, chapter 2 and appendix A.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InstructionKind {
    /// Copies a register or a slot of the stack, clears a register, or pads. The compiler puts these anywhere.
    Shuffle,
    /// Loads a constant or a fixed address.
    Constant,
    Jump,
    /// Calculates, compares or reads memory, and changes only registers and the stack.
    Computation,
    /// A conditional move. Both of its values were computed, whichever branch the source took.
    Selection,
    /// Writes memory outside the stack.
    Store,
    /// A conditional jump.
    Branch,
    /// A call or a return.
    Transfer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Instruction {
    pub kind: InstructionKind,
    pub length_bytes: usize,
}

/// What the byte ModR/M names besides a register.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Operand {
    /// `is_same` if it is the instruction's other register too.
    Register {
        is_same: bool,
    },
    Stack,
    Global,
    Memory,
}

/// How an opcode uses that operand.
#[derive(Clone, Copy)]
enum Access {
    Load,
    Store,
    StoreConstant,
    Address,
    Read,
    Modify,
    /// `xor`, which clears a register if both operands are the same.
    Exclusive {
        is_written: bool,
    },
    Fixed(InstructionKind),
}

/// An opcode: whether ModR/M follows, and the bytes of the value after that.
enum Form {
    Plain(InstructionKind, usize),
    WithOperand(Access, usize),
}

const SIZE_PREFIX: u8 = 0x66;
const ESCAPE: u8 = 0x0f;
const REX_WIDE: u8 = 0x08;
const REX_INDEX: u8 = 0x02;
const REX_BASE: u8 = 0x01;
const REX_REGISTER: u8 = 0x04;

/// The first instruction of this code. `None` if it is a rarer one, or is cut short.
pub(super) fn decode(code: &[u8]) -> Option<Instruction> {
    let is_prefix = |byte: &&u8| matches!(**byte, SIZE_PREFIX | 0xf2 | 0xf3);
    let mut at = code.iter().take_while(is_prefix).count();
    let is_narrow = code[..at].contains(&SIZE_PREFIX);
    let rex = Some(*code.get(at)?).filter(|byte| byte & 0xf0 == 0x40);
    at += usize::from(rex.is_some());
    let rex = rex.unwrap_or(0);

    let form = match *code.get(at..)? {
        [ESCAPE, opcode, ..] => {
            at += 2;
            escaped_form(opcode)?
        }
        [opcode, ref rest @ ..] => {
            at += 1;
            let extension = rest.first().map_or(0, |byte| (byte >> 3) & 7);
            form_of(opcode, extension, is_narrow, rex & REX_WIDE != 0)?
        }
        [] => return None,
    };
    let (kind, further_bytes) = match form {
        Form::Plain(kind, value_bytes) => (kind, value_bytes),
        Form::WithOperand(access, value_bytes) => {
            let (operand, operand_bytes) = operand_of(&code[at..], rex)?;
            (kind_of(access, operand), operand_bytes + value_bytes)
        }
    };
    let length_bytes = at + further_bytes;
    (length_bytes <= code.len()).then_some(Instruction { kind, length_bytes })
}

/// `extension` is the middle of ModR/M, which selects the operation within a group.
fn form_of(opcode: u8, extension: u8, is_narrow: bool, is_wide: bool) -> Option<Form> {
    use Form::{Plain, WithOperand};
    use InstructionKind::{Branch, Computation, Constant, Jump, Shuffle, Transfer};
    const COMPARE: u8 = 7;
    let word = if is_narrow && !is_wide { 2 } else { 4 };
    Some(match (opcode, extension) {
        (0x30..=0x33, _) => {
            let is_written = opcode & 2 == 0;
            WithOperand(Access::Exclusive { is_written }, 0)
        }
        // The eight operations of arithmetic, each in six forms.
        (0x00..=0x3f, _) => match opcode & 7 {
            0 | 1 if opcode >> 3 != COMPARE => WithOperand(Access::Modify, 0),
            0..=3 => WithOperand(Access::Read, 0),
            4 => Plain(Computation, 1),
            5 => Plain(Computation, word),
            _ => return None,
        },
        (0x90, _) if is_narrow => Plain(Shuffle, 0),
        // The short no-op marks a call that was inlined.
        (0x50..=0x5f | 0x90 | 0x98 | 0x99, _) => Plain(Computation, 0),
        (0x63 | 0x8a | 0x8b, _) => WithOperand(Access::Load, 0),
        (0x69, _) | (0x81, COMPARE) | (0xf7, 0) => WithOperand(Access::Read, word),
        (0x6b, _) | (0x80 | 0x83, COMPARE) | (0xf6, 0) => WithOperand(Access::Read, 1),
        (0x70..=0x7f, _) => Plain(Branch, 1),
        (0x80 | 0x83 | 0xc0 | 0xc1, _) => WithOperand(Access::Modify, 1),
        (0x81, _) => WithOperand(Access::Modify, word),
        (0x84 | 0x85, _) | (0xf6 | 0xf7, 4..=7) => WithOperand(Access::Read, 0),
        (0x86..=0x89, _) => WithOperand(Access::Store, 0),
        (0x8d, _) => WithOperand(Access::Address, 0),
        (0xa8, _) => Plain(Computation, 1),
        (0xa9, _) => Plain(Computation, word),
        (0xb0..=0xb7, _) => Plain(Constant, 1),
        (0xb8..=0xbf, _) => Plain(Constant, if is_wide { 8 } else { word }),
        (0xc3, _) => Plain(Transfer, 0),
        (0xc6, 0) => WithOperand(Access::StoreConstant, 1),
        (0xc7, 0) => WithOperand(Access::StoreConstant, word),
        (0xd0..=0xd3, _) | (0xf6 | 0xf7, 2 | 3) | (0xfe | 0xff, 0 | 1) => {
            WithOperand(Access::Modify, 0)
        }
        (0xe8, _) => Plain(Transfer, 4),
        (0xe9, _) => Plain(Jump, 4),
        (0xeb, _) => Plain(Jump, 1),
        (0xff, 2) => WithOperand(Access::Fixed(Transfer), 0),
        (0xff, 4) => WithOperand(Access::Fixed(Branch), 0),
        _ => return None,
    })
}

fn escaped_form(opcode: u8) -> Option<Form> {
    use Form::{Plain, WithOperand};
    use InstructionKind::{Branch, Computation, Selection, Shuffle};
    Some(match opcode {
        0x10 | 0x28 | 0x6e | 0x6f | 0xb6 | 0xb7 | 0xbe | 0xbf => WithOperand(Access::Load, 0),
        0x11 | 0x29 | 0x7f | 0xd6 => WithOperand(Access::Store, 0),
        0x1f => WithOperand(Access::Fixed(Shuffle), 0),
        0x40..=0x4f => WithOperand(Access::Fixed(Selection), 0),
        0x57 | 0xef => WithOperand(Access::Exclusive { is_written: false }, 0),
        0x2a..=0x2f | 0x51..=0x5f | 0x7e | 0xa3 | 0xaf | 0xb8 | 0xbc | 0xbd => {
            WithOperand(Access::Read, 0)
        }
        0x80..=0x8f => Plain(Branch, 4),
        0x90..=0x9f | 0xab | 0xb3 | 0xbb => WithOperand(Access::Modify, 0),
        0xba => WithOperand(Access::Read, 1),
        0xc8..=0xcf => Plain(Computation, 0),
        _ => return None,
    })
}

/// Decodes ModR/M and the address after it. Also returns their length.
fn operand_of(code: &[u8], rex: u8) -> Option<(Operand, usize)> {
    const WITH_INDEX: u8 = 4;
    const STACK_POINTER: u8 = 4;
    const WITHOUT_BASE: u8 = 5;
    let first = *code.first()?;
    let (mode, register, base) = (first >> 6, (first >> 3) & 7, first & 7);
    let offset_bytes = |base| match (mode, base) {
        (0, WITHOUT_BASE) | (2, _) => 4,
        (1, _) => 1,
        _ => 0,
    };
    Some(match (mode, base) {
        (3, _) => {
            let is_same = register == base && (rex & REX_REGISTER == 0) == (rex & REX_BASE == 0);
            (Operand::Register { is_same }, 1)
        }
        (0, WITHOUT_BASE) => (Operand::Global, 5),
        (_, WITH_INDEX) => {
            let second = *code.get(1)?;
            // As an index, the number of the stack pointer means none.
            let is_slot = second & 0x3f == (STACK_POINTER << 3) | STACK_POINTER
                && rex & (REX_INDEX | REX_BASE) == 0;
            let operand = if is_slot {
                Operand::Stack
            } else {
                Operand::Memory
            };
            (operand, 2 + offset_bytes(second & 7))
        }
        _ => (Operand::Memory, 1 + offset_bytes(base)),
    })
}

fn kind_of(access: Access, operand: Operand) -> InstructionKind {
    use InstructionKind::{Computation, Constant, Shuffle, Store};
    let is_local = matches!(operand, Operand::Register { .. } | Operand::Stack);
    match access {
        Access::Fixed(kind) => kind,
        Access::Load | Access::Store if is_local => Shuffle,
        Access::StoreConstant if is_local => Constant,
        Access::Address if matches!(operand, Operand::Stack | Operand::Global) => Constant,
        Access::Exclusive { .. } if operand == (Operand::Register { is_same: true }) => Shuffle,
        Access::Store | Access::StoreConstant => Store,
        Access::Modify | Access::Exclusive { is_written: true } if !is_local => Store,
        _ => Computation,
    }
}

#[cfg(test)]
mod tests {
    use super::{InstructionKind::*, *};

    #[test]
    fn each_kind_is_known_with_its_length() {
        for (text, code, kind) in [
            (
                "MOVQ 0x90(SP), R11",
                &b"\x4c\x8b\x9c\x24\x90\0\0\0"[..],
                Shuffle,
            ),
            ("MOVQ AX, 8(SP)", b"\x48\x89\x44\x24\x08", Shuffle),
            ("MOVQ AX, 8(R12)", b"\x49\x89\x44\x24\x08", Store),
            ("MOVUPS X15, (AX)", b"\x44\x0f\x11\x38", Store),
            ("MOVW $1, 2(AX)", b"\x66\xc7\x40\x02\x01\0", Store),
            ("XORL R8, R8", b"\x45\x31\xc0", Shuffle),
            ("XORL AX, R8", b"\x41\x31\xc0", Computation),
            ("CMPQ 8(AX), $3", b"\x48\x83\x78\x08\x03", Computation),
            ("ADDQ $3, 8(AX)", b"\x48\x83\x40\x08\x03", Store),
            ("LEAQ text(SB), DX", b"\x48\x8d\x15\0\0\0\0", Constant),
            ("MOVQ $1<<32, CX", b"\x48\xb9\0\0\0\0\x01\0\0\0", Constant),
            ("CMOVQNE AX, DX", b"\x48\x0f\x45\xd0", Selection),
            ("JNE", b"\x0f\x85\0\0\0\0", Branch),
            ("JMP", b"\xeb\x10", Jump),
            ("CALL CX", b"\xff\xd1", Transfer),
        ] {
            let length_bytes = code.len();
            assert_eq!(
                decode(code),
                Some(Instruction { kind, length_bytes }),
                "{text}"
            );
            assert_eq!(decode(&code[..length_bytes - 1]), None, "{text}");
        }
    }
}
