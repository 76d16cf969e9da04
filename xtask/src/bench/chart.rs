//! Torc's rates over those of another server as bars: a row for each case, a panel for each length of pipeline.

use super::standing::{self, Standing};
use crate::base::svg::{BLUE, GREY, RED, Svg};

const WIDTH: f64 = 800.0;
const LEFT: f64 = 230.0;
const TOP: f64 = 60.0;
const ROW_HEIGHT: f64 = 24.0;
/// Room for the number at the end of a panel.
const LABEL_WIDTH: f64 = 60.0;

/// Draws the chart as SVG; `None` if Torc has run alone.
pub fn draw(title: &str, standings: &[Standing]) -> Option<String> {
    let most = standings.iter().filter_map(Standing::ratio).reduce(f64::max)?.max(1.0);
    let (cases, pipelines) = standing::axes(standings);
    let top_of = |row: usize| TOP + row as f64 * ROW_HEIGHT;
    let (bottom, panel_width) = (top_of(cases.len()), (WIDTH - LEFT) / pipelines.len() as f64);

    let mut svg = Svg::new(WIDTH, bottom + 28.0, title);
    svg.text(WIDTH / 2.0, 20.0, "middle", GREY, title);
    for (row, case) in cases.iter().enumerate() {
        svg.text(LEFT - 10.0, top_of(row) + 16.0, "end", GREY, case);
    }
    for (panel, &pipeline) in pipelines.iter().enumerate() {
        let x = |ratio: f64| LEFT + panel as f64 * panel_width + (panel_width - LABEL_WIDTH) * ratio / most;
        svg.text(x(0.0), TOP - 10.0, "start", GREY, &standing::pipeline_name(pipeline));
        for (row, case) in cases.iter().enumerate() {
            let Some(ratio) = standing::find(standings, case, pipeline).and_then(Standing::ratio) else {
                continue;
            };
            let (top, label) = (top_of(row), format!("{ratio:.2}"));
            svg.band(x(0.0)..x(ratio), top + 4.0..top + ROW_HEIGHT - 4.0, 0.55, &label);
            let colour = if ratio < 1.0 { RED } else { BLUE };
            svg.text(x(most) + 8.0, top + 16.0, "start", colour, &label);
        }
        svg.line(BLUE, [(x(1.0), TOP), (x(1.0), bottom)]);
        svg.text(x(1.0), bottom + 18.0, "middle", BLUE, "as fast");
    }
    Some(svg.finish())
}
