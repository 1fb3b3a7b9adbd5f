//! Chromium on one host of the laboratory, without a window. What is asked of it waits until it is so.

use std::time::{Duration, Instant};

use fantoccini::elements::Element;
use fantoccini::{Client, ClientBuilder, Locator};
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Value, json};
use systole::demo::lab::Lab;
use tokio::runtime::Runtime;

pub(crate) const DRIVER: &str = "/usr/bin/chromedriver";
const PORT: u16 = 9515;
/// So long something may take that is not measured.
const PATIENCE: Duration = Duration::from_secs(45);
/// Keys, as WebDriver writes them.
pub(crate) const TAB: char = '\u{e004}';
pub(crate) const ENTER: char = '\u{e007}';
pub(crate) const ESCAPE: char = '\u{e00c}';

/// Somebody at a host.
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
        // We are in another namespace than the host.
        let argv = [DRIVER, &port, "--allowed-ips=", "--allowed-origins=*"];
        lab.start(host, "driver", &argv, &env).unwrap();
        let options = json!({ "args": [
            "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--disable-sync",
            "--disable-background-networking", "--disable-component-update", "--window-size=1400,1000", "--hide-scrollbars",
        ]});
        // A cluster's certificate is one that no browser knows.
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

    /// Opens an address of the page.
    pub(crate) fn open(&self, path: &str) {
        self.go(&format!("http://localhost:9664{path}"));
    }

    /// The same, if somebody answers there.
    pub(crate) fn opens(&self, path: &str) -> bool {
        let address = format!("http://localhost:9664{path}");
        self.runtime.block_on(self.client.goto(&address)).is_ok()
    }

    /// Opens any address.
    pub(crate) fn go(&self, address: &str) {
        self.runtime.block_on(self.client.goto(address)).unwrap();
    }

    /// The browser shows nobody's ticket any more. An open page would notice, and lead to the login by itself.
    pub(crate) fn forget(&self) {
        self.go("about:blank");
        self.tools("Network.clearBrowserCookies", json!({}));
    }

    /// Presses a key, wherever the focus is.
    pub(crate) fn key(&self, key: char) {
        let pressed = async {
            let focus = self.client.active_element().await?;
            focus.send_keys(&key.to_string()).await
        };
        self.runtime.block_on(pressed).unwrap();
    }

    /// Goes on with Tab until the focus is there.
    pub(crate) fn tab_to(&self, css: &str) {
        self.find(css);
        let there = "return document.activeElement.matches(arguments[0])";
        for _ in 0..150 {
            if self.run(there, vec![json!(css)]) == json!(true) {
                return;
            }
            self.key(TAB);
        }
        panic!("{}: Tab never comes to {css}", self.host);
    }

    /// So wide and high, by day or at night; a narrow one is a phone.
    pub(crate) fn looks(&self, width: u32, height: i64, scheme: &str) {
        let media = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        self.tools("Emulation.setEmulatedMedia", json!({ "features": media }));
        let phone = width < 600;
        // A window can't be as narrow as a phone.
        let size =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": phone });
        self.tools("Emulation.setDeviceMetricsOverride", size);
        let touch = json!({ "enabled": phone });
        self.tools("Emulation.setTouchEmulationEnabled", touch);
    }

    /// Something by its CSS selector; there is none if it does not come.
    fn find(&self, css: &str) -> Element {
        let wait = self.client.wait().at_most(PATIENCE);
        let found = self.runtime.block_on(wait.for_element(Locator::Css(css)));
        found.unwrap_or_else(|e| panic!("{}: no {css}: {e}\n{}", self.host, self.text("body")))
    }

    /// Presses something.
    pub(crate) fn press(&self, css: &str) {
        let element = self.find(css);
        self.runtime.block_on(element.click()).unwrap();
    }

    /// Presses what leads to another page, and waits for that: a browser that is sent elsewhere meanwhile does nothing any more.
    pub(crate) fn leave_by(&self, css: &str) {
        self.run("window.isOld = true", vec![]);
        self.press(css);
        let is_new = "return !window.isOld && document.readyState === 'complete'";
        let begin = Instant::now();
        let there = || self.runtime.block_on(self.client.execute(is_new, vec![]));
        while !matches!(there(), Ok(Value::Bool(true))) {
            let waits = begin.elapsed() < 5 * PATIENCE;
            assert!(waits, "{}: {css} leads nowhere", self.host);
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Types into a field.
    pub(crate) fn type_in(&self, css: &str, text: &str) {
        let element = self.find(css);
        self.runtime.block_on(element.send_keys(text)).unwrap();
    }

    /// Puts a text in place of another one in the editor, as somebody does who types.
    pub(crate) fn replace(&self, old: &str, new: &str) {
        let script = "const text = document.getElementById('text'); const before = text.value;
            text.value = before.replace(arguments[0], arguments[1]);
            text.dispatchEvent(new Event('input', { bubbles: true })); return before !== text.value;";
        let done = self.run(script, vec![json!(old), json!(new)]);
        assert_eq!(done, json!(true), "{old:?} is not in the text");
    }

    /// What a script says.
    pub(crate) fn run(&self, script: &str, arguments: Vec<Value>) -> Value {
        let ran = self
            .runtime
            .block_on(self.client.execute(script, arguments));
        ran.unwrap()
    }

    /// What can be read there; nothing where nothing is.
    pub(crate) fn text(&self, css: &str) -> String {
        let script = "return [...document.querySelectorAll(arguments[0])].map((one) => one.innerText).join('\\n')";
        let begin = Instant::now();
        loop {
            let ran = self.client.execute(script, vec![json!(css)]);
            match self.runtime.block_on(ran) {
                Ok(text) => return text.as_str().unwrap_or_default().to_owned(),
                // The next page is on its way.
                Err(e) if e.to_string().contains("navigation") && begin.elapsed() < PATIENCE => {
                    std::thread::sleep(Duration::from_millis(20));
                }
                Err(e) => panic!("{}: {css} can't be read: {e}", self.host),
            }
        }
    }

    /// Waits until all these words can be read there; for how long.
    pub(crate) fn reads(&self, css: &str, words: &[&str]) -> Duration {
        self.until(css, &format!("{words:?}"), |text| {
            words.iter().all(|word| text.contains(word))
        })
    }

    /// Waits until a word can't be read there any more.
    pub(crate) fn loses(&self, css: &str, word: &str) -> Duration {
        self.until(css, &format!("no {word:?}"), |text| !text.contains(word))
    }

    fn until(&self, css: &str, what: &str, is_so: impl Fn(&str) -> bool) -> Duration {
        let begin = Instant::now();
        loop {
            let text = self.text(css);
            if is_so(&text) {
                return begin.elapsed();
            }
            if begin.elapsed() > 5 * PATIENCE {
                let page = self.text("body");
                panic!(
                    "{}: {css} does not say {what}, but {text:?}\n{page}",
                    self.host
                );
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// A picture of what is to be seen.
    pub(crate) fn picture(&self) -> Vec<u8> {
        self.runtime.block_on(self.client.screenshot()).unwrap()
    }

    /// The DevTools protocol, for what no driver offers.
    pub(crate) fn tools(&self, command: &str, parameters: Value) {
        let body = json!({ "cmd": command, "params": parameters });
        let asked = self.client.issue_cmd(Tools(body));
        self.runtime.block_on(asked).unwrap();
    }
}

/// A command of Chromium's own.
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
