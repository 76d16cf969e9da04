//! The profile of one thread, in callgrind's format with uncompressed names.

use anyhow::Context;

/// The entry points of glibc's allocator and of mimalloc, without their prefixes and suffixes.
const ALLOCATING: [&str; 6] = [
    "malloc",
    "calloc",
    "zalloc",
    "realloc",
    "wmalloc_small",
    "wzalloc_small",
];
const ALLOCATOR_PREFIXES: [&str; 2] = ["mi_", "_mi_"];

#[derive(Debug, PartialEq, Eq)]
pub struct Profile {
    pub instructions: u64,
    pub data_misses: u64,
    /// Calls into the allocator. The program needs its symbols for these.
    pub allocations: u64,
}

impl Profile {
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let field = |name: &str| {
            let rest = text.lines().find_map(|line| line.strip_prefix(name));
            rest.with_context(|| format!("no line `{name}`"))
        };
        let mut instructions = 0;
        let mut data_misses = 0;
        // Callgrind leaves out the zeros at the end of a line.
        for (event, total) in field("events:")?
            .split_whitespace()
            .zip(field("totals:")?.split_whitespace())
        {
            match event {
                "Ir" => instructions = total.parse()?,
                "DLmr" | "DLmw" => data_misses += total.parse::<u64>()?,
                _ => {}
            }
        }
        Ok(Self {
            instructions,
            data_misses,
            allocations: allocations(text)?,
        })
    }
}

fn allocations(text: &str) -> anyhow::Result<u64> {
    let mut caller = "";
    let mut callee = "";
    let mut count = 0;
    for line in text.lines() {
        match line.split_once('=') {
            Some(("fn", name)) => caller = name,
            Some(("cfn", name)) => callee = name,
            Some(("calls", numbers)) if allocates(callee) && !is_in_allocator(caller) => {
                count += numbers.split(' ').next().unwrap_or_default().parse::<u64>()?;
            }
            _ => {}
        }
    }
    Ok(count)
}

fn allocates(function: &str) -> bool {
    // Callgrind appends the depth of a recursion, as in `malloc'2`.
    let name = function.split('\'').next().unwrap_or_default();
    let name = name.trim_start_matches("mi_");
    ALLOCATING.contains(&name.trim_end_matches("_aligned"))
}

fn is_in_allocator(function: &str) -> bool {
    allocates(function) || ALLOCATOR_PREFIXES.iter().any(|prefix| function.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "# callgrind format\nevents: Ir Dr Dw I1mr D1mr D1mw ILmr DLmr DLmw\nsummary: 7\n";

    #[test]
    fn only_the_last_caches_misses_of_data_are_added() -> anyhow::Result<()> {
        let profile = Profile::parse(&format!("{HEAD}totals: 9000 800 700 60 50 40 30 2 1\n"))?;
        assert_eq!((profile.instructions, profile.data_misses), (9_000, 3));
        let without_last_zeros = Profile::parse(&format!("{HEAD}totals: 9000 800\n"))?;
        assert_eq!(without_last_zeros.data_misses, 0);
        Ok(())
    }

    #[test]
    fn an_allocation_counts_once_where_it_enters_the_allocator() -> anyhow::Result<()> {
        let calls = [
            ("__rust_alloc", "mi_malloc_aligned", 1),
            ("__rust_realloc", "mi_realloc_aligned'2", 20),
            ("strdup", "malloc", 4_000),
            ("__rust_alloc", "mi_wmalloc_small", 600_000),
            ("__rust_alloc_zeroed", "mi_wzalloc_small", 7_000_000),
            ("mi_theap_realloc_zero", "mi_malloc", 50_000),
            ("realloc", "malloc", 50_000),
            ("strdup", "malloc_usable_size", 50_000),
            ("__rust_dealloc", "mi_free", 50_000),
        ];
        let lines = calls.map(|(from, to, count)| format!("fn={from}\n0 5\ncfn={to}\ncalls={count} 0 \n0 9\n\n"));
        let profile = Profile::parse(&format!("{HEAD}{}totals: 1\n", lines.concat()))?;
        assert_eq!(profile.allocations, 7_604_021);
        Ok(())
    }

    #[test]
    fn a_profile_that_is_cut_short_is_refused() {
        let error = Profile::parse(&format!("{HEAD}fn=main\n0 5\n")).expect_err("it has no totals");
        assert_eq!(error.to_string(), "no line `totals:`");
    }
}
