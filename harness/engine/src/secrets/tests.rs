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
