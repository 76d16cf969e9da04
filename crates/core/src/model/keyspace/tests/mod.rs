//! Redis keys in an available bucket: rule by rule, and against a model.

mod model;
mod reads;
mod rules;
