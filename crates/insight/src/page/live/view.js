// Fetches the page's content each second. The program renders it and escapes all names.

const INTERVAL_MILLISECONDS = 1000;
const TIMEOUT_MILLISECONDS = 5000;

/**
 * @template {Element} T
 * @param {string} id
 * @param {new () => T} type
 * @returns {T}
 */
function element(id, type) {
  const found = document.getElementById(id);
  if (!(found instanceof type)) throw new Error(`the page has no #${id}`);
  return found;
}

const content = element("content", HTMLDivElement);
const lost = element("lost", HTMLParagraphElement);
const pause = element("pause", HTMLInputElement);
const form = element("explain", HTMLFormElement);
const explanation = element("explanation", HTMLPreElement);

/** The level that was clicked; without one the program chooses. The URL keeps it for a reload. */
let level = fragment().get("level") ?? "";
/** The charts of all levels, as they were when the pause began. */
let pausedDetails = Promise.resolve("");
/** How often the form was sent or edited. */
let questions = 0;
/** Whether the explanation is an error message. */
let hasFailed = false;

/** @returns {URLSearchParams} the parameters after the `#` of the page's URL */
function fragment() {
  return new URLSearchParams(location.hash.slice(1));
}

/**
 * @param {string} path
 * @param {Record<string, string>} query
 * @param {AbortSignal | null} signal
 * @returns {Promise<string>} the body; an error has a message for the user
 */
async function get(path, query, signal = AbortSignal.timeout(TIMEOUT_MILLISECONDS)) {
  // A fragment is never sent, so the token reaches no log and no other site.
  const token = fragment().get("token") ?? "";
  const response = await fetch(`${path}?${new URLSearchParams(query)}`, {
    headers: { Authorization: `Bearer ${encodeURIComponent(token)}` },
    signal,
  }).catch(() => {
    throw new Error("The connection to apiserver apf view is lost. Is it still running?");
  });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return text;
}

/**
 * @param {Node} node
 * @returns {string | null} the level, if the node is its row
 */
function levelOf(node) {
  return node instanceof Element ? node.getAttribute("data-level") : null;
}

/**
 * Changes only what differs, so that focus, selection, scrolling and tooltips survive. The rows of
 * levels are matched by name, and all other nodes by position.
 * @param {Node} shown
 * @param {Node} wanted
 * @returns {void}
 */
function patchChildren(shown, wanted) {
  const children = [...wanted.childNodes];
  const levels = new Set(children.map(levelOf));
  for (const old of [...shown.childNodes]) {
    if (!levels.has(levelOf(old))) old.remove();
  }
  for (const [index, child] of children.entries()) {
    const old = shown.childNodes[index];
    if (!old || levelOf(old) !== levelOf(child)) {
      shown.insertBefore(child, old ?? null);
    } else if (old instanceof Element && child instanceof Element && old.tagName === child.tagName) {
      for (const name of old.getAttributeNames()) {
        if (!child.hasAttribute(name)) old.removeAttribute(name);
      }
      for (const { name, value } of child.attributes) {
        if (old.getAttribute(name) !== value) old.setAttribute(name, value);
      }
      patchChildren(old, child);
    } else if (!old.isEqualNode(child)) {
      old.replaceWith(child);
    }
  }
  while (shown.childNodes.length > children.length) shown.lastChild?.remove();
}

/**
 * @param {unknown} error
 * @returns {string}
 */
function message(error) {
  return error instanceof Error ? error.message : String(error);
}

/**
 * The program does not know of a pause, so it renders the state as live. The next refresh after the
 * pause restores that.
 * @returns {void}
 */
function showPause() {
  const state = content.querySelector(".state.live");
  if (!pause.checked || !state) return;
  state.classList.replace("live", "paused");
  state.textContent = (state.textContent ?? "").replace("live", "paused");
}

/** @returns {Promise<void>} */
async function refresh() {
  try {
    const template = document.createElement("template");
    const requested = level;
    template.innerHTML = await get("content", { level });
    // A late response must not undo a click or a pause.
    if (requested !== level || pause.checked) return;
    const wasDown = content.matches(".lost, :has(.state.stale)");
    patchChildren(content, template.content);
    if (wasDown && hasFailed && content.querySelector(".state.live")) explanation.hidden = true;
    lost.hidden = true;
  } catch (error) {
    lost.textContent = message(error);
    lost.hidden = false;
  }
  content.classList.toggle("lost", !lost.hidden);
}

/** @returns {Promise<void>} */
async function showPausedLevel() {
  const template = document.createElement("template");
  template.innerHTML = await pausedDetails;
  const wanted = template.content.querySelector(`[data-detail="${CSS.escape(level)}"]`);
  if (!wanted) return;
  content.querySelector("[data-detail]")?.replaceWith(wanted);
  for (const row of content.querySelectorAll("[data-level]")) {
    const isShown = row.classList.toggle("shown", levelOf(row) === level);
    row.querySelector("button")?.setAttribute("aria-pressed", String(isShown));
  }
}

pause.addEventListener("change", () => {
  if (pause.checked) pausedDetails = get("details", {}).catch(() => "");
  showPause();
});

content.addEventListener("click", async ({ target }) => {
  const row = target instanceof Element ? target.closest("[data-level]") : null;
  if (!row) return;
  level = row.getAttribute("data-level") ?? "";
  const parameters = fragment();
  parameters.set("level", level);
  history.replaceState(null, "", `#${parameters}`);
  await (pause.checked ? showPausedLevel() : refresh());
  document.getElementById("detail")?.scrollIntoView({ block: "nearest" });
});

/**
 * @param {string} text
 * @returns {void}
 */
function showExplanation(text) {
  explanation.textContent = text;
  explanation.hidden = false;
  explanation.scrollIntoView({ block: "end" });
}

form.addEventListener("input", () => {
  questions++;
  explanation.hidden = true;
});

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const fields = [...new FormData(form)].map(([name, value]) => [name, String(value)]);
  const question = ++questions;
  hasFailed = false;
  showExplanation("Reading the FlowSchemas…");
  // The program waits for the cluster, and has its own timeout for that.
  const answer = await get("explain", Object.fromEntries(fields), null).catch((error) => new Error(message(error)));
  if (question !== questions) return;
  hasFailed = answer instanceof Error;
  showExplanation(message(answer));
});

// A failed login waits for somebody to load the page. `refresh` shows any error.
await get("login", {}).catch(message);

for (;;) {
  if (!pause.checked && !document.hidden) await refresh();
  await new Promise((resolve) => setTimeout(resolve, INTERVAL_MILLISECONDS));
}
