//! A real Chromium, driven through ChromeDriver (W3C WebDriver). It can reach nothing but this machine. A test fails at
//! its end if a page has thrown an error or violated its policy.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use base64::Engine as _;
use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Http, PortBlock, eventually};

pub const TAB: &str = "\u{e004}";
pub const ENTER: &str = "\u{e007}";
pub const ARROW_LEFT: &str = "\u{e012}";
pub const ARROW_UP: &str = "\u{e013}";
pub const ESCAPE: &str = "\u{e00c}";
const WAIT: Duration = Duration::from_secs(100);
const FLAGS: [&str; 10] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--no-proxy-server",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];
/// Swallows the next click unless it reaches the element at an XPath, and notes that. After ChromeDriver has aimed, a
/// redraw may move the element or disable it.
const CLICK_GUARD: &str = "
    const [path] = arguments;
    window.isClickLost = true;
    removeEventListener('click', window.clickGuard, true);
    window.clickGuard = (event) => {
        const found = document.evaluate(path, document, null, XPathResult.FIRST_ORDERED_NODE_TYPE).singleNodeValue;
        window.isClickLost = !found?.contains(event.target);
        if (!window.isClickLost) return;
        event.preventDefault();
        event.stopPropagation();
    };
    addEventListener('click', window.clickGuard, { capture: true, once: true });";

pub struct Browser {
    driver: Child,
    address: String,
    session: String,
    _profile: TempDir,
    _port_block: PortBlock,
}

impl Browser {
    /// With a laptop's screen. It takes any certificate.
    pub fn start() -> Self {
        let port_block = PortBlock::take();
        let profile = tempfile::tempdir().expect("a directory");
        let driver = Command::new("chromedriver")
            .arg(format!("--port={}", port_block.base_port()))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .expect("chromedriver is installed; `cargo xtask ci console` does that");
        let mut flags = Vec::from(FLAGS.map(String::from));
        flags.push(format!("--user-data-dir={}", profile.path().display()));
        // Chromium's sandbox refuses root.
        flags.extend(geteuid().is_root().then(|| "--no-sandbox".into()));
        let mut browser = Self {
            driver,
            address: format!("127.0.0.1:{}", port_block.base_port()),
            session: String::new(),
            _profile: profile,
            _port_block: port_block,
        };
        eventually("ChromeDriver listens", WAIT, || Http::connect(&browser.address).is_ok());
        let wanted = json!({
            "acceptInsecureCerts": true,
            "goog:chromeOptions": { "args": flags },
            "goog:loggingPrefs": { "browser": "SEVERE" },
        });
        let session = browser.post("", json!({ "capabilities": { "alwaysMatch": wanted } }));
        browser.session = format!("/{}", session["sessionId"].as_str().expect("a session"));
        browser.emulate(1440, "light");
        browser
    }

    /// A screen so many pixels wide, and the system's colour scheme.
    pub fn emulate(&self, width: u32, scheme: &str) {
        let screen = json!({ "width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false });
        let media = json!({ "features": [{ "name": "prefers-color-scheme", "value": scheme }] });
        for (name, parameters) in [("setDeviceMetricsOverride", screen), ("setEmulatedMedia", media)] {
            self.post(
                "/goog/cdp/execute",
                json!({ "cmd": format!("Emulation.{name}"), "params": parameters }),
            );
        }
    }

    pub fn open(&self, url: &str) {
        self.post("/url", json!({ "url": url }));
    }

    /// The value of a JavaScript expression.
    pub fn value(&self, expression: &str) -> Value {
        self.post(
            "/execute/sync",
            json!({ "script": format!("return {expression}"), "args": [] }),
        )
    }

    pub fn count(&self, selector: &str) -> u64 {
        let count = self.value(&format!("document.querySelectorAll({}).length", json!(selector)));
        count.as_u64().expect("a number")
    }

    /// What can be read in the elements that match.
    pub fn text(&self, selector: &str) -> String {
        let all = format!("[...document.querySelectorAll({})]", json!(selector));
        let text = self.value(&format!(
            "{all}.map((it) => it.innerText ?? it.textContent).join('\\n')"
        ));
        text.as_str().expect("a text").to_owned()
    }

    /// Waits until these elements show this text.
    #[track_caller]
    pub fn sees(&self, selector: &str, text: &str) {
        self.until(&format!("{selector} shows '{text}'"), || {
            self.text(selector).contains(text)
        });
    }

    #[track_caller]
    pub fn until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let give_up = Instant::now() + WAIT;
        while !holds() {
            assert!(
                Instant::now() < give_up,
                "never: {what}. The page:\n{}",
                self.text("body")
            );
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Clicks the button or link with this label, once it can be used.
    #[track_caller]
    pub fn click(&self, label: &str) {
        self.click_within("", label);
    }

    /// The same below the elements of an XPath.
    #[track_caller]
    pub fn click_within(&self, scope: &str, label: &str) {
        let labelled = format!("normalize-space()='{label}' or strong='{label}'");
        let path = format!("{scope}//*[self::button or self::a][not(@aria-disabled)][{labelled}]");
        let guard = json!({ "script": CLICK_GUARD, "args": [path] });
        self.until(&format!("a click reaches {path}"), || {
            self.post("/execute/sync", guard.clone());
            self.act_on(&path, "click", json!({}));
            self.value("window.isClickLost") != true
        });
    }

    /// Replaces what the field with this label holds.
    #[track_caller]
    pub fn fill(&self, label: &str, text: &str) {
        let path = format!("//label[span='{label}']/*[self::input or self::textarea]");
        // Control and A select all.
        self.act_on(&path, "value", json!({ "text": format!("\u{e009}a\u{e000}{text}") }));
    }

    /// Chooses an option of the list with this label.
    #[track_caller]
    pub fn choose(&self, label: &str, option: &str) {
        let path = format!("//label[span='{label}']/select/option[.='{option}']");
        self.act_on(&path, "click", json!({}));
    }

    pub fn press(&self, key: &str) {
        let strokes = ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        self.post(
            "/actions",
            json!({ "actions": [{ "type": "key", "id": "keyboard", "actions": strokes }] }),
        );
    }

    /// Presses Tab until the element with the focus begins with this text.
    #[track_caller]
    pub fn tab_to(&self, text: &str) {
        let focused = "(document.activeElement.ariaLabel ?? document.activeElement.innerText).trim()";
        let is_found = (0..60).any(|_| {
            self.press(TAB);
            self.value(focused)
                .as_str()
                .is_some_and(|label| label.starts_with(text))
        });
        assert!(is_found, "Tab does not lead to '{text}'");
    }

    /// Saves a picture below `target/tmp/console`, for a person to look at.
    pub fn screenshot(&self, name: &str) {
        let picture = self.send("GET", "/screenshot", "").expect("a screenshot");
        let png = base64::engine::general_purpose::STANDARD.decode(picture.as_str().expect("a text"));
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("console");
        std::fs::create_dir_all(&folder).expect("a folder");
        std::fs::write(folder.join(format!("{name}.png")), png.expect("base64")).expect("a file");
    }

    /// The errors of scripts and violations of policies since the last call. A request that fails is neither.
    pub fn take_errors(&self) -> Vec<Value> {
        let mut entries = self.post("/se/log", json!({ "type": "browser" }));
        let mut entries = std::mem::take(entries.as_array_mut().expect("a list"));
        entries.retain(|entry| entry["source"] != "network");
        entries
    }

    /// The page may be drawn anew between finding an element and using it.
    #[track_caller]
    fn act_on(&self, path: &str, verb: &str, body: Value) {
        let query = json!({ "using": "xpath", "value": path }).to_string();
        self.until(&format!("{verb} at {path}"), || {
            let found = self.send("POST", "/element", &query).ok();
            let id = found
                .as_ref()
                .and_then(|found| found.as_object()?.values().next()?.as_str());
            id.is_some_and(|id| {
                self.send("POST", &format!("/element/{id}/{verb}"), &body.to_string())
                    .is_ok()
            })
        });
    }

    #[track_caller]
    fn post(&self, path: &str, body: Value) -> Value {
        self.send("POST", path, &body.to_string()).expect(path)
    }

    fn send(&self, method: &str, path: &str, body: &str) -> Result<Value, String> {
        let Self { address, session, .. } = self;
        let length = body.len();
        let head = format!("{method} /session{session}{path} HTTP/1.1\r\nhost: {address}\r\ncontent-length: {length}");
        let answer = Http::connect(address).and_then(|mut http| {
            http.write(format!("{head}\r\n\r\n{body}").as_bytes())?;
            http.answer(false)
        });
        match answer.map_err(|error| error.to_string())? {
            answer if answer.status == 200 => Ok(answer.json()["value"].take()),
            answer => Err(answer.text()),
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let errors = (!std::thread::panicking()).then(|| self.take_errors());
        drop(self.send("DELETE", "", ""));
        let _ = kill_process_group(Pid::from_child(&self.driver), Signal::KILL);
        let _ = self.driver.wait();
        assert_eq!(errors.unwrap_or_default(), [] as [Value; 0], "the page's errors");
    }
}
