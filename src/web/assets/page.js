// @ts-check
/* Progressive enhancement: every page works without this script. With it, the page is live: on each
   change event, it fetches the current URL again and patches the differences into the DOM. A page
   that cannot be refreshed is marked as stale. */

const root = document.documentElement;
const LATE_MS = 2500, STALE_MS = 4000, ANNOUNCE_MS = 5000;
/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
root.dataset.script = "";

/**
 * Returns a localized string from the data attributes of #live, with `{}` replaced by `value`.
 * @param {string} key @param {string} value
 */
const uiString = (key, value = "") => (document.getElementById("live")?.dataset[key] ?? "{}").replace("{}", value);

/* ---- Times: the server renders UTC, and this converts it to the local time zone. ---- */

const timeLocale = navigator.languages.find((one) => one.startsWith(root.lang)) ?? root.lang; // en-GB rather than en
let clockOffset = 0; // milliseconds by which this device's clock is ahead of the server's

/** @param {ParentNode} within */
function localTimes(within) {
	for (const time of within.querySelectorAll("time[data-show]")) {
		const one = /** @type {HTMLTimeElement} */ (time);
		const then = new Date(one.dateTime), show = one.dataset.show;
		if (isNaN(+then)) continue;
		if (show === "left") {
			const s = Math.max(0, Math.round((+then + clockOffset - Date.now()) / 1000));
			const [h, m, rest] = [Math.floor(s / 3600), Math.floor(s / 60) % 60, String(s % 60).padStart(2, "0")];
			one.textContent = uiString("left", h ? `${h}:${String(m).padStart(2, "0")}:${rest}` : `${m}:${rest}`);
			if (!s && !("over" in one.dataset)) { // no event announces the end of a countdown
				one.dataset.over = "";
				setTimeout(refresh, 1500);
			}
			continue;
		}
		const now = new Date(Date.now() - clockOffset), today = then.toDateString() === now.toDateString();
		one.textContent = new Intl.DateTimeFormat(timeLocale, {
			...(show === "short" && !today ? {} : { hourCycle: "h23", hour: "2-digit", minute: "2-digit" }),
			...(show === "clock" || show === "ms" ? { second: "2-digit" } : {}),
			...(show === "ms" ? { fractionalSecondDigits: 3 } : {}),
			...(show === "day" || !today ? { day: "numeric", month: "short" } : {}),
			...(then.getFullYear() === now.getFullYear() ? {} : { year: "numeric" }),
		}).format(then);
		one.title = one.dateTime.replace("T", " ").replace("Z", " UTC");
	}
}

/* ---- DOM patching. Unchanged nodes keep their focus, selection, open state and input. ---- */

/**
 * Returns the key that matches a node with its new version. Rows and list items are keyed by their
 * link, so that a link never changes its target just before a click.
 * @param {Node} node
 */
function key(node) {
	if (!(node instanceof Element)) return "";
	if (node.id) return node.id;
	if (node instanceof HTMLAnchorElement) return node.getAttribute("href") ?? "";
	if (node instanceof HTMLInputElement && node.type === "text") return node.name;
	if (/^(INPUT|BUTTON|SELECT|OPTION)$/.test(node.nodeName)) return `${node.getAttribute("name")} ${node.getAttribute("value")}`;
	if (!/^(TR|LI)$/.test(node.nodeName)) return "";
	const first = node.querySelector("a[href], time");
	return first?.getAttribute("href") ?? first?.getAttribute("datetime") ?? "";
}
/** @param {Node} old @param {Node} fresh */
function morph(old, fresh) {
	if (old.isEqualNode(fresh)) return;
	if (!(old instanceof Element) || !(fresh instanceof Element)) {
		old.nodeValue = fresh.nodeValue;
		return;
	}
	const userAttribute = old.nodeName === "DETAILS" ? "open" : ""; // the user controls this attribute
	for (const { name } of [...old.attributes])
		if (name !== userAttribute && !fresh.hasAttribute(name)) old.removeAttribute(name);
	for (const { name, value } of fresh.attributes)
		if (name !== userAttribute && old.getAttribute(name) !== value) old.setAttribute(name, value);

	/** @type {Map<string, ChildNode[]>} */
	const known = new Map();
	/** @param {Node} child */
	const candidates = (child) => {
		const name = `${child.nodeName} ${key(child)}`;
		return known.get(name) ?? known.set(name, []).get(name) ?? [];
	};
	for (const child of old.childNodes) candidates(child).push(child);
	const pairs = [...fresh.childNodes].map((child) => ({ child, found: candidates(child).shift() }));
	for (const gone of [...known.values()].flat()) gone.remove();
	let at = old.firstChild;
	for (const { child, found } of pairs) {
		if (found && found === at) at = at.nextSibling;
		else old.insertBefore(found ?? child, at);
		if (found) morph(found, child);
	}
}

/** Fetches the main part of a page. @param {string} address @param {RequestInit} [init] */
async function fetchMain(address, init = {}) {
	const response = await fetch(address, { cache: "no-store", signal: AbortSignal.timeout(30000), ...init, headers: { "X-Part": "main" } });
	if (!hasUnsavedText() && (response.status === 401 || new URL(response.url).pathname === "/login")) location.reload();
	const page = new DOMParser().parseFromString(await response.text(), "text/html");
	const main = page.getElementById("main");
	if (!main) throw new Error(`no page: ${response.status}`); // error pages have a main element too
	localTimes(main);
	return { main, title: page.title, done: response.redirected, url: response.url };
}

/* ---- Screen reader announcements: at most one in five seconds. Outages bypass this limit. ---- */

let announcedAt = 0, pendingAnnouncement = "";
/** @param {string} text */
function announce(text) {
	if (!pendingAnnouncement) setTimeout(() => {
		byId("say").textContent = pendingAnnouncement;
		pendingAnnouncement = "";
		announcedAt = Date.now();
	}, Math.max(0, announcedAt + ANNOUNCE_MS - Date.now()));
	pendingAnnouncement = text;
}

/* ---- Live updates ---- */

let lastEventAt = Date.now();
let outdatedSince = 0; // time of the oldest change that is not displayed yet, or 0
let fetching = false, again = false;

function syncClock() {
	const at = Date.parse(byId("main").dataset.at ?? "");
	if (at) clockOffset = Date.now() - at;
}

async function refresh() {
	again = true;
	outdatedSince ||= Date.now();
	if (fetching) return;
	fetching = true;
	while (again) {
		again = false;
		try {
			const { main, title } = await fetchMain(byId("main").dataset.from ?? location.href, { signal: AbortSignal.timeout(8000) });
			if ("live" in byId("main").dataset) show(main, title);
			else refreshBanners(main);
			if (isRefused) lastEventAt = Date.now();
			if (!again) outdatedSince = 0;
		} catch {
			again = true;
		}
		// Coalesce bursts of changes. A hidden page is refreshed rarely, only to update its title.
		if (again) await new Promise((go) => setTimeout(go, document.hidden ? 10000 : 400));
	}
	fetching = false;
}

/**
 * Refreshes only the banners of a form page, leaving the user's input alone.
 * @param {HTMLElement} fresh
 */
function refreshBanners(fresh) {
	const main = byId("main");
	for (const banner of ["#progress", "#trial"]) {
		const [old, now] = [main, fresh].map((one) => one.querySelector(banner));
		if (old && now) morph(old, now);
		else if (now) main.prepend(now);
		else old?.remove();
	}
	const moved = document.getElementById("moved");
	if (moved && fresh.dataset.version) moved.hidden = main.dataset.version === fresh.dataset.version;
}

/** @param {HTMLElement} fresh @param {string} title */
function show(fresh, title) {
	const main = byId("main"), focus = /** @type {HTMLElement | null} */ (document.activeElement);
	const piece = main.contains(focus) ? focus?.closest("[id]")?.id : undefined;
	const text = () => main.querySelector("h1")?.textContent ?? "";
	const before = text(), down = Number(main.dataset.down);
	morph(main, fresh);
	restoreTicks();
	localFilters();
	syncClock();
	document.title = title;
	if (piece && document.activeElement === document.body) {
		const place = focus?.isConnected ? focus : document.getElementById(piece) ?? main; // if the focused element is gone, focus its container
		if (place !== focus) place.tabIndex = -1;
		place.focus({ preventScroll: true });
	}
	if (Number(main.dataset.down) > down) byId("alarm").textContent = text();
	else if (text() !== before) announce(text());
}

function updateAge() {
	const live = document.getElementById("live"), old = byId("old");
	if (!live || isSuspended()) return;
	const silentMs = Date.now() - Math.min(lastEventAt, outdatedSince || Infinity);
	const is = silentMs < LATE_MS ? "live" : silentMs < STALE_MS ? "late" : "old";
	const s = Math.round(silentMs / 1000), [unit, count] = s < 120 ? ["second", s] : ["minute", Math.round(s / 60)];
	const span = new Intl.NumberFormat(root.lang, { style: "unit", unit: String(unit), unitDisplay: "short" }).format(Number(count));
	const text = uiString(is, span);
	const [sign, label] = [live.querySelector("use"), live.querySelector("span")];
	if (label && label.textContent !== text) label.textContent = text;
	if (is === "old") /** @type {HTMLElement} */ (old.querySelector("span")).textContent = span;
	if (live.dataset.is === is) return;
	if (is === "old") announce(uiString("tellOld"));
	else if (root.dataset.age === "old") announce(uiString("tellLive"));
	live.dataset.is = root.dataset.age = is;
	old.hidden = is !== "old";
	sign?.setAttribute("href", is === "live" ? "#i-beat" : "#i-flat");
}

/** @type {EventSource | undefined} */
let stream;
/**
 * Whether the event stream is suspended. Without TLS, browsers use HTTP/1.1 and allow six
 * connections per host. Each stream occupies one, so hidden pages close theirs.
 */
const isSuspended = () => document.hidden && location.protocol === "http:";

/** The server limits the number of streams. A page without one polls. */
let isRefused = false;

function subscribe() {
	stream?.close();
	if (isSuspended()) return;
	const events = stream = new EventSource("/api/v1/events");
	const onEvent = () => {
		isRefused = false;
		lastEventAt = Date.now();
		updateAge();
	};
	const changed = () => {
		onEvent();
		byId("live").classList.add("beat");
		refresh();
	};
	for (const type of ["status", "reset", "page"]) events.addEventListener(type, changed);
	events.addEventListener("node", onEvent); // the heartbeat, sent every second
	events.addEventListener("open", changed); // catch up on changes while disconnected
	events.addEventListener("error", () => {
		if (events.readyState !== EventSource.CLOSED || events !== stream) return;
		isRefused = true;
		setTimeout(subscribe, 5000);
		// If the session has expired, a refresh leads to the login page. Skip it if text would be lost.
		if (!hasUnsavedText()) refresh();
	});
}

/* ---- Action previews: the linked page opens in a dialog. Its form is submitted normally. ---- */

const dialog = /** @type {HTMLDialogElement} */ (byId("dialog"));

addEventListener("click", async (event) => {
	const target = /** @type {Element} */ (event.target);
	const link = /** @type {HTMLAnchorElement | null} */ (target.closest("a[data-dialog], a[data-close], a[data-line]"));
	const theme = /** @type {HTMLButtonElement | null} */ (target.closest("button[name=theme]"));
	if (theme) { // the server reads this cookie, so the next page starts in the chosen theme
		document.cookie = `systole_theme=${theme.value}; Path=/; Max-Age=31536000; SameSite=Strict`;
		root.dataset.theme = theme.value;
	}
	if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
	if (link.dataset.line) {
		event.preventDefault();
		goTo(Number(link.dataset.line), Number(link.dataset.column), Number(link.dataset.length));
	} else if ("close" in link.dataset) {
		if (dialog.open) event.preventDefault(), dialog.close();
	} else {
		event.preventDefault();
		link.setAttribute("aria-busy", "true");
		try {
			const { main } = await fetchMain(link.href);
			for (const banner of main.querySelectorAll("#trial, #progress")) banner.remove(); // the page behind the dialog has them
			dialog.replaceChildren(...main.childNodes);
			dialog.showModal();
			byId("plan-title")?.focus(); // start at the headline, not at the buttons
		} catch {
			location.assign(link.href);
		}
		link.removeAttribute("aria-busy");
	}
});

/* A form with data-plan updates its preview half a second after the last input. On commit, the
   server checks that the plan still equals the previewed one. */
let previewTimer = 0, previewRequest = new AbortController();
addEventListener("input", (event) => {
	const field = /** @type {HTMLInputElement} */ (event.target);
	const form = /** @type {HTMLFormElement | null} */ (field.closest("form[data-plan]"));
	if (field.id === "text") renumberLines();
	if (!form || field.closest("#plan")) return;
	form.dataset.changed = "";
	addMemberRow(field);
	syncNodeChoices(field);
	cancelPreview(form);
	previewTimer = setTimeout(() => preview(form), 500);
});
/** Marks the preview as outdated, and drops any pending update. @param {HTMLFormElement} form */
function cancelPreview(form) {
	form.querySelector("#plan")?.setAttribute("aria-busy", "true");
	clearTimeout(previewTimer);
	previewRequest.abort();
}
/** @param {HTMLFormElement} form @param {HTMLElement | null} [button] */
async function preview(form, button) {
	previewRequest = new AbortController();
	const body = new URLSearchParams(/** @type {any} */ (new FormData(form, button)));
	try {
		const { main } = await fetchMain(form.dataset.plan ?? "", { method: "POST", body, signal: previewRequest.signal });
		showPreview(form, main);
	} catch { /* superseded by a newer request, or failed: the plan stays marked as busy */ }
}
/**
 * Shows the headline, plan and errors of a response, leaving the user's input alone.
 * @param {HTMLFormElement} form @param {ParentNode} fresh
 */
function showPreview(form, fresh) {
	for (const id of ["answer", "asks", "plan", "buttons"]) {
		const [old, now] = [form.closest("dialog, main")?.querySelector(`#${id}`), fresh.querySelector(`#${id}`)];
		if (old && now) morph(old, now);
	}
	const wrong = [...fresh.querySelectorAll("#lines .bad")].map((one) => one.textContent);
	for (const one of form.querySelectorAll("#lines li")) one.classList.toggle("bad", wrong.includes(one.textContent));
	for (const problem of fresh.querySelectorAll("[data-control]")) {
		const [old, control] = [problem.id, problem.getAttribute("data-control") ?? ""].map((id) => document.getElementById(id));
		if (!old || !control) continue;
		morph(old, problem);
		control.ariaInvalid = old.hasAttribute("data-invalid") ? "true" : null;
	}
	if (form === objectForm) announce(form.querySelector(".verdict")?.textContent ?? "");
}

/* ---- Lists. A filter becomes part of the URL, so that live updates and links keep it. ---- */

addEventListener("input", (event) => {
	const field = /** @type {HTMLInputElement} */ (event.target);
	if (field.id === "select-all") for (const one of field.form?.querySelectorAll("input") ?? []) one.checked = field.checked;
	if (field.form?.matches("#selection")) for (const one of tickBoxes()) ticked[one.checked ? "add" : "delete"](one.value);
	if (!field.form?.hasAttribute("data-filter")) return;
	const chosen = [...new FormData(field.form)].filter(([, value]) => value);
	history.replaceState(null, "", `?${new URLSearchParams(/** @type {any} */ (chosen))}`);
	refresh();
});

/** The ticked resources, including those that the search hides now. @type {Set<string>} */
const ticked = new Set();
const tickBoxes = () => /** @type {NodeListOf<HTMLInputElement>} */ (document.querySelectorAll("#selection input[name=id]"));
function restoreTicks() {
	for (const one of tickBoxes()) one.checked = ticked.has(one.value);
}

/* Time filters are UTC in the URL, and local in their fields, like the times beside them. */
/** @param {Date} time @param {number} sign */
const shifted = (time, sign) => isNaN(+time) ? "" : new Date(+time + sign * time.getTimezoneOffset() * 60000).toISOString().slice(0, 19);
const timeFilters = () => /** @type {NodeListOf<HTMLInputElement>} */ (document.querySelectorAll("#filter input[type=datetime-local]"));
function localFilters() {
	for (const one of timeFilters()) if (one.defaultValue && one.value.startsWith(one.defaultValue.slice(0, 16))) one.value = shifted(new Date(`${one.defaultValue}Z`), -1);
}
addEventListener("formdata", (event) => {
	for (const one of timeFilters()) if (one.form === event.target) /** @type {FormDataEvent} */ (event).formData.set(one.name, shifted(new Date(one.value), 0));
	if (!/** @type {Element} */ (event.target).matches("#selection")) return; // its fields named id hide the form's own
	for (const id of ticked) /** @type {FormDataEvent} */ (event).formData.append("id", id);
}, true);

/* ---- Object forms ---- */

const objectForm = /** @type {HTMLFormElement | null} */ (document.querySelector("form[data-object]"));
if (objectForm) byId("main").dataset.from = objectForm.dataset.object;

/** Keeps an empty row at the end of a group's members. @param {HTMLInputElement} field */
function addMemberRow(field) {
	const row = field.closest(".members > li");
	if (!row || row.nextElementSibling || !field.value) return;
	const next = /** @type {Element} */ (row.cloneNode(true));
	row.after(next);
	/** @type {HTMLSelectElement} */ (next.firstElementChild).value = "";
}

/** Keeps a list of nodes and its checkboxes in step. @param {HTMLInputElement} field */
function syncNodeChoices(field) {
	const choices = field.closest(".entry")?.querySelector("[data-nodes]");
	if (!choices) return;
	const list = /** @type {HTMLInputElement} */ (byId(choices.getAttribute("data-nodes") ?? ""));
	const names = list.value.split(/[\s,;]+/).filter(Boolean);
	if (field === list) for (const box of choices.querySelectorAll("input")) box.checked = names.includes(box.value);
	else list.value = [...names.filter((name) => name !== field.value), ...(field.checked ? [field.value] : [])].join(" ");
}

// Submit by script, so that the input survives if the server does not respond.
objectForm?.addEventListener("submit", async (event) => {
	const button = /** @type {HTMLButtonElement | null} */ (event.submitter);
	event.preventDefault();
	event.stopPropagation();
	if (button && !button.hasAttribute("formaction")) return commit(objectForm, button);
	cancelPreview(objectForm);
	await preview(objectForm, button);
	byId("plan").focus();
});

// A one-line field would drop the line breaks of pasted text, so replace it with a text area.
objectForm?.addEventListener("paste", (event) => {
	const field = event.target, pasted = event.clipboardData?.getData("text") ?? "";
	if (!(field instanceof HTMLInputElement) || !field.closest(".entry") || field.readOnly || !pasted.trim().includes("\n")) return;
	event.preventDefault();
	const area = document.createElement("textarea");
	for (const { name, value } of field.attributes) if (name !== "type" && name !== "value") area.setAttribute(name, value);
	area.value = field.value.slice(0, field.selectionStart ?? 0) + pasted + field.value.slice(field.selectionEnd ?? 0);
	field.replaceWith(area);
	area.focus();
	area.dispatchEvent(new Event("input", { bubbles: true }));
});

/* ---- Editor ---- */

const text = /** @type {HTMLTextAreaElement | null} */ (document.getElementById("text"));

function renumberLines() {
	const lines = byId("lines"), wanted = text?.value.split("\n").length ?? 0;
	while (lines.children.length > wanted) lines.lastElementChild?.remove();
	while (lines.children.length < wanted) lines.append(Object.assign(document.createElement("li"), { textContent: String(lines.children.length + 1) }));
	if (text) text.rows = wanted;
}

/** @param {number} line @param {number} column @param {number} length */
function goTo(line, column, length) {
	const start = (text?.value.split("\n").slice(0, line - 1).join("\n").length ?? 0) + (line > 1 ? 1 : 0) + column - 1;
	text?.focus();
	text?.setSelectionRange(start, start + length);
}

/* Tab completes, as in the crm shell; Escape followed by Tab leaves the field. The focus stays in
   the field, and aria-activedescendant tells screen readers which completion is selected. */
const completionList = document.getElementById("words");
let tabLeavesField = false, from = 0, completionSerial = 0;
const options = () => [...(completionList?.children ?? [])];
function choose(/** @type {Element | undefined} */ one) {
	for (const other of options()) other.setAttribute("aria-selected", String(other === one));
	one?.scrollIntoView({ block: "nearest" });
	if (one) text?.setAttribute("aria-activedescendant", one.id);
	else text?.removeAttribute("aria-activedescendant");
}
function closeCompletions() {
	completionSerial++;
	if (completionList) completionList.hidden = true;
	choose(undefined);
}
/** @param {string} word @param {boolean} whole */
function insertCompletion(word, whole) {
	const end = whole && !/[=:]$/.test(word) ? " " : "";
	text?.setSelectionRange(from, text.selectionStart);
	// Unlike setRangeText, execCommand adds the edit to the browser's undo history.
	if (!document.execCommand("insertText", false, word + end)) text?.setRangeText(word + end, from, text.selectionStart, "end");
	closeCompletions();
}
async function complete() {
	if (!text || !completionList) return;
	const at = text.selectionStart, mine = ++completionSerial;
	const response = await fetch("/api/v1/completions", {
		method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ text: text.value, at }),
	}).catch(() => undefined);
	if (!response?.ok || mine !== completionSerial || text.selectionStart !== at) return;
	const found = await response.json(), /** @type {any[]} */ words = found.words;
	from = found.from;
	if (words.length < 2) return void (words[0] && insertCompletion(words[0].text, true));
	const typed = text.value.slice(from, at);
	let common = words[0].text;
	for (const { text: word } of words) while (!word.startsWith(common)) common = common.slice(0, -1);
	if (common.length > typed.length && common.startsWith(typed)) return void (insertCompletion(common, false), complete());
	completionList.replaceChildren(...words.map((word, at) => {
		const one = Object.assign(document.createElement("li"), { id: `word-${at}`, role: "option" });
		const rest = [word.help, word.default && `= ${word.default}`, word.unit].filter(Boolean).join(", ");
		one.append(Object.assign(document.createElement("b"), { textContent: word.text }), " ", rest);
		one.dataset.word = word.text;
		return one;
	}));
	const line = text.value.slice(0, at).split("\n").length, place = /** @type {HTMLElement | undefined} */ (byId("lines").children[line - 1]);
	completionList.style.top = `${(place?.offsetTop ?? 0) + (place?.offsetHeight ?? 0)}px`;
	completionList.hidden = false;
	choose(options()[0]);
}
text?.addEventListener("keydown", (event) => {
	const open = !completionList?.hidden, all = options();
	const chosen = all.findIndex((one) => one.ariaSelected === "true");
	const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
	if (event.key === "Escape") {
		tabLeavesField = true;
		closeCompletions();
	} else if (event.key === "Tab" && (tabLeavesField || event.shiftKey || event.ctrlKey || event.altKey)) {
		tabLeavesField = false;
		return closeCompletions();
	} else if (open && step) choose(all[(chosen + step + all.length) % all.length]);
	else if (open && /^(Tab|Enter)$/.test(event.key)) insertCompletion(/** @type {HTMLElement} */ (all[chosen]).dataset.word ?? "", true);
	else if (event.key === "Tab") complete();
	else return void (tabLeavesField = false);
	event.preventDefault();
});
text?.addEventListener("input", closeCompletions);
text?.addEventListener("blur", closeCompletions);
completionList?.addEventListener("mousedown", (event) => {
	event.preventDefault(); // the field keeps the focus
	const one = /** @type {HTMLElement | null} */ (/** @type {Element} */ (event.target).closest("[data-word]"));
	if (one) insertCompletion(one.dataset.word ?? "", true);
});

let sent = false;
/** Whether the editor or an object form has changes that leaving the page would lose. */
const hasUnsavedText = () => !sent && (objectForm?.hasAttribute("data-changed") || text && ("changed" in text.dataset || text.value !== text.defaultValue));
addEventListener("submit", async (event) => {
	const form = /** @type {HTMLFormElement} */ (event.target), button = /** @type {HTMLButtonElement | null} */ (event.submitter);
	if (form.closest("#old")) return; // leaves for another node like a link, with a warning about unsaved text
	if (text && form.contains(text) && button?.matches(".do") && form.dataset.plan) {
		event.preventDefault(); // submit by script, so that the text survives if the server does not respond
		commit(form, button);
		return;
	}
	if (!form.closest("#trial") || !button) return void (sent = true);
	event.preventDefault(); // do not navigate, so that input elsewhere on the page is kept
	const body = new URLSearchParams(/** @type {any} */ (new FormData(form, button)));
	button.disabled = true; // prevent a double submission
	const response = await fetchMain(form.action, { method: "POST", body }).catch(() => undefined);
	const failed = response ? !response.done && response.main.dataset.failed !== undefined && response.main.querySelector("h1")?.textContent : uiString("tellOld");
	button.disabled = false;
	if (response?.url.endsWith("/undo") && button.value === "revert" && response.url !== location.href) return location.assign(response.url); // other changes depend on it
	refresh();
	// Report a failure, or the user would assume that the change is confirmed. Navigating away also
	// aborts the request; the delay lets the page unload before a false alert appears.
	if (failed) setTimeout(() => alert(failed), 500);
});
/** @param {HTMLFormElement} form @param {HTMLButtonElement} button */
async function commit(form, button) {
	clearTimeout(previewTimer);
	previewRequest.abort();
	let why = "unsent", result = "h1";
	const body = new URLSearchParams(/** @type {any} */ (new FormData(form, button)));
	button.disabled = true;
	try {
		const response = await fetch(form.action, { method: "POST", body, headers: { "X-Part": "main" }, signal: AbortSignal.timeout(35000) });
		if (response.status === 401) why = "login";
		if (response.redirected) { // the commit succeeded
			sent = true;
			return location.assign(response.url);
		}
		const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
		localTimes(fresh);
		if (!fresh.getElementById("answer")) throw new Error(`no page: ${response.status}`);
		showPreview(form, fresh);
		if (form === objectForm && fresh.getElementById("plan")) result = "#plan";
	} catch {
		const title = document.querySelector("h1");
		if (title) title.textContent = uiString(why);
	}
	document.querySelector(result)?.scrollIntoView({ block: result === "h1" ? "center" : "start" });
	button.disabled = false;
}
addEventListener("beforeunload", (event) => {
	if (hasUnsavedText()) event.preventDefault();
});

/* ---- Initialization ---- */

syncClock();
localTimes(document);
localFilters();
byId("live")?.addEventListener("animationend", () => byId("live").classList.remove("beat"));
if (document.getElementById("live")) {
	subscribe();
	setInterval(updateAge, 500);
	setInterval(() => isRefused && refresh(), 1500);
	setInterval(() => document.querySelector("time[data-show=left]") && localTimes(document), 1000);
	addEventListener("pageshow", (event) => void (event.persisted && refresh()));
	document.addEventListener("visibilitychange", () => {
		if (location.protocol === "http:") {
			if (!document.hidden) lastEventAt = Date.now();
			subscribe();
		}
		updateAge();
	});
	setInterval(() => { // a broken connection may deliver nothing and still not be closed
		if (isSuspended()) refresh();
		else if (Date.now() - lastEventAt > 10000) subscribe();
	}, 10000);
}
