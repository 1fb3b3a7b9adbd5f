//! Headless Chromium on a lab host. Its assertions wait until their condition holds.

use std::time::{Duration, Instant};

use fantoccini::elements::Element;
use fantoccini::{Client, ClientBuilder, Locator};
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Value, json};
use systole_lab::lab::Lab;
use tokio::runtime::Runtime;

const DRIVER: &str = "/usr/bin/chromedriver";
const PORT: u16 = 9515;
/// Timeout for operations whose duration is not under test.
const PATIENCE: Duration = Duration::from_secs(45);
/// WebDriver key codes.
pub(crate) const TAB: char = '\u{e004}';
pub(crate) const ENTER: char = '\u{e007}';
pub(crate) const ESCAPE: char = '\u{e00c}';

/// A browser session on a host.
pub(crate) struct Browser {
    runtime: Runtime,
    client: Client,
    host: String,
}

impl Browser {
    pub(crate) fn start(lab: &Lab, host: &str) -> Self {
        let home = lab.dir().join(format!("{host}.home"));
        std::fs::create_dir_all(&home).unwrap();
        let env = [
            ("HOME", home.display().to_string()),
            ("PATH", "/usr/bin:/bin".to_owned()),
            ("TZ", "UTC".to_owned()),
            ("LC_ALL", "C.UTF-8".to_owned()),
        ];
        let port = format!("--port={PORT}");
        // Allow remote connections, because the test runs in a different network namespace.
        let argv = [DRIVER, &port, "--allowed-ips=", "--allowed-origins=*"];
        lab.start(host, "driver", &argv, &env).unwrap();
        let options = json!({ "args": [
            "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--disable-sync",
            "--disable-background-networking", "--disable-component-update", "--window-size=1400,1000", "--hide-scrollbars",
        ]});
        // Browsers do not trust the cluster's certificate.
        let capabilities = json!({ "goog:chromeOptions": options, "acceptInsecureCerts": true });
        let Value::Object(capabilities) = capabilities else {
            unreachable!("it is an object");
        };
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let address = format!("http://{}:{PORT}", lab.ip(host));
        let end = Instant::now() + PATIENCE;
        let client = loop {
            let mut builder = ClientBuilder::new(HttpConnector::new());
            builder.capabilities(capabilities.clone());
            match runtime.block_on(builder.connect(&address)) {
                Ok(client) => break client,
                Err(e) if Instant::now() > end => panic!("no browser on {host}: {e}"),
                Err(_) => std::thread::sleep(Duration::from_millis(100)),
            }
        };
        let host = host.to_owned();
        Self {
            runtime,
            client,
            host,
        }
    }

    /// Opens a path of the local web UI.
    pub(crate) fn open(&self, path: &str) {
        self.go(&format!("http://localhost:9664{path}"));
    }

    /// Like `open`, but returns whether the server responded.
    pub(crate) fn opens(&self, path: &str) -> bool {
        let address = format!("http://localhost:9664{path}");
        self.runtime.block_on(self.client.goto(&address)).is_ok()
    }

    /// Opens any URL.
    pub(crate) fn go(&self, address: &str) {
        // Chromium aborts its requests when it notices a change of an interface.
        for _ in 0..5 {
            let loaded = self.runtime.block_on(self.client.goto(address));
            let page = self.runtime.block_on(self.client.source());
            if !format!("{loaded:?}{page:?}").contains("ERR_NETWORK_CHANGED") {
                return loaded.unwrap();
            }
        }
        panic!("{address}: the network keeps changing");
    }

    /// Clears the session cookie. Navigates away first, because an open page would notice and
    /// redirect to the login.
    pub(crate) fn forget(&self) {
        self.go("about:blank");
        self.tools("Network.clearBrowserCookies", json!({}));
    }

    /// Sends a key to the focused element.
    pub(crate) fn key(&self, key: char) {
        let pressed = async {
            let focus = self.client.active_element().await?;
            focus.send_keys(&key.to_string()).await
        };
        self.runtime.block_on(pressed).unwrap();
    }

    /// Presses Tab until the element has focus.
    pub(crate) fn tab_to(&self, css: &str) {
        self.find(css);
        let there = "return document.activeElement.matches(arguments[0])";
        for _ in 0..150 {
            if self.run(there, vec![json!(css)]) == json!(true) {
                return;
            }
            self.key(TAB);
        }
        panic!("{}: Tab never reaches {css}", self.host);
    }

    /// Sets the viewport size and colour scheme. A narrow width emulates a phone.
    pub(crate) fn looks(&self, width: u32, height: i64, scheme: &str) {
        let media = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        self.tools("Emulation.setEmulatedMedia", json!({ "features": media }));
        let phone = width < 600;
        // Emulate the size, because a real window cannot be as narrow as a phone.
        let size =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": phone });
        self.tools("Emulation.setDeviceMetricsOverride", size);
        let touch = json!({ "enabled": phone });
        self.tools("Emulation.setTouchEmulationEnabled", touch);
    }

    /// Waits for an element by CSS selector. Panics if it does not appear.
    fn find(&self, css: &str) -> Element {
        let wait = self.client.wait().at_most(PATIENCE);
        let found = self.runtime.block_on(wait.for_element(Locator::Css(css)));
        found.unwrap_or_else(|e| panic!("{}: no {css}: {e}\n{}", self.host, self.text("body")))
    }

    /// Clicks an element.
    pub(crate) fn press(&self, css: &str) {
        let begin = Instant::now();
        while let Err(e) = self.runtime.block_on(self.find(css).click()) {
            // On a busy machine, the banner for stale data can move the element just before the
            // click. The driver then clicks nothing.
            let is_missed = e.to_string().contains("click intercepted");
            assert!(is_missed && begin.elapsed() < PATIENCE, "{css}: {e}");
        }
    }

    /// Clicks an element that loads another page and waits for it, because navigating elsewhere in
    /// the meantime hangs the browser.
    pub(crate) fn leave_by(&self, css: &str) {
        self.run("window.isOld = true", vec![]);
        self.press(css);
        let is_new = "return !window.isOld && document.readyState === 'complete'";
        let begin = Instant::now();
        let there = || self.runtime.block_on(self.client.execute(is_new, vec![]));
        while !matches!(there(), Ok(Value::Bool(true))) {
            let waits = begin.elapsed() < 5 * PATIENCE;
            assert!(waits, "{}: {css} does not navigate", self.host);
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Types into a field.
    pub(crate) fn type_in(&self, css: &str, text: &str) {
        let element = self.find(css);
        self.runtime.block_on(element.send_keys(text)).unwrap();
    }

    /// Replaces text in the editor and fires an input event, as typing would.
    pub(crate) fn replace(&self, old: &str, new: &str) {
        let script = "const text = document.getElementById('text'); const before = text.value;
            text.value = before.replace(arguments[0], arguments[1]);
            text.dispatchEvent(new Event('input', { bubbles: true })); return before !== text.value;";
        let done = self.run(script, vec![json!(old), json!(new)]);
        assert_eq!(done, json!(true), "{old:?} is not in the text");
    }

    /// Removes the editor and the changed state of a form, because leaving a page with unsaved input
    /// opens a confirmation dialog.
    pub(crate) fn abandon_input(&self) {
        let script = "document.getElementById('text')?.remove();
            document.getElementById('plan-form')?.removeAttribute('data-changed')";
        self.run(script, vec![]);
    }

    /// Runs a script and returns its result.
    pub(crate) fn run(&self, script: &str, arguments: Vec<Value>) -> Value {
        let ran = self
            .runtime
            .block_on(self.client.execute(script, arguments));
        ran.unwrap()
    }

    /// Returns the visible text of the matching elements, which is empty if there are none.
    pub(crate) fn text(&self, css: &str) -> String {
        let script = "return [...document.querySelectorAll(arguments[0])].map((one) => one.innerText).join('\\n')";
        let begin = Instant::now();
        loop {
            let ran = self.client.execute(script, vec![json!(css)]);
            match self.runtime.block_on(ran) {
                Ok(text) => return text.as_str().unwrap_or_default().to_owned(),
                // A navigation is in progress.
                Err(e) if e.to_string().contains("navigation") && begin.elapsed() < PATIENCE => {
                    std::thread::sleep(Duration::from_millis(20));
                }
                Err(e) => panic!("{}: {css} can't be read: {e}", self.host),
            }
        }
    }

    /// Waits until the element's text contains all of `words`. Returns the elapsed time.
    pub(crate) fn reads(&self, css: &str, words: &[&str]) -> Duration {
        self.until(css, &format!("{words:?}"), |text| {
            words.iter().all(|word| text.contains(word))
        })
    }

    /// Waits until the element's text no longer contains `word`.
    pub(crate) fn loses(&self, css: &str, word: &str) -> Duration {
        self.until(css, &format!("no {word:?}"), |text| !text.contains(word))
    }

    fn until(&self, css: &str, what: &str, is_so: impl Fn(&str) -> bool) -> Duration {
        let begin = Instant::now();
        if crate::wait::within(5 * PATIENCE, || is_so(&self.text(css))).is_none() {
            let (text, page) = (self.text(css), self.text("body"));
            panic!(
                "{}: {css}: expected {what}, found {text:?}\n{page}",
                self.host
            );
        }
        begin.elapsed()
    }

    /// Takes a screenshot.
    pub(crate) fn picture(&self) -> Vec<u8> {
        self.runtime.block_on(self.client.screenshot()).unwrap()
    }

    /// Sends a DevTools protocol command, for features that WebDriver lacks.
    pub(crate) fn tools(&self, command: &str, parameters: Value) {
        let body = json!({ "cmd": command, "params": parameters });
        let asked = self.client.issue_cmd(Tools(body));
        self.runtime.block_on(asked).unwrap();
    }
}

/// A Chromium-specific WebDriver command.
#[derive(Debug)]
struct Tools(Value);

impl fantoccini::wd::WebDriverCompatibleCommand for Tools {
    fn endpoint(
        &self,
        base: &url::Url,
        session: Option<&str>,
    ) -> Result<url::Url, url::ParseError> {
        base.join(&format!(
            "session/{}/goog/cdp/execute",
            session.unwrap_or_default()
        ))
    }

    fn method_and_body(&self, _: &url::Url) -> (http::Method, Option<String>) {
        (http::Method::POST, Some(self.0.to_string()))
    }
}
