//! The protocol against shell scripts that answer well and badly.

use super::*;

const LIMIT: Duration = Duration::from_secs(20);

async fn start(after_greeting: &str) -> ProgramClient {
    let script = format!("read -r _; echo '{{\"protocol\":1}}'; read -r request; {after_greeting}");
    ProgramClient::spawn(&script)
        .unwrap()
        .greet(json!({}), LIMIT)
        .await
        .unwrap()
}

async fn invoke(client: &mut ProgramClient, f: &str, deadline: Duration) -> String {
    match client
        .invoke(Invocation {
            f,
            value: &json!(7),
            process: 0,
            deadline,
        })
        .await
    {
        Completion::Ok(value) => format!("ok {value}"),
        Completion::Fail(error) => format!("fail {} {}", error.kind, error.message),
        Completion::Info(error) => format!("info {} {}", error.kind, error.message),
    }
}

#[tokio::test]
async fn only_a_proper_answer_is_ok_or_fail() {
    for (f, script, expected) in [
        ("add", r#"echo '{"id":1,"type":"ok"}'"#, "ok 7"),
        (
            "read",
            r#"printf '{"id":1,"type":"ok","value":[]}\r\n'"#,
            "ok []",
        ),
        (
            "add",
            r#"echo '{"id":1,"type":"fail","error":"full","message":"no room"}'"#,
            "fail full no room",
        ),
        ("add", r#"echo '{"id":1,"type":"info"}'"#, "info error"),
        (
            "read",
            r#"echo '{"id":1,"type":"ok"}'"#,
            "info garbage expected a value",
        ),
        (
            "add",
            r#"echo '{"id":0,"type":"fail"}'"#,
            "info garbage expected the id 1",
        ),
        ("add", r"printf 'connecting \377\n'", "info garbage"),
        (
            "add",
            "cat /dev/zero",
            "info garbage the client printed a line of more",
        ),
        (
            "add",
            r#"printf '{"id":1,"type":"fail"}'"#,
            "info client-died",
        ),
        ("add", "exit 1", "info client-died"),
    ] {
        let outcome = invoke(&mut start(script).await, f, LIMIT).await;
        assert!(outcome.starts_with(expected), "{script}: {outcome}");
    }
}

#[tokio::test]
async fn a_final_read_is_local_only_if_the_client_says_so() {
    let ordinary = || FinalRead::Ordinary(Completion::Ok(json!([1])));
    for (reply, expected) in [
        (r#""type":"ok","local":true"#, FinalRead::Local(json!([1]))),
        (r#""type":"ok""#, ordinary()),
        (r#""type":"ok","local":"n1""#, ordinary()),
        (
            r#""type":"fail","local":true"#,
            FinalRead::Ordinary(Completion::fail("error", "error")),
        ),
    ] {
        let script = format!(
            r#"case $request in *'"final":true'*) echo '{{"id":1,"value":[1],{reply}}}' ;; esac"#
        );
        let invocation = Invocation {
            f: "read",
            value: &Value::Null,
            process: 0,
            deadline: LIMIT,
        };
        let answer = start(&script).await.read_final(invocation).await;
        assert_eq!(answer, expected, "{reply}");
    }
}

#[tokio::test]
async fn a_client_that_hangs_is_killed_with_its_children() {
    for (prefix, is_harness_killed) in [
        ("", false),
        ("setsid", false),
        ("env -i", true),
        ("setsid", true),
    ] {
        let child = r#"sh -c 'echo "{\"id\":1,\"type\":\"ok\",\"value\":$$}"; exec sleep 600'"#;
        let mut client = start(&format!("{prefix} {child} & wait")).await;
        let stat = format!(
            "/proc/{}/stat",
            &invoke(&mut client, "add", LIMIT).await[3..]
        );
        let outcome = invoke(&mut client, "add", Duration::from_millis(50)).await;
        assert!(outcome.starts_with("info timeout"), "{outcome}");
        let is_alive = || std::fs::read_to_string(&stat).is_ok_and(|text| !text.contains(") Z"));
        assert!(is_alive());
        // A kill of the harness closes its pipes, and drops nothing.
        let ProgramClient {
            _process: process, ..
        } = client;
        let _undropped = process
            .map(|(group, _)| group)
            .filter(|_| is_harness_killed);
        let gone = async {
            while is_alive() {
                sleep(LAST_WORDS).await;
            }
        };
        timeout(LIMIT, gone).await.expect(prefix);
    }
}

#[tokio::test]
async fn another_version_is_refused() {
    let client = ProgramClient::spawn(r#"read -r _; echo '{"protocol":2}'"#).unwrap();
    let error = client.greet(json!({}), LIMIT).await.err().unwrap();
    assert!(
        error.message.starts_with(r#"expected {"protocol":1}"#),
        "{error}"
    );
}
