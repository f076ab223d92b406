//! `harness issue`: the text of a bug report, without secrets.

use harness_core::exit::Exit;
use harness_engine::{export::SharedCopy, failure::Failure, results};

use crate::{args::issue::IssueArgs, terminal};

pub fn issue(args: IssueArgs) -> Result<Exit, Failure> {
    let issue = SharedCopy::new(&args.results, &args.run, &args.redact)?.issue;
    if issue.signatures.is_empty() {
        terminal::eprint(&format!(
            "warning: this run has no anomaly; harness list --failed{} shows those that do",
            results::flag(&args.results)
        ));
    }
    if args.json {
        crate::json::print(serde_json::json!(issue))
    } else {
        terminal::print_lines(&issue.document())
    }
    Ok(Exit::Valid)
}
