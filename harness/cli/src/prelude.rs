//! The names that a system, workload, fault, checker or test of your own needs: `use harness::prelude::*`.
//!
//! | to write | start with |
//! | --- | --- |
//! | a test | [`RunRequest`], [`Registry::run`] |
//! | a system | [`SystemDescriptor`], [`System`], [`Client`]; [`SupervisedProgram`] runs one program on each node |
//! | a workload | [`WorkloadDescriptor`], [`Workload`]; [`SqlWorkload`] for the systems that embed dqlite |
//! | a checker | [`CheckerInfo`], [`Checker`] |
//! | a procedure | [`ProcedureDescriptor`], [`Work`] |
//! | a fault | [`Fault`], and the protocol of its [`script`]s |

// By their released paths, so that this file fails to compile if one of those goes.
#[doc(inline)]
pub use crate::{
    Failure, Registry, RunEnd, RunRequest, Verdict, async_trait,
    capabilities::Capabilities,
    checkers::descriptor::CheckerInfo,
    config::options::{OptionError, OptionSpec, Type, Values},
    lab::{Address, Exec, Node},
    model::{
        format::MISMATCH,
        generator::{BoxGenerator, Combine, OpSpec, from_fn, repeat},
        history::{History, Operation, Outcome},
        meta::{Meta, ProcessExit},
        verdict::{Budget, CheckInput, CheckResult, Checker, Note, Severity, Witness},
    },
    nemesis::fault::{
        Capability, Fault, FaultNeeds,
        options::{FaultOptions, OptionType, option},
        script::{self, ScriptEnv, Scripted, Scripts},
    },
    workloads::{
        client::{Client, Clients, Completion, Invocation, OpenError, PerNode},
        procedures::{ProcedureDescriptor, ProcedureResult, Work},
        sql::{
            SqlWorkload,
            session::{Sql, SqlError, SqlSession},
        },
        systems::{
            Configured, System, SystemDescriptor, SystemError,
            supervised::{Supervised, SupervisedProgram},
        },
        workload::{Load, Workload, WorkloadDescriptor, append, bank, paced, register, set},
    },
};
