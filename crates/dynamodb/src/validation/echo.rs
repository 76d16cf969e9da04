//! Formats a value of the request for an error to quote. A long value is cut short, but keeps its closing brackets. AWS
//! quotes most values as Java's `toString` prints them, and some as JSON.

use crate::protocol::json::Json;
use crate::protocol::messages::{QUOTE_BYTES_MAX, excerpt};
use crate::validation::items::ATTRIBUTE_VALUE;
use crate::validation::shapes::{Member, Shape};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// `[KeySchemaElement(attributeName=id, keyType=HASH)]`
    Java,
    Json,
}

pub(super) fn of(shape: &Shape, json: &Json<'_>, style: Style) -> String {
    let mut echo = Echo {
        out: String::new(),
        style,
    };
    echo.value(shape, json);
    echo.out
}

pub(super) fn java_name(member: &str) -> String {
    let (first, rest) = member.split_at(1);
    first.to_ascii_lowercase() + rest
}

struct Echo {
    out: String,
    style: Style,
}

impl Echo {
    fn value(&mut self, shape: &Shape, json: &Json<'_>) {
        match (shape, json) {
            (Shape::AttributeValue, Json::Object(_)) => self.structure("AttributeValue", ATTRIBUTE_VALUE, json),
            (Shape::Structure(name, members), Json::Object(_)) => self.structure(name, members, json),
            (Shape::List(of, _), Json::List(elements)) => {
                self.all("[]", elements, |echo, element| echo.value(of, element));
            }
            (Shape::Map(of) | Shape::Tables(of, _), Json::Object(entries)) => {
                self.all("{}", entries, |echo, (key, json)| echo.entry(key, of, json));
            }
            (_, Json::Text(text)) => self.text(text),
            (_, Json::Bool(value)) => self.out += &value.to_string(),
            _ => self.out += &json.as_integer().map_or("null".into(), |number| number.to_string()),
        }
    }

    fn structure(&mut self, name: &str, members: &[Member], object: &Json<'_>) {
        let present = (members.iter()).filter_map(|member| Some((member, object.get(member.name)?)));
        if self.style == Style::Json {
            return self.all("{}", present, |echo, (member, json)| {
                echo.entry(member.name, &member.shape, json)
            });
        }
        self.out += name;
        self.all("()", present, |echo, (member, json)| {
            echo.entry(&java_name(member.name), &member.shape, json)
        });
    }

    fn entry(&mut self, key: &str, shape: &Shape, json: &Json<'_>) {
        self.text(key);
        self.out += if self.style == Style::Json { ":" } else { "=" };
        if self.out.len() > QUOTE_BYTES_MAX {
            return self.out += "...";
        }
        self.value(shape, json);
    }

    fn text(&mut self, text: &str) {
        match self.style {
            Style::Java => self.out += &excerpt(text),
            Style::Json => self.out += &excerpt(&serde_json::Value::from(excerpt(text)).to_string()),
        }
    }

    fn all<T>(&mut self, brackets: &str, elements: impl IntoIterator<Item = T>, each: impl Fn(&mut Self, T)) {
        self.out += &brackets[..1];
        for (index, element) in elements.into_iter().enumerate() {
            if index > 0 {
                self.out += if self.style == Style::Json { "," } else { ", " };
            }
            if self.out.len() > QUOTE_BYTES_MAX {
                self.out += "...";
                break;
            }
            each(self, element);
        }
        self.out += &brackets[1..];
    }
}
