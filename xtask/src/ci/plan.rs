//! The shape of a plan of steps, and the choice of those that a command line asks for.

use std::path::Path;

use anyhow::bail;

pub struct Step {
    pub name: &'static str,
    /// Steps that make what this one uses. They come earlier in the plan, and run whenever this one does.
    pub needs: &'static [&'static str],
    pub work: Work,
}

pub enum Work {
    /// Returns a remark for the table.
    Whole(fn(&Path) -> anyhow::Result<String>),
    /// Lists parts, each of which has its own outcome, as `STEP:PART`.
    InParts(fn(&Path) -> anyhow::Result<Vec<Part>>),
}

pub struct Part {
    pub name: String,
    pub run: Box<dyn Fn() -> anyhow::Result<String>>,
}

/// Steps that run one after another.
pub type Lane = &'static [Step];

/// Lanes that run at the same time.
pub struct Round {
    pub lanes: &'static [Lane],
    /// Only `--all` has it.
    pub is_long: bool,
}

pub const fn step(
    name: &'static str,
    needs: &'static [&'static str],
    run: fn(&Path) -> anyhow::Result<String>,
) -> Step {
    Step {
        name,
        needs,
        work: Work::Whole(run),
    }
}

impl Round {
    pub fn steps(&self) -> impl Iterator<Item = &'static Step> + use<> {
        self.lanes.iter().copied().flatten()
    }
}

impl Step {
    /// True for the step's own name, and for `STEP:PART` if it has parts.
    pub fn is_named_by(&self, name: &str) -> bool {
        match name.split_once(':') {
            Some((step, _)) => step == self.name && matches!(self.work, Work::InParts(_)),
            None => name == self.name,
        }
    }
}

/// The steps of these names and those that they need, in the order of the plan.
pub fn find(plan: &[Round], names: &[impl AsRef<str>]) -> anyhow::Result<Vec<&'static Step>> {
    let mut steps = Vec::from_iter(plan.iter().flat_map(Round::steps));
    let mut wanted = Vec::from_iter(names.iter().map(AsRef::as_ref));
    if let Some(unknown) = wanted
        .iter()
        .find(|name| !steps.iter().any(|step| step.is_named_by(name)))
    {
        let known: Vec<&str> = steps.iter().map(|step| step.name).collect();
        bail!("no step `{unknown}`; the steps are: {}", known.join(", "));
    }
    for step in steps.iter().rev() {
        if wanted.iter().any(|name| step.is_named_by(name)) {
            wanted.extend(step.needs);
        }
    }
    steps.retain(|step| wanted.iter().any(|name| step.is_named_by(name)));
    Ok(steps)
}
