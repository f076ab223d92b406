//! `harness generate` and `harness convert`: histories without a run.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Read, Write},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use harness_checkers::generate::{self, GeneratedWorkload, Parameters, Plant};
use harness_core::{
    event::Event,
    exit::Exit,
    format::{self, Format},
    history,
};
use harness_engine::failure::{Failure, chain, write_remedy};
use tempfile::NamedTempFile;

use crate::{
    args::{ConvertArgs, GenerateArgs},
    terminal,
};

/// Size of the write buffer.
const CHUNK_BYTES: usize = 256 * 1024;

/// The output: a regular file (replaced atomically when complete), a device or pipe, or stdout.
enum OutputSink {
    Atomic(BufWriter<NamedTempFile>, PathBuf),
    Device(BufWriter<File>),
    Stdout(io::Stdout),
}

impl OutputSink {
    fn open(path: Option<&Path>) -> Result<Self, Failure> {
        let Some(path) = path else {
            return Ok(Self::Stdout(io::stdout()));
        };
        let failed = |error: io::Error| Failure::usage(format!("{}: {error}", path.display()));
        if path.exists() && !path.is_file() {
            return File::create(path)
                .map(|file| Self::Device(BufWriter::new(file)))
                .map_err(failed);
        }
        harness_engine::results::stored_files::refuse_to_replace(path, &[])?;
        // Replace the target of a symlink, not the link.
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let folder = path
            .parent()
            .filter(|folder| !folder.as_os_str().is_empty());
        tempfile::Builder::new()
            .prefix(".harness-")
            .permissions(fs::Permissions::from_mode(0o666))
            .tempfile_in(folder.unwrap_or(Path::new(".")))
            .map(|file| Self::Atomic(BufWriter::new(file), path.clone()))
            .map_err(failed)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Atomic(file, _) => file.write_all(bytes),
            Self::Device(file) => file.write_all(bytes),
            Self::Stdout(out) => terminal::write_bytes(out, bytes),
        }
    }

    fn finish(self) -> io::Result<()> {
        match self {
            Self::Atomic(file, path) => {
                let file = file.into_inner().map_err(io::IntoInnerError::into_error)?;
                file.persist(path).map(drop).map_err(|error| error.error)
            }
            Self::Device(mut file) => file.flush(),
            Self::Stdout(mut out) => out.flush(),
        }
    }
}

/// Writes a file, atomically if it is a regular one.
pub fn write_file(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let mut sink = OutputSink::open(Some(path))?;
    exit_after_write(sink.write(bytes).and_then(|()| sink.finish())).map(drop)
}

/// Converts the result of a write. A closed pipe is not an error.
fn exit_after_write(result: io::Result<()>) -> Result<Exit, Failure> {
    match result {
        Ok(()) => Ok(Exit::Valid),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(Exit::Valid),
        Err(error) => Err(Failure::harness(format!(
            "not written: {error}; {}, or name another file",
            write_remedy(&error)
        ))),
    }
}

fn encode(event: &Event, format: Format, into: &mut Vec<u8>) {
    match format {
        Format::Plume => format::sessions::encode_plume(event, event.index, into),
        _ => format::encode_event(event, format, into),
    }
}

/// Rejects formats that cannot be written event by event or cannot represent every history.
fn require_streamable(format: Format) -> Result<(), Failure> {
    match format {
        Format::Ours | Format::Edn | Format::JepsenJson => Ok(()),
        other => Err(Failure::usage(format!(
            "{}: this format cannot be generated directly; generate jsonl, then harness convert --to {0}",
            other.name()
        ))),
    }
}

pub fn parameters(args: &GenerateArgs) -> Result<Parameters, Failure> {
    let unknown = |option: &str, name: &str, all: &[&str]| {
        let all = all.join(", ");
        Failure::usage(format!("{option}: there is no {name:?}; there are {all}"))
    };
    let workloads = GeneratedWorkload::ALL.map(|(_, name)| name);
    let workload = GeneratedWorkload::from_name(&args.workload)
        .ok_or_else(|| unknown("workload", &args.workload, &workloads))?;
    let plants = Plant::ALL.map(|(_, name)| name);
    let plant = |name| Plant::from_name(name).ok_or_else(|| unknown("plant", name, &plants));
    let plant = args.plant.as_deref().map(plant).transpose()?;
    Ok(Parameters {
        processes: args.processes,
        keys: args.keys,
        seed: args
            .seed
            .parse()
            .map_err(|error| Failure::usage(format!("seed: {error}")))?,
        reads: args.reads,
        values: args.values,
        info: args.info,
        fail: args.fail,
        appends_per_key: args.appends_per_key,
        transaction_min: args.transaction_min,
        transaction_max: args.transaction_max,
        nodes: args.nodes,
        plant,
        ..Parameters::new(workload, args.operations)
    })
}

/// Streams a synthetic history, so memory use does not grow with its length.
pub fn generate(args: GenerateArgs) -> Result<Exit, Failure> {
    let parameters = parameters(&args)?;
    if args.format == Format::Plume && parameters.workload == GeneratedWorkload::RwRegister {
        if parameters.info > 0.0 {
            return Err(Failure::usage(
                "plume: this format cannot represent indeterminate outcomes; add --info 0",
            ));
        }
    } else {
        require_streamable(args.format)?;
    }
    write(
        &parameters,
        args.format,
        OutputSink::open(args.output.as_deref())?,
    )
}

/// Writes a synthetic history to a file.
pub fn write_generated(
    parameters: &Parameters,
    format: Format,
    path: &Path,
) -> Result<(), Failure> {
    write(parameters, format, OutputSink::open(Some(path))?).map(drop)
}

fn write(parameters: &Parameters, format: Format, mut sink: OutputSink) -> Result<Exit, Failure> {
    let mut buffer = Vec::with_capacity(CHUNK_BYTES * 2);
    if format == Format::Ours {
        buffer.extend_from_slice(history::encode_header().as_bytes());
    }
    let mut result = Ok(());
    let planted = generate::generate(parameters, |event| {
        encode(&event, format, &mut buffer);
        if buffer.len() >= CHUNK_BYTES && result.is_ok() {
            result = sink.write(&buffer);
            buffer.clear();
        }
    })
    .map_err(Failure::usage_of)?;
    if parameters.plant.is_some() && !planted {
        return Err(Failure::usage(
            "the anomaly could not be planted because the history is too short; raise --operations",
        ));
    }
    exit_after_write(
        result
            .and_then(|()| sink.write(&buffer))
            .and_then(|()| sink.finish()),
    )
}

/// Reads a history in one format and writes it in another.
pub fn convert(args: ConvertArgs) -> Result<Exit, Failure> {
    let name = args.input.display();
    let bytes = if args.input.as_os_str() == "-" {
        let mut bytes = Vec::new();
        io::stdin()
            .read_to_end(&mut bytes)
            .map_err(|error| Failure::usage(format!("standard input: {error}")))?;
        bytes
    } else {
        std::fs::read(&args.input).map_err(|error| Failure::usage(format!("{name}: {error}")))?
    };
    let from = args.from.unwrap_or_else(|| Format::detect(&bytes));
    let to = args.to.unwrap_or_else(|| {
        let extension = args.output.as_deref().and_then(Path::extension);
        match extension.and_then(|extension| extension.to_str()) {
            Some("edn") => Format::Edn,
            Some("json") => Format::JepsenJson,
            _ => Format::Ours,
        }
    });
    let (mut events, remarks) = format::read_events(&bytes, from)
        .map_err(|error| Failure::usage(format!("{name}: {}", chain(&error))))?;
    for remark in remarks {
        terminal::eprint(&format!("{name}: {remark}"));
    }
    if to == Format::Ours {
        // The native format has consecutive indices.
        for (index, event) in (0..).zip(&mut events) {
            event.index = index;
        }
    }
    let mut buffer = Vec::new();
    format::write(&events, to, &mut buffer).map_err(|error| {
        Failure::usage(format!(
            "{name}: {} cannot represent it: {error}",
            to.name()
        ))
    })?;
    if buffer.is_empty() {
        return Err(Failure::usage(format!(
            "{name}: none of its events can be represented in {}",
            to.name()
        )));
    }
    // Opened last, so that a failed conversion leaves an existing file intact.
    let mut sink = OutputSink::open(args.output.as_deref())?;
    exit_after_write(sink.write(&buffer).and_then(|()| sink.finish()))
}
