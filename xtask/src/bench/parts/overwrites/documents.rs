//! JSON documents of 4 to 10 KB, shaped like a shop's orders. Each value names its key and version.

use std::fmt::Write as _;

use crate::base::draw::Draw;

const DOCUMENTS: usize = 2_000;
const WORDS: u64 = 5_000;
const LETTERS: &[u8] = b"eeettaaooiinnsshhrdlcumwfgypb";

pub struct Documents(Vec<String>);

impl Documents {
    pub fn new() -> Self {
        let draw = &mut Draw::new(1, 0);
        let word = |_| String::from_iter((0..3 + draw.below(7)).map(|_| char::from(draw.one_of(LETTERS))));
        let words = Vec::from_iter((0..WORDS).map(word));
        Self((0..DOCUMENTS).map(|_| items(&words, draw)).collect())
    }

    pub fn mean_bytes(&self) -> u64 {
        (self.0.iter().map(String::len).sum::<usize>() / DOCUMENTS) as u64
    }

    pub fn value(&self, key: u64, version: u32) -> String {
        let items = &self.0[Draw::new(key, version.into()).below(DOCUMENTS as u64) as usize];
        format!(r#"{{"order":{key},"version":{version},"items":[{items}]}}"#)
    }
}

fn items(words: &[String], draw: &mut Draw) -> String {
    let bytes = 4_100 + draw.below(5_800) as usize;
    let mut text = String::new();
    while text.len() < bytes {
        // As in a language, a word's frequency falls with its rank.
        let mut word = || &words[(WORDS as f64).powf(draw.below(1_000) as f64 / 1e3) as usize - 1];
        let title = [(); 5].map(|()| word().as_str()).join(" ");
        let category = word();
        let [sku, quantity, euros, cents] = [1_000_000, 5, 200, 100].map(|bound| draw.below(bound));
        let _ = write!(
            text,
            r#"{{"sku":"SKU-{sku:06}","title":"{title}","quantity":{quantity},"price":{euros}.{cents:02},"#
        );
        let _ = write!(text, r#""currency":"EUR","category":"{category}","in_stock":true}},"#);
    }
    text.pop();
    text
}
