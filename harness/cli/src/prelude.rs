//! The names that a system, workload, fault, checker or test of your own needs: `use harness::prelude::*`.
//!
//! | to write | start with |
//! | --- | --- |
//! | a test | [`RunRequest`], [`Registry::run`] |
//! | a system | [`SystemDescriptor`], [`System`], [`Client`]; [`SupervisedProgram`] runs one program on each node |
//! | its joins and removes | [`Membership`]; [`Sources`] reads where it stores its members; [`SystemTiming`] |
//! | what faults need of it | [`Capabilities`], and the traits in [`capability`] |
//! | a workload | [`WorkloadDescriptor`], [`Workload`], [`OperationKind`]; [`SqlWorkload`] for the systems that embed dqlite |
//! | a workload's own client | [`OwnClient`]; [`http`] sends a request from a node |
//! | a checker | [`CheckerInfo`], [`Checker`]; [`OperationKinds`] says what an operation is |
//! | a procedure | [`ProcedureDescriptor`], [`ClusterChange`], [`Work`]; [`Procedures`] has a system's steps in the built-in ones |
//! | a fault | [`Fault`], and the protocol of its [`script`]s |

// By their released paths, so that this file fails to compile if one of those goes.
#[doc(inline)]
pub use crate::{
    Failure, Registry, RunEnd, RunRequest, Verdict, async_trait,
    capabilities::{
        Capabilities, CapabilityError, ChangeError, Invitation, Membership, ProcessEvidence,
        ReadCost, SourceStore, Sources, StoreReading,
    },
    checkers::{descriptor::CheckerInfo, membership::RestRule, service::ServiceBounds},
    config::options::{OptionError, OptionSpec, Type, Values},
    lab::{Address, Exec, Node},
    model::{
        event::OpError,
        format::MISMATCH,
        generator::{BoxGenerator, Combine, OpSpec, from_fn, repeat},
        history::{History, Operation, Outcome},
        membership::{
            FailBy, WRITE_PROBE,
            procedure::Procedure,
            refusal::{NoAnswer, Refusal},
        },
        meta::{Meta, ProcessExit},
        operation::{ClusterChange, DataChange, Effect, OperationKind, OperationKinds},
        verdict::{Budget, CheckInput, CheckResult, Checker, Note, Severity, Witness},
        view::{Member, MemberState, RaftPosition, Reading, Role, Source, UnreadKind},
    },
    nemesis::fault::{
        Capability, Fault, FaultNeeds,
        options::{FaultOptions, OptionType, option},
        script::{self, ScriptEnv, Scripted, Scripts},
    },
    workloads::{
        client::{Client, Clients, Completion, FinalRead, Invocation, OpenError, PerNode},
        procedures::{ProcedureDescriptor, ProcedureResult, Work},
        sql::{
            SqlWorkload,
            session::{Sql, SqlError, SqlSession},
        },
        systems::{
            Configured, System, SystemDescriptor, SystemError, SystemTiming,
            certificate::KeyPair,
            procedures::Procedures,
            supervised::{Supervised, SupervisedProgram},
        },
        workload::{
            Load, OwnClient, Workload, WorkloadDescriptor, append, bank, membership, paced,
            register, set,
        },
    },
};

/// The further traits behind the fields of [`Capabilities`]: `impl capability::Leader for MySystem`.
///
/// They are not in the prelude itself, where `Wipe::wipe` would make a call of [`System::wipe`] ambiguous.
pub mod capability {
    #[doc(inline)]
    pub use crate::capabilities::{
        DataFolder, FixedMembers, Kill, Leader, LogFiles, NamedProcess, Pause, Program, Query,
        Start, Stop, Transfer, Wipe,
    };
}

/// One HTTP request from a node, such as to [`System::api_address`].
pub mod http {
    #[doc(no_inline)]
    pub use hyper::{Method, StatusCode};

    #[doc(inline)]
    pub use crate::workloads::systems::http::{HttpError, HttpRequest, send};
}
