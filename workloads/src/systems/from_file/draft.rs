//! The files that `harness system new` writes.

use harness_core::frame::image::{ENTRY_POINT, ImageSettings};
use serde_json::json;

use super::{Definition, definition::check_name};

const FORM: &str = include_str!("new/system.yaml");
const CLIENT: &str = include_str!("new/client.py");

/// Paths and texts of a system with this name, the YAML file first: a copy of `model`, or a form to fill in.
pub fn draft(name: &str, model: Option<&Definition>) -> Result<Vec<(String, String)>, String> {
    check_name(name).map_err(|why| format!("name: {name:?} {why}"))?;
    let Some(model) = model else {
        let form = FORM.replace("NAME", name);
        return Ok(vec![
            (format!("{name}.yaml"), form),
            (format!("{name}/client.py"), CLIENT.to_owned()),
        ]);
    };
    let lines = model.document.text().lines().map(|line| match line {
        _ if line.starts_with("name:") => format!("name: {name}\n"),
        _ if line.starts_with("# yaml-language-server:") => {
            format!("# yaml-language-server: $schema={name}/system.json\n")
        }
        _ => format!("{line}\n"),
    });
    let files = model
        .files
        .iter()
        .map(|(file, text)| (format!("{name}/{file}"), text.clone()));
    Ok([(format!("{name}.yaml"), lines.collect())]
        .into_iter()
        .chain(files)
        .collect())
}

/// The text of a [`draft`] for a product that ships as an image. A form also gets what the image says about itself.
///
/// All text from the image is written as JSON, so that it stays one value or one comment.
pub fn draft_for_image(text: &str, image: &str, settings: &ImageSettings, is_form: bool) -> String {
    let mut lines = Vec::new();
    for line in text.lines() {
        match line.split(':').next().unwrap_or_default() {
            "name" => lines.extend([line.to_owned(), format!("image: {}", json!(image))]),
            "image" => {}
            _ if !is_form => lines.push(line.to_owned()),
            "packages" => lines.extend(described(settings)),
            "suites" => {}
            "program" => lines.push(format!(
                "program: {} # the server's executable, not a script that starts it",
                json!(settings.command(&[]).first().unwrap_or(&ENTRY_POINT))
            )),
            "ports" if !settings.tcp_ports().is_empty() => lines.push(format!(
                "ports: {:?} # the first must be the one between members",
                settings.tcp_ports()
            )),
            "start" => lines.extend([
                format!("# {ENTRY_POINT} runs the image's entry point. Put arguments after it, and variables before it."),
                format!("start: {ENTRY_POINT}"),
            ]),
            _ => lines.push(line.to_owned()),
        }
    }
    lines.join("\n") + "\n"
}

/// The image's description as a field, and as comments what applies without one.
fn described(settings: &ImageSettings) -> Vec<String> {
    let description = settings.labels.get("org.opencontainers.image.description");
    let mut lines = Vec::from_iter(description.map(|text| format!("description: {}", json!(text))));
    // A value may be a secret.
    let variables = settings.env.iter().filter_map(|it| it.split('=').next());
    for (what, value) in [
        ("entry point", json!(settings.entrypoint)),
        ("default arguments", json!(settings.cmd)),
        ("variables", json!(Vec::from_iter(variables))),
        ("user", json!(settings.user)),
        (
            "volumes, which hold data as {data} does",
            json!(Vec::from_iter(settings.volumes.keys())),
        ),
    ] {
        if value != json!([]) && value != json!("") {
            lines.push(format!("# The image's {what}: {value}"));
        }
    }
    // YAML also ends a line at these three, which JSON does not escape.
    let one_line = |line: String| line.replace(['\u{85}', '\u{2028}', '\u{2029}'], " ");
    lines.into_iter().map(one_line).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn text_from_an_image_adds_no_field_to_a_draft_and_no_value_of_a_variable() {
        let text = "x\nwipe: evil\u{2028}wipe: evil";
        let settings = json!({
            "Entrypoint": [text], "User": text, "Volumes": {text: {}}, "Env": ["KEY=hunter2"],
            "Labels": {"org.opencontainers.image.description": text},
        });
        let settings = serde_json::from_value(settings).unwrap();
        let draft = draft_for_image(FORM, "mydb:1", &settings, true);
        let fields: Value = serde_yaml::from_str(&draft).unwrap();
        assert_eq!(fields["image"], "mydb:1");
        assert_eq!(fields.get("wipe"), None);
        assert!(draft.contains("KEY") && !draft.contains("hunter2"));
    }
}
