//! Finds the user's login for a registry, wherever `docker login`, `podman login` or `skopeo login` has put it.
//!
//! skopeo cannot do that itself: it ignores Docker's `credsStore`, and under sudo it looks for root's files and runs a
//! helper as root. So it gets a file with this one login, which has no name and is gone when the process ends.
//!
//! Sources: containers-auth.json(5), and the protocol of Docker's credential helpers.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, File},
    io::{self, Read as _, Seek as _, Write as _},
    os::{fd::AsRawFd as _, unix::process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::host;

const DOCKER_HUB: &str = "docker.io";
/// The name under which Docker keeps the login for its own registry.
const DOCKER_HUB_KEY: &str = "https://index.docker.io/v1/";
/// A helper may ask the user to unlock a keyring.
const HELPER_TIMEOUT: Duration = Duration::from_secs(2 * 60);
/// The user's name in a helper's answer that has a token in place of a password.
const TOKEN_USER: &str = "<token>";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Credentials {
    /// `USER:PASSWORD` in base64.
    auth: String,
    identitytoken: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LoginFile {
    auths: BTreeMap<String, Credentials>,
    cred_helpers: BTreeMap<String, String>,
    creds_store: String,
}

#[derive(Default)]
pub(super) struct Login {
    file: Option<File>,
    /// Why a login may have been missed. A public image needs none, so this is for the error of a pull.
    pub problems: Vec<String>,
}

impl Login {
    /// `repository` is an image's name without its tag.
    pub fn find(repository: &str) -> Self {
        let (registry, path) = split_registry(repository);
        let mut login = Self::default();
        let found = first_login(
            &login_files(),
            (registry, path),
            &ask_helper,
            &mut login.problems,
        );
        match found.map(|found| unnamed_file(&json!({"auths": {registry: found}}).to_string())) {
            Some(Ok(file)) => login.file = Some(file),
            Some(Err(error)) => login
                .problems
                .push(format!("the login cannot be passed on: {error}")),
            None => {}
        }
        login
    }

    /// A path by which skopeo can read the login, for as long as this value lives.
    pub fn path(&self) -> Option<String> {
        let descriptor = self.file.as_ref()?.as_raw_fd();
        Some(format!("/proc/{}/fd/{descriptor}", std::process::id()))
    }
}

fn unnamed_file(text: &str) -> io::Result<File> {
    let mut file = File::from(rustix::fs::memfd_create(
        "login",
        rustix::fs::MemfdFlags::CLOEXEC,
    )?);
    file.write_all(text.as_bytes())?;
    file.rewind()?;
    Ok(file)
}

/// In the order in which they are read.
fn login_files() -> Vec<PathBuf> {
    let below = |variable, rest| Some(Path::new(&env::var_os(variable)?).join(rest));
    let user = invoking_user().map_or(rustix::process::getuid().as_raw(), |(user, _)| user);
    let candidates = [
        env::var_os("REGISTRY_AUTH_FILE").map(PathBuf::from),
        below("DOCKER_CONFIG", "config.json"),
        below("XDG_RUNTIME_DIR", "containers/auth.json"),
        Some(format!("/run/user/{user}/containers/auth.json").into()),
        Some(format!("/run/containers/{user}/auth.json").into()),
        below("HOME", ".config/containers/auth.json"),
        below("HOME", ".docker/config.json"),
    ];
    let files = candidates.into_iter().flatten();
    files.filter(|file| file.is_file()).collect()
}

/// The user and the group from which sudo has made this process root.
fn invoking_user() -> Option<(u32, u32)> {
    let number = |variable| env::var(variable).ok()?.parse().ok();
    let of_sudo = number("SUDO_UID").zip(number("SUDO_GID"));
    of_sudo.filter(|_| rustix::process::geteuid().is_root())
}

fn usual_name(registry: &str) -> &str {
    match registry {
        "index.docker.io" | "registry-1.docker.io" => DOCKER_HUB,
        other => other,
    }
}

/// The registry of a repository, and its path there.
fn split_registry(repository: &str) -> (&str, &str) {
    match repository.split_once('/') {
        Some((host, path)) if host == "localhost" || host.contains(['.', ':']) => {
            (usual_name(host), path)
        }
        _ => (DOCKER_HUB, repository),
    }
}

/// Whether the key of a login covers the repository. A key is a registry, a part of one, or the URL of one.
fn covers(key: &str, (registry, path): (&str, &str)) -> bool {
    let (is_url, key) = key
        .split_once("://")
        .map_or((false, key), |(_, rest)| (true, rest));
    let (host, part) = key.split_once('/').unwrap_or((key, ""));
    usual_name(host) == registry && (is_url || Path::new(path).starts_with(part))
}

/// Gets the name of a helper and that of a registry.
type AskHelper<'a> = dyn Fn(&str, &str) -> Result<Option<Credentials>, String> + 'a;

fn first_login(
    files: &[PathBuf],
    repository: (&str, &str),
    ask: &AskHelper<'_>,
    problems: &mut Vec<String>,
) -> Option<Credentials> {
    files.iter().find_map(|file| {
        login_in(file, repository, ask).unwrap_or_else(|problem| {
            problems.push(format!("{}: {problem}", file.display()));
            None
        })
    })
}

fn login_in(
    file: &Path,
    repository: (&str, &str),
    ask: &AskHelper<'_>,
) -> Result<Option<Credentials>, String> {
    let bytes = fs::read(file).map_err(|error| error.to_string())?;
    if bytes.trim_ascii().is_empty() {
        return Ok(None);
    }
    // The parser's message may quote a password.
    let file: LoginFile = serde_json::from_slice(&bytes)
        .map_err(|error| format!("line {} is not as a login writes it", error.line()))?;
    let mut helpers = file.cred_helpers.iter();
    if let Some((key, helper)) = helpers.find(|(key, _)| covers(key, repository)) {
        return ask(helper, key);
    }
    let mut entries = Vec::from_iter(file.auths.iter().filter(|(key, _)| covers(key, repository)));
    // The login for a part of a registry sorts after that for the whole, and wins.
    entries.reverse();
    if let Some((_, written)) = entries
        .iter()
        .find(|(_, it)| **it != Credentials::default())
    {
        return Ok(Some((*written).clone()));
    }
    let key = match (entries.first(), repository.0) {
        (Some((key, _)), _) => key.as_str(),
        (None, DOCKER_HUB) => DOCKER_HUB_KEY,
        (None, registry) => registry,
    };
    match file.creds_store.as_str() {
        "" => Ok(None),
        helper => ask(helper, key),
    }
}

fn ask_helper(helper: &str, key: &str) -> Result<Option<Credentials>, String> {
    let name = format!("docker-credential-{helper}");
    let program = host::find(&name).ok_or_else(|| format!("its helper {name} is not in PATH"))?;
    run_helper(&program, key).map_err(|error| format!("its helper {name} failed: {error}"))
}

/// Runs it as the user, and with the user's home folder, since that is where it keeps the login.
fn run_helper(program: &Path, key: &str) -> io::Result<Option<Credentials>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Answer {
        username: String,
        secret: String,
    }
    let mut output = unnamed_file("")?;
    let mut command = Command::new(program);
    command.arg("get").stdin(unnamed_file(key)?);
    command.stdout(output.try_clone()?).stderr(Stdio::null());
    if let Some((user, group)) = invoking_user() {
        // sudo has removed the variable by which a helper finds the session's keyring.
        command.env("XDG_RUNTIME_DIR", format!("/run/user/{user}"));
        command.uid(user).gid(group);
    }
    let code = host::wait(&mut command.spawn()?, HELPER_TIMEOUT)?.ok_or(io::ErrorKind::TimedOut)?;
    let mut text = String::new();
    output.rewind()?;
    output.read_to_string(&mut text)?;
    let (user, password, token) = match serde_json::from_str::<Answer>(&text) {
        Ok(answer) if answer.secret.is_empty() => return Ok(None),
        Ok(answer) if answer.username == TOKEN_USER => {
            (answer.username, String::new(), answer.secret)
        }
        Ok(answer) => (answer.username, answer.secret, String::new()),
        Err(_) if text.contains("credentials not found") => return Ok(None),
        // Such an answer may have the password in it.
        Err(_) if code == Some(0) => return Err(io::Error::other("its answer is no login")),
        Err(_) => return Err(io::Error::other(format!("{:?}", host::last_lines(&text)))),
    };
    Ok(Some(Credentials {
        auth: STANDARD.encode(format!("{user}:{password}")),
        identitytoken: token,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The `auth` that the files give, and the problems. A helper answers with what it was asked.
    fn found(repository: &str, texts: &[&str]) -> (Option<String>, Vec<String>) {
        let folder = tempfile::tempdir().unwrap();
        let files = Vec::from_iter(texts.iter().enumerate().map(|(index, text)| {
            let file = folder.path().join(index.to_string());
            fs::write(&file, text).unwrap();
            file
        }));
        let ask = |helper: &str, key: &str| match helper {
            "broken" => Err("it failed".to_owned()),
            _ => Ok(Some(Credentials {
                auth: format!("{helper} {key}"),
                ..Credentials::default()
            })),
        };
        let mut problems = Vec::new();
        let login = first_login(&files, split_registry(repository), &ask, &mut problems);
        (login.map(|login| login.auth), problems)
    }

    #[test]
    fn the_first_login_for_the_registry_is_taken() {
        let plain = r#"{"auths": {"example.org": {"auth": "plain"}}}"#;
        let store = r#"{"auths": {"example.org": {}}, "credsStore": "pass"}"#;
        let helper = r#"{"credHelpers": {"example.org": "cloud"}, "credsStore": "pass"}"#;
        let parts =
            r#"{"auths": {"example.org": {"auth": "all"}, "example.org/team": {"auth": "team"}}}"#;
        for (repository, files, expected) in [
            (
                "example.org/db",
                &["", r#"{"auths": {}}"#, plain][..],
                Some("plain"),
            ),
            ("example.org/db", &[store, plain], Some("pass example.org")),
            ("example.org/db", &[helper], Some("cloud example.org")),
            (
                "team/db",
                &[store],
                Some("pass https://index.docker.io/v1/"),
            ),
            ("example.org/team/db", &[parts], Some("team")),
            ("example.org/teams/db", &[parts], Some("all")),
            ("example.org.example.com/db", &[plain], None),
        ] {
            let expected = (expected.map(str::to_owned), Vec::new());
            assert_eq!(
                found(repository, files),
                expected,
                "{repository}: {files:?}"
            );
        }
    }

    #[test]
    fn a_broken_file_or_helper_is_noted_without_a_password_and_passed_over() {
        let files = [
            r#"{"auths": "hunter2"}"#,
            r#"{"credsStore": "broken"}"#,
            r#"{"auths": {"https://example.org/v2/": {"auth": "last"}}}"#,
        ];
        let (auth, problems) = found("example.org/db", &files);
        assert_eq!((auth.as_deref(), problems.len()), (Some("last"), 2));
        assert!(!problems.concat().contains("hunter2"));
    }
}
