use super::*;

fn secrets_of(files: &[(&str, &str)]) -> Secrets {
    let files = files
        .iter()
        .map(|(name, text)| (Path::new(*name), text.as_bytes()));
    Secrets::find(files, &[]).unwrap()
}

#[test]
fn a_marked_value_is_removed_however_a_program_has_escaped_it() {
    let file = r#"{secrets: [licence], options: {licence: "/q z'j\"x\\é*😀9"}}"#;
    let secrets = secrets_of(&[("system.yaml", file)]);
    for (program, printed) in [
        ("curl", "%2fq+z%27j%22x%5c%c3%a9%2a%f0%9f%98%809"),
        ("quote", "/q%20z%27j%22x%5C%C3%A9%2A%F0%9F%98%809"),
        ("repr", r#"/q z\'j"x\\é*😀9"#),
        ("repr of bytes", r#"/q z\'j"x\\\xc3\xa9*\xf0\x9f\x98\x809"#),
        ("json.dumps", r#"/q z'j\"x\\\u00e9*\ud83d\ude009"#),
        (
            "json.dumps twice",
            r#"/q z'j\\\"x\\\\\\u00e9*\\ud83d\\ude009"#,
        ),
        ("html.escape", r"/q z&#x27;j&quot;x\é*😀9"),
        ("an excerpt", "%2fq+z%2…"),
    ] {
        let clean = secrets.redact_string(&format!("a {printed} b"), true);
        assert_eq!(clean, "a REDACTED b", "{program}");
    }
    assert_eq!(secrets.redact_string("/q z'J", true), "/q z'J");
}

#[test]
fn variables_are_secret_by_name_by_mark_and_by_form() {
    let file = "secrets: [LICENCE, SEAT]\nstart: SEAT=Zq-seat-77 entry-point\n";
    let variables = r#"[["DB_PASSWORD", "Zq-image-77"], ["LICENCE", "Zq-licence-77"], ["ALLOW_EMPTY_PASSWORD", "yes"],
        ["DB_URL", "postgres://me:Zq-url-77@db/main"], ["DB_VERSION", "10.11.6+maria~deb12"]]"#;
    let secrets = secrets_of(&[("system.yaml", file), ("captured.json", variables)]);
    let log = "Zq-image-77 Zq-licence-77 Zq-seat-77 Zq-url-77 yes 10.11.6+maria~deb12";
    assert_eq!(
        secrets.redact_string(log, true),
        "REDACTED REDACTED REDACTED REDACTED yes 10.11.6+maria~deb12"
    );
}

#[test]
fn the_logins_of_docker_are_a_secret_file_under_any_name() {
    let logins = r#"{"auths": {"example.org": {"auth": "bWU6WnEtbG9naW4tNzc="}}}"#;
    let secrets = secrets_of(&[("system/config.json", logins)]);
    let clean = secrets.redact_file(Path::new("system/config.json"), logins.as_bytes());
    assert_eq!(&*clean.unwrap(), b"REDACTED\n");
    let log = "bWU6WnEtbG9naW4tNzc= Zq-login-77";
    assert_eq!(secrets.redact_string(log, true), "REDACTED REDACTED");
}

fn history_with(f: &str, answer: &serde_json::Value) -> String {
    format!(
        "{}\n",
        serde_json::json!({"type": "ok", "f": f, "value": answer})
    )
}

#[test]
fn an_answer_loses_its_secrets_and_keeps_what_only_describes_them() {
    let answer = serde_json::json!({
        "password": "blue",
        "colour": "blue",
        "pin_secret": 90_210_777,
        "credentials": {"user": "me", "key": "Zq7aaaaaaaaaaaa", "made": "2026-01-02T03:04:05Z"},
        "core.trust_password": "true",
        "oidc.client.secret": {"type": "string", "scope": "global"},
        "token_type": "Bearer",
    });
    let history = history_with("api-read", &answer);
    let secrets = secrets_of(&[(HISTORY, &history)]);
    let clean = secrets.redact_file(Path::new(HISTORY), history.as_bytes());
    let clean: serde_json::Value = serde_json::from_slice(&clean.unwrap()).unwrap();
    let mut expected = answer;
    expected["pin_secret"] = "REDACTED-1".into();
    expected["credentials"]["key"] = "REDACTED-2".into();
    expected["password"] = "REDACTED-3".into();
    assert_eq!(clean["value"], expected);
    assert_eq!(
        secrets.redact_string("a global string, blue", true),
        "a global string, REDACTED"
    );
}

#[test]
fn the_token_of_another_operation_is_a_digest_and_stays() {
    let history = history_with("join", &serde_json::json!({"token": "9f2c41d07be3a655"}));
    let secrets = secrets_of(&[(HISTORY, &history)]);
    let clean = secrets.redact_file(Path::new(HISTORY), history.as_bytes());
    assert_eq!(&*clean.unwrap(), history.as_bytes());
}

#[test]
fn the_answers_of_a_run_in_progress_are_learnt_as_their_lines_are_completed() {
    let run = tempfile::tempdir().unwrap();
    let meta = r#"{"workload": "membership", "settings": {"data-workload": {"value": "api"}}}"#;
    std::fs::write(run.path().join("meta.json"), meta).unwrap();
    let line = |secret| history_with("api-write", &serde_json::json!({"secret": secret}));
    let history = line("Zq7-first") + &line("Zq7-second");
    let mut files = ConfigurationFiles::default();
    for (length, expected) in [
        (history.len() - 9, "REDACTED Zq7-second"),
        (history.len(), "REDACTED REDACTED"),
    ] {
        std::fs::write(run.path().join(HISTORY), &history[..length]).unwrap();
        files.add_run(run.path());
        let secrets = files.secrets().unwrap();
        assert_eq!(
            secrets.redact_string("Zq7-first Zq7-second", false),
            expected
        );
    }
}
