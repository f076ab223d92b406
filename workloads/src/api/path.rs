//! Puts values into the path of a request, and takes them out of one.

use harness_config::options::unquoted;
use serde_json::Value;

fn encoded(text: &str) -> String {
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    text.bytes().map(encode).collect()
}

fn decoded(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

/// The last segment of a link, as the value that it stands for.
pub fn last_segment(link: &str) -> Option<String> {
    decoded(link.split('?').next()?.rsplit('/').next()?)
}

/// Each parameter goes to its place in the path, or else to the query.
pub fn path_with(template: &str, parameters: &Value) -> String {
    let mut path = template.to_owned();
    for (name, value) in parameters
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(_, value)| !value.is_null())
    {
        let (place, value) = (format!("{{{name}}}"), encoded(&unquoted(value)));
        if path.contains(&place) {
            path = path.replace(&place, &value);
        } else {
            path.push(if path.contains('?') { '&' } else { '?' });
            path += &format!("{}={value}", encoded(name));
        }
    }
    path
}
