//! Finds functions by name in a node's program, and arms a probe on one (a crash point) or many (a trace).
//!
//! Names are looked up in the file that the node runs. Symbols are cached by its digest, so nodes with the
//! same file share them and an upgraded node does not. The agent verifies the bytes at each offset before
//! it arms the probe.

use std::{
    collections::HashMap,
    io,
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use harness_core::campaign::lines::SourceLine;
use harness_core::frame::image;
use harness_lab::{
    Exec, Node, TransportError,
    probe::{Fire, Keep, MAX_SITES, Probe, ProbeOrder, ProbeSignal, Site},
};
use thiserror::Error;
use tokio::sync::Mutex;

use crate::{
    line_points::{self, LineProblem},
    symbols::{Function, SymbolError, Symbols},
};

/// The maximum size of a program, library or debug file.
pub const MAX_PROGRAM_BYTES: u64 = 1024 * 1024 * 1024;

/// Why a crash point is not available.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PointError {
    /// The node is unreachable or refused the request.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// There is no such program on the node.
    #[error("{node} has no {program} (remedy: name it by its path)")]
    NoProgram { node: String, program: String },
    /// The name or the file is not usable.
    #[error("{program} of {node}: {source}")]
    Symbol {
        node: String,
        /// The program's path.
        program: String,
        #[source]
        source: SymbolError,
    },
    #[error("{place}: {problem}")]
    Line {
        place: SourceLine,
        problem: LineProblem,
    },
    /// More functions than can be probed at once.
    #[error(
        "{count} functions, and {MAX_SITES} can be probed at once (remedy: a narrower --match)"
    )]
    TooMany { count: usize },
    /// No function to trace.
    #[error("no function to probe (remedy: a wider --match)")]
    Nothing,
    /// The transport to this node cannot arm probes.
    #[error("{node} uses a transport that cannot arm probes (remedy: SSH)")]
    NoProbes { node: String },
    #[error(
        "no layer over the data folder of {node} reports file operations (remedy: --data-layer)"
    )]
    NoLayer {
        node: String,
        #[source]
        source: io::Error,
    },
    /// The program could not be copied to the controller.
    #[error("keep a copy of {program}")]
    Local {
        /// The program's path.
        program: String,
        #[source]
        source: io::Error,
    },
}

/// A program or library of a node, with its symbols.
#[derive(Clone, Debug)]
pub struct ProgramFile {
    /// Its path on the node, symbolic links resolved.
    pub path: PathBuf,
    /// SHA-256 of its bytes, in hexadecimal.
    pub sha256: String,
    pub symbols: Arc<Symbols>,
}

/// A crash point that is armed.
#[derive(Debug)]
pub struct ArmedPoint {
    pub function: Function,
    /// Dropping it disarms it.
    pub probe: Probe,
}

/// Functions that are traced: site `i` of the probe is function `i`.
#[derive(Debug)]
pub struct ArmedTrace {
    pub functions: Vec<Function>,
    /// Dropping it disarms it.
    pub probe: Probe,
}

/// Arms probes on nodes. [`Programs`] is the real implementation.
#[async_trait]
pub trait Functions: Send + Sync {
    /// Arms one function of a program; see [`Programs::arm`].
    async fn arm(
        &self,
        node: &Node,
        program: &Path,
        function: &str,
        fire: Fire,
        keep: Option<Keep>,
    ) -> Result<ArmedPoint, PointError>;

    /// Arms a line of the program, or of a library that it loads. Only [`line_points::LinePoints`] can do that.
    async fn arm_line(
        &self,
        _node: &Node,
        _program: &Path,
        place: &SourceLine,
        _fire: Fire,
        _keep: Option<Keep>,
    ) -> Result<Probe, PointError> {
        Err(line_points::refusal(place, LineProblem::OutsideRun))
    }

    /// The functions of a program, if these can read it.
    #[doc(hidden)]
    async fn symbols(&self, _node: &Node, _program: &Path) -> Option<Arc<Symbols>> {
        None
    }

    /// Arms points that only the server of the supervised process with this `pid_file` hits. `None` if these cannot
    /// tell the processes of a program apart.
    fn in_server(&self, _pid_file: &Path) -> Option<Arc<dyn Functions>> {
        None
    }
}

#[async_trait]
impl Functions for Programs {
    async fn arm(
        &self,
        node: &Node,
        program: &Path,
        function: &str,
        fire: Fire,
        keep: Option<Keep>,
    ) -> Result<ArmedPoint, PointError> {
        self.arm_kept(node, program, function, fire, keep).await
    }

    async fn symbols(&self, node: &Node, program: &Path) -> Option<Arc<Symbols>> {
        Some(self.read(node, program).await.ok()?.symbols)
    }

    fn in_server(&self, pid_file: &Path) -> Option<Arc<dyn Functions>> {
        Some(Arc::new(self.for_server(Some(pid_file))))
    }
}

type SymbolsByDigest = HashMap<String, Arc<Symbols>>;

/// Programs that were read, by digest.
#[derive(Debug, Default)]
pub struct Programs {
    /// The wrapper keeps this type `UnwindSafe`, as it was released.
    known: AssertUnwindSafe<Arc<Mutex<SymbolsByDigest>>>,
    /// See [`Functions::in_server`].
    pid_file: Option<PathBuf>,
}

impl PointError {
    /// Whether the request is unsupported, as opposed to a local or connection failure.
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::Transport(error) => matches!(error, TransportError::Refused { .. }),
            Self::Local { .. } => false,
            _ => true,
        }
    }
}

impl Programs {
    /// The same programs. With `pid_file`, only the server of that supervised process hits their points and traces.
    pub fn for_server(&self, pid_file: Option<&Path>) -> Self {
        Self {
            known: AssertUnwindSafe(Arc::clone(&self.known)),
            pid_file: pid_file.map(Path::to_owned),
        }
    }

    /// Reads a program of a node: a path, or a name that is looked for in the node's `PATH`.
    pub async fn read(&self, node: &Node, program: &Path) -> Result<ProgramFile, PointError> {
        let (path, sha256) = identify(node, program).await?;
        let mut known = self.known.lock().await;
        let symbols = match known.get(&sha256) {
            Some(symbols) => Arc::clone(symbols),
            None => {
                let symbols = Arc::new(fetch(node, &path).await?);
                known.insert(sha256.clone(), Arc::clone(&symbols));
                symbols
            }
        };
        Ok(ProgramFile {
            path,
            sha256,
            symbols,
        })
    }

    /// Arms one function. Its n-th entry on that node (from 1) is reported, and sends the signal if one
    /// is given.
    pub async fn arm(
        &self,
        node: &Node,
        program: &Path,
        function: &str,
        nth: u64,
        signal: Option<ProbeSignal>,
    ) -> Result<ArmedPoint, PointError> {
        let fire = Fire { nth, signal };
        self.arm_kept(node, program, function, fire, None).await
    }

    /// Like `arm`, but with `keep` the probe outlives the connection for a while.
    async fn arm_kept(
        &self,
        node: &Node,
        program: &Path,
        function: &str,
        fire: Fire,
        keep: Option<Keep>,
    ) -> Result<ArmedPoint, PointError> {
        let program = self.read(node, program).await?;
        let found = program.symbols.find(function);
        let function = found.map_err(|source| PointError::Symbol {
            node: node.name.to_string(),
            program: program.path.display().to_string(),
            source,
        })?;
        let order = ProbeOrder {
            path: program.path.clone(),
            sites: vec![site(function)],
            report_hits: 0,
            fire: Some(fire),
            keep,
        };
        Ok(ArmedPoint {
            function: function.clone(),
            probe: arm(node, order, self.pid_file.as_deref()).await?,
        })
    }

    /// Traces many functions without signals, and reports the first `report_hits` entries of each.
    pub async fn trace(
        &self,
        node: &Node,
        program: &ProgramFile,
        functions: Vec<Function>,
        report_hits: u64,
    ) -> Result<ArmedTrace, PointError> {
        let count = functions.len();
        if count == 0 {
            return Err(PointError::Nothing);
        }
        if count > MAX_SITES {
            return Err(PointError::TooMany { count });
        }
        let order = ProbeOrder {
            path: program.path.clone(),
            sites: functions.iter().map(site).collect(),
            report_hits,
            fire: None,
            keep: None,
        };
        Ok(ArmedTrace {
            functions,
            probe: arm(node, order, self.pid_file.as_deref()).await?,
        })
    }
}

fn site(function: &Function) -> Site {
    Site {
        offset: function.file_offset,
        entry: u64::from_le_bytes(function.entry),
    }
}

pub(crate) async fn arm(
    node: &Node,
    order: ProbeOrder,
    pid_file: Option<&Path>,
) -> Result<Probe, PointError> {
    let probes = node
        .transport
        .probes()
        .ok_or_else(|| PointError::NoProbes {
            node: node.name.to_string(),
        })?;
    Ok(match pid_file {
        Some(file) => probes.arm_in_server(order, file).await?,
        None => probes.arm(order).await?,
    })
}

/// The program's real path and digest.
async fn identify(node: &Node, program: &Path) -> Result<(PathBuf, String), PointError> {
    // A library is not executable, so only a bare name goes through PATH.
    let script = "p=$1\ncase $p in /*) ;; *) p=$(command -v -- \"$p\") || exit 44 ;; esac\n\
                  p=$(realpath -e -- \"$p\") && [ -f \"$p\" ] || exit 44\n\
                  printf '%s\\n' \"$p\"\ndigest_of \"$p\"";
    let name = program.to_string_lossy().into_owned();
    let mut exec = Exec::shell(harness_lab::shell::digest_function() + script);
    exec.argv.extend(["harness".into(), name.clone()]);
    let output = node.transport.exec(exec).await?;
    let text = output.stdout_text();
    let mut lines = text.lines();
    let found = lines.next().zip(lines.next()).and_then(|(path, sum)| {
        let digest = sum.split_ascii_whitespace().next()?;
        (output.status.success() && path.starts_with('/'))
            .then(|| (PathBuf::from(path), digest.to_owned()))
    });
    found.ok_or_else(|| PointError::NoProgram {
        node: node.name.to_string(),
        program: name,
    })
}

async fn fetch(node: &Node, path: &Path) -> Result<Symbols, PointError> {
    let bytes = download(node, path).await?;
    let shown = path.display().to_string();
    let symbol = |source| PointError::Symbol {
        node: node.name.to_string(),
        program: shown.clone(),
        source,
    };
    let (bytes, symbols) = parse(bytes, None).await.map_err(symbol)?;
    let Some(debug_path) = symbols.debug_file_path() else {
        return Ok(symbols);
    };
    // The program of a container image has its symbols in that image.
    let mut roots = [image::ROOT, image::UNPACKED].into_iter();
    let root = roots.find(|root| path.starts_with(root)).unwrap_or("");
    match download(node, Path::new(&format!("{root}{debug_path}"))).await {
        Ok(debug) => Ok(parse(bytes, Some(debug)).await.map_err(symbol)?.1),
        Err(PointError::Transport(TransportError::Refused { source, .. }))
            if source.kind() == io::ErrorKind::NotFound =>
        {
            Ok(symbols)
        }
        Err(error) => Err(error),
    }
}

/// Parses on a blocking thread, and returns the bytes for reuse.
async fn parse(bytes: Vec<u8>, debug: Option<Vec<u8>>) -> Result<(Vec<u8>, Symbols), SymbolError> {
    let work = tokio::task::spawn_blocking(move || {
        let symbols = Symbols::read(&bytes, debug.as_deref())?;
        Ok((bytes, symbols))
    });
    work.await.unwrap_or_else(|error| {
        Err(SymbolError::NotElf {
            detail: format!("the parser aborted ({error})"),
        })
    })
}

pub(crate) async fn download(node: &Node, path: &Path) -> Result<Vec<u8>, PointError> {
    let local = |source| PointError::Local {
        program: path.display().to_string(),
        source,
    };
    let folder = tempfile::tempdir().map_err(local)?;
    let copy = folder.path().join("program");
    node.transport
        .download(path, &copy, MAX_PROGRAM_BYTES)
        .await?;
    tokio::fs::read(&copy).await.map_err(local)
}
