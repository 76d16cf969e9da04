//! Signatures as text, without what callers can't depend on: the names of parameters, and the paths of types.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{Fields, FnArg, ItemTrait, Receiver, ReceiverKind, Signature, TraitItem, Type};

pub fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Prints code with spaces only between words, without trailing commas, and without the modules in paths.
pub fn text(code: &impl ToTokens) -> String {
    let mut text = String::new();
    print(code.to_token_stream(), &mut text);
    text.replace(",>", ">").replace(",)", ")")
}

fn print(tokens: TokenStream, text: &mut String) {
    for token in tokens {
        match token {
            TokenTree::Group(group) => {
                let is_bracket = group.delimiter() == Delimiter::Bracket;
                text.push(if is_bracket { '[' } else { '(' });
                print(group.stream(), text);
                text.push(if is_bracket { ']' } else { ')' });
            }
            TokenTree::Punct(mark) => text.push(mark.as_char()),
            word if text.ends_with(is_in_word) => text.push_str(&format!(" {word}")),
            word => text.push_str(&word.to_string()),
        }
        if let Some(path) = text.strip_suffix("::") {
            let start = path.trim_end_matches(is_in_word).len();
            if path[start..].starts_with(char::is_lowercase) {
                text.truncate(start);
            }
        }
    }
}

pub fn of_function(function: &Signature) -> String {
    let parameters = function.inputs.iter().map(|parameter| match parameter {
        FnArg::Receiver(receiver) => of_receiver(receiver),
        FnArg::Typed(typed) => text(&typed.ty),
    });
    let prefix = if function.asyncness.is_some() { "async " } else { "" };
    let parameters = Vec::from_iter(parameters).join(",");
    format!(
        "{prefix}fn{}({parameters}){}",
        text(&function.generics),
        text(&function.output)
    )
}

/// The type of `self`, which is the same for `&self` and `self: &Self`.
fn of_receiver(receiver: &Receiver) -> String {
    match &receiver.kind {
        ReceiverKind::Value => "Self".to_owned(),
        ReceiverKind::Reference(and, lifetime, mutability) => text(&quote::quote!(#and #lifetime #mutability Self)),
        ReceiverKind::Typed(_, kind) => text(kind),
        _ => text(receiver),
    }
}

/// A constant array is a list that may grow, so its length is left out.
pub fn of_constant(kind: &Type) -> String {
    match kind {
        Type::Array(array) => format!("[{};_]", text(&array.elem)),
        other => text(other),
    }
}

/// A variant reads like the constant or the function that can stand in for it.
pub fn of_variant(fields: &Fields) -> String {
    let each = fields.iter().map(|field| match &field.ident {
        Some(name) => format!("{name}:{}", text(&field.ty)),
        None => text(&field.ty),
    });
    let all = Vec::from_iter(each).join(",");
    match fields {
        Fields::Unit => "Self".into(),
        Fields::Unnamed(_) => format!("fn({all})->Self"),
        Fields::Named(_) => format!("{{{all}}}"),
    }
}

/// Lists the methods without a default, since a further one would break every implementation.
pub fn of_trait(item: &ItemTrait) -> String {
    let required = item.items.iter().filter_map(|member| match member {
        TraitItem::Fn(method) if method.default.is_none() => Some(format!(" {}", method.sig.ident)),
        _ => None,
    });
    format!("trait{}", String::from_iter(required))
}
