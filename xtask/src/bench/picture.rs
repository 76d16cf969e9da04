//! A minute in which a node is killed and returns, as a picture that is small enough for a page.

use super::parts::failover::Failover;
use crate::base::svg::{BLUE, GREY, RED, Svg};

const WIDTH: f64 = 800.0;
const HEIGHT: f64 = 250.0;
const LEFT: f64 = 60.0;
const RIGHT: f64 = 785.0;
const TOP: f64 = 48.0;
const BOTTOM: f64 = 205.0;

/// The whole picture.
pub fn draw(failover: &Failover) -> String {
    let per_second = |bins: &[u64]| -> Vec<f64> {
        let bins_a_second = (1.0 / failover.series.bin_seconds).round().max(1.0) as usize;
        bins.chunks(bins_a_second)
            .map(|bins| bins.iter().sum::<u64>() as f64)
            .collect()
    };
    let (done, failed) = (
        per_second(&failover.series.completed),
        per_second(&failover.series.failed),
    );
    let seconds = done.len().max(1) as f64;
    let most = done
        .iter()
        .chain(&failed)
        .fold(failover.rate as f64, |most, &value| most.max(value))
        * 1.1;
    let x = |second: f64| LEFT + (RIGHT - LEFT) * second / seconds;
    let y = |value: f64| BOTTOM - (BOTTOM - TOP) * value / most;

    let mut svg = Svg::new(WIDTH, HEIGHT, &failover.sentence());
    let (killed, started) = (x(failover.killed_at), x(failover.started_at));
    let away = "one of three nodes is dead";
    svg.band(killed..started, TOP..BOTTOM, 0.15, away);
    svg.text(killed.midpoint(started), TOP.midpoint(BOTTOM), "middle", GREY, away);
    for value in [0.0, failover.rate as f64] {
        svg.text(LEFT - 8.0, y(value) + 4.0, "end", GREY, &value.to_string());
    }
    for second in (0..=seconds as u32).step_by(10) {
        svg.text(x(second.into()), BOTTOM + 20.0, "middle", GREY, &format!("{second} s"));
    }
    svg.line(GREY, [(LEFT, BOTTOM), (RIGHT, BOTTOM)]);
    for (name, values, colour, edge, anchor) in [
        ("operations done each second", done, BLUE, LEFT, "start"),
        ("failed", failed, RED, RIGHT, "end"),
    ] {
        let sum: f64 = values.iter().sum();
        svg.text(edge, 20.0, anchor, colour, &format!("{name}: {sum} in all"));
        let point = |(second, value)| (x(second as f64 + 0.5), y(value));
        svg.line(colour, values.into_iter().enumerate().map(point));
    }
    svg.finish()
}

#[cfg(test)]
mod tests {
    use super::draw;
    use crate::bench::measuring::load::Series;
    use crate::bench::parts::failover::Failover;

    #[test]
    fn the_picture_has_a_point_for_each_second_and_says_what_failed() {
        let svg = draw(&Failover {
            rate: 100,
            killed_at: 20.0,
            started_at: 40.0,
            series: Series {
                bin_seconds: 0.25,
                completed: vec![25; 240],
                failed: [vec![0; 80], vec![3], vec![0; 159]].concat(),
            },
        });
        let lines = svg.lines().filter(|line| line.starts_with("<polyline"));
        let points: Vec<_> = lines.map(|line| line.matches(',').count()).collect();
        assert_eq!(points, [2, 60, 60], "the axis, what was done, and what failed");
        assert!(svg.contains("6000 in all") && svg.contains("failed: 3 in all"), "{svg}");
    }
}
