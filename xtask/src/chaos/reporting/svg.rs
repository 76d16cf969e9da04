//! Pictures as SVG: texts, lines and bands. They have no background, so they fit a light page and a dark one.

use std::ops::Range;

/// Colours that stand out on both a light and a dark page.
pub const GREY: &str = "#808890";
pub const BLUE: &str = "#2f8fd0";
pub const RED: &str = "#e05a3a";

/// A picture that is being drawn. Places are pixels from its top left corner.
pub struct Svg(String);

impl Svg {
    pub fn new(width: f64, height: f64, title: &str) -> Self {
        Self(format!(
            "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {height}' width='{width}' height='{height}' \
             font-family='system-ui, sans-serif' font-size='13'>\n<title>{}</title>\n",
            escaped(title)
        ))
    }

    /// `anchor` is the part of the text that stands at `x`: `start`, `middle` or `end`.
    pub fn text(&mut self, x: f64, y: f64, anchor: &str, colour: &str, text: &str) {
        let text = escaped(text);
        self.0 += &format!("<text x='{x:.1}' y='{y:.1}' text-anchor='{anchor}' fill='{colour}'>{text}</text>\n");
    }

    pub fn line(&mut self, colour: &str, points: impl IntoIterator<Item = (f64, f64)>) {
        let points: Vec<_> = points.into_iter().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        self.0 += &format!(
            "<polyline points='{}' fill='none' stroke='{colour}' stroke-width='1.5' stroke-linejoin='round'/>\n",
            points.join(" ")
        );
    }

    /// A grey area, never too narrow to be seen. It shows its title to whoever points at it.
    pub fn band(&mut self, x: Range<f64>, y: Range<f64>, opacity: f64, title: &str) {
        let width = (x.end - x.start).max(0.5);
        let height = y.end - y.start;
        let title = escaped(title);
        self.0 += &format!(
            "<rect x='{:.1}' y='{:.1}' width='{width:.1}' height='{height:.1}' fill='{GREY}' fill-opacity='{opacity}'>\
             <title>{title}</title></rect>\n",
            x.start, y.start
        );
    }

    pub fn finish(self) -> String {
        self.0 + "</svg>\n"
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
