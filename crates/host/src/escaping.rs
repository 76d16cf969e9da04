//! Escaping of untrusted text, such as keys and file names, for a terminal and for a shell.

use std::fmt::Write as _;

/// Text that stays on one line, and can neither control a terminal nor reverse the text around it.
pub fn one_line(text: impl AsRef<[u8]>) -> String {
    escaped(text.as_ref(), &[])
}

/// Like [`one_line`], for text of several lines.
pub fn plain_lines(text: &str) -> String {
    escaped(text.as_bytes(), &['\n'])
}

/// Quotes a word for a shell, for commands that messages suggest.
pub fn shell_word(word: &str) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_./:=@%+,".contains(character);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    if !word.chars().any(is_active) {
        return format!("'{}'", word.replace('\'', r"'\''"));
    }
    let mut quoted = String::from("$'");
    for character in word.chars() {
        if is_active(character) || "'\\!".contains(character) {
            for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                let _ = write!(quoted, "\\{byte:03o}");
            }
        } else {
            quoted.push(character);
        }
    }
    quoted + "'"
}

/// The text with its control characters, except those in `kept`, and its invalid UTF-8 written as escapes.
pub fn escaped(bytes: &[u8], kept: &[char]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            let _ = match character {
                _ if !is_active(character) || kept.contains(&character) => text.write_char(character),
                '\n' | '\r' | '\t' => write!(text, "{}", character.escape_default()),
                _ => write!(text, "\\u{:04x}", u32::from(character)),
            };
        }
        let _ = write!(text, "{}", chunk.invalid().escape_ascii());
    }
    text
}

/// True for a character that a terminal acts on: C0, DEL and C1; the separators of lines and paragraphs; and the
/// controls of Unicode's bidirectional algorithm.
fn is_active(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACTIVE: &str = "a\x1b[31m\n\r\t\x7f\u{9b}\u{202e}\u{2066}\u{2028}é7";

    #[test]
    fn what_a_terminal_acts_on_is_escaped_and_other_text_stays() {
        assert_eq!(one_line(ACTIVE), r"a\u001b[31m\n\r\t\u007f\u009b\u202e\u2066\u2028é7");
        assert_eq!(one_line(b"\x9b\xff"), r"\x9b\xff");
        assert_eq!(one_line("Zoë שלום 👩‍💻 a\\b"), "Zoë שלום 👩‍💻 a\\b");
    }

    #[test]
    fn escaped_json_means_the_same() {
        let json = one_line(serde_json::json!(ACTIVE).to_string());
        assert_eq!(serde_json::from_str::<String>(&json).expect("JSON"), ACTIVE);
    }

    #[test]
    #[ignore = "needs bash: cargo xtask ci slow-tests"]
    fn a_shell_reads_a_quoted_word_as_it_was() {
        for word in ["user:7", "", "a b", "it's", "$(echo x);*", "~", "\\'\n!", ACTIVE] {
            let quoted = shell_word(word);
            assert_eq!(one_line(&quoted), quoted);
            let mut shell = std::process::Command::new("bash");
            let read = shell.args(["-c", &format!("printf '<%s>' {quoted}")]).output();
            assert_eq!(read.expect("bash").stdout, format!("<{word}>").as_bytes());
        }
    }
}
