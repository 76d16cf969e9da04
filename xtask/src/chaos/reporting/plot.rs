//! The run as a picture: four panels over the same time, faults as bands behind them.

use super::report::Report;
use super::sample::Sample;
use super::svg::{BLUE, GREY, RED, Svg};

const WIDTH: f64 = 1_200.0;
const LEFT: f64 = 80.0;
const RIGHT: f64 = 1_180.0;
const TOP: f64 = 80.0;
const PANEL_HEIGHT: f64 = 150.0;
const PANEL_GAP: f64 = 40.0;
/// Points of a line: one for every two pixels. Each is the mean of its seconds.
const POINTS_MAX: usize = 600;

/// A line's name, and its value in a second.
type Line = (&'static str, fn(&Sample) -> u64);

const PANELS: [[Line; 2]; 4] = [
    [
        ("operations a second", |sample| sample.operations),
        ("errors a second", |sample| sample.errors),
    ],
    [
        ("writes by fallbacks a second", |sample| sample.sloppy),
        ("reads of siblings a second", |sample| sample.siblings),
    ],
    [
        ("hints that wait", |sample| sample.hints),
        ("records repaired a second", |sample| sample.repairs),
    ],
    [
        ("MiB of memory, all nodes", |sample| sample.memory_bytes >> 20),
        ("the largest node", |sample| sample.memory_bytes_max >> 20),
    ],
];

/// The whole picture, as SVG.
pub fn draw(report: &Report) -> String {
    let top_of = |panel: usize| TOP + panel as f64 * (PANEL_HEIGHT + PANEL_GAP);
    let height = top_of(PANELS.len());
    let end_s = report.samples.last().map_or(1.0, |sample| sample.at_s.max(1.0));
    let x = |at_s: f64| LEFT + (RIGHT - LEFT) * (at_s / end_s).clamp(0.0, 1.0);
    let title = format!(
        "Chaos: {:.0} minutes, {} operations, {} faults, {} broken promises",
        report.seconds / 60.0,
        report.reads + report.writes,
        report.faults.len(),
        report.broken_promises
    );
    let legend = "Grey: a fault lasts; faint grey: until all nodes are ready again. Point at a band to see which.";
    let mut svg = Svg::new(WIDTH, height, &title);
    svg.text(LEFT, 24.0, "start", GREY, &title);
    svg.text(LEFT, 44.0, "start", GREY, legend);
    for mark in &report.faults {
        let what = format!("{:.0} s: {}", mark.began_s, mark.what);
        svg.band(x(mark.began_s)..x(mark.ended_s), TOP..height - PANEL_GAP, 0.3, &what);
        svg.band(x(mark.ended_s)..x(mark.whole_s), TOP..height - PANEL_GAP, 0.1, &what);
    }
    for (number, lines) in PANELS.into_iter().enumerate() {
        panel(&mut svg, top_of(number), lines, &report.samples, x);
    }
    svg.finish()
}

fn panel(svg: &mut Svg, top: f64, lines: [Line; 2], samples: &[Sample], x: impl Fn(f64) -> f64) {
    let values = lines.iter().flat_map(|(_, of)| samples.iter().map(of));
    let high = values.fold(1, u64::max);
    let bottom = top + PANEL_HEIGHT;
    svg.line(GREY, [(LEFT, top), (LEFT, bottom), (RIGHT, bottom)]);
    svg.text(LEFT - 6.0, top + 10.0, "end", GREY, &high.to_string());
    svg.text(LEFT - 6.0, bottom, "end", GREY, "0");
    for ((name, of), colour, edge, anchor) in [(lines[0], BLUE, LEFT, "start"), (lines[1], RED, RIGHT, "end")] {
        let point = |samples: &[Sample]| {
            let at_s = samples.iter().map(|sample| sample.at_s).sum::<f64>() / samples.len() as f64;
            let value = samples.iter().map(of).sum::<u64>() as f64 / samples.len() as f64;
            (x(at_s), bottom - PANEL_HEIGHT * value / high as f64)
        };
        let seconds_a_point = samples.len().div_ceil(POINTS_MAX).max(1);
        svg.line(colour, samples.chunks(seconds_a_point).map(point));
        svg.text(edge, top - 6.0, anchor, colour, name);
    }
}
