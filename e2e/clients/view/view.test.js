// `apiserver apf view` in headless Chromium.
//
// $APISERVER_BINARY names the program, and $KUBECONFIG a server: this one or a kube-apiserver, whose
// current context may do everything. $CHROMIUM names the browser if `chromium` does not.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, afterEach, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";

const USER = "<img src=x onerror=alert(1)>, Inc.";
const FLOW_CONTROL = "flowcontrol.apiserver.k8s.io/v1";
const RBAC = "rbac.authorization.k8s.io";
const HELD = "/api/v1/namespaces/default/podtemplates?dryRun=All";
const PATIENCE_MILLISECONDS = 60_000;

const children = [];
const folder = mkdtempSync(join(tmpdir(), "view-"));
let browser;

function kubectl(args, input) {
  return execFileSync("kubectl", args, { input, encoding: "utf8", maxBuffer: 64 << 20 });
}

function start(program, args, stdout = "ignore") {
  const child = spawn(program, args, { stdio: ["ignore", stdout, "ignore"] });
  children.push(child);
  return child;
}

async function firstLine(child) {
  const [line] = await once(createInterface({ input: child.stdout }), "line");
  return line;
}

async function view(...args) {
  const child = start(process.env.APISERVER_BINARY, ["apf", "view", ...args], "pipe");
  const url = await firstLine(child);
  const page = await browser.newPage();
  page.setDefaultTimeout(PATIENCE_MILLISECONDS);
  await page.goto(url);
  return { child, page, url };
}

async function eventually(check) {
  for (const end = Date.now() + PATIENCE_MILLISECONDS; ; await sleep(200)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** The rows of a dump that are about the level `view`. */
function dump(name) {
  const text = kubectl(["get", "--raw", `/debug/api_priority_and_fairness/${name}`]);
  const [header, ...rows] = text.split("\n").map((line) => line.split(",").map((cell) => cell.trim()));
  const named = rows.map((row) => Object.fromEntries(header.map((column, at) => [column, row[at]])));
  return named.filter((row) => row.PriorityLevelName === "view");
}

/** A level with few seats and four places in queues, and a webhook that holds its requests. */
function manifests(port) {
  const metadata = { name: "view" };
  const limitResponse = { type: "Queue", queuing: { queues: 8, handSize: 2, queueLengthLimit: 2 } };
  const limited = { nominalConcurrencyShares: 1, borrowingLimitPercent: 0, limitResponse };
  const resources = { apiGroups: [""], resources: ["podtemplates"] };
  const rule = {
    subjects: [{ kind: "User", user: { name: USER } }],
    resourceRules: [{ ...resources, verbs: ["create"], namespaces: ["*"] }],
  };
  const schema = {
    matchingPrecedence: 60,
    priorityLevelConfiguration: metadata,
    distinguisherMethod: { type: "ByUser" },
    rules: [rule],
  };
  const webhook = {
    name: "view.example.com",
    admissionReviewVersions: ["v1"],
    sideEffects: "None",
    timeoutSeconds: 30,
    clientConfig: { url: `https://127.0.0.1:${port}` },
    rules: [{ ...resources, apiVersions: ["v1"], operations: ["CREATE"] }],
  };
  const binding = {
    roleRef: { apiGroup: RBAC, kind: "ClusterRole", name: "cluster-admin" },
    subjects: [{ apiGroup: RBAC, kind: "User", name: USER }],
  };
  const items = [
    { apiVersion: `${RBAC}/v1`, kind: "ClusterRoleBinding", metadata, ...binding },
    { apiVersion: FLOW_CONTROL, kind: "PriorityLevelConfiguration", metadata, spec: { type: "Limited", limited } },
    { apiVersion: FLOW_CONTROL, kind: "FlowSchema", metadata, spec: schema },
    { apiVersion: "admissionregistration.k8s.io/v1", kind: "ValidatingWebhookConfiguration", metadata, webhooks: [webhook] },
  ];
  return JSON.stringify({ apiVersion: "v1", kind: "List", items });
}

before(async () => {
  const executablePath = execFileSync("which", [process.env.CHROMIUM ?? "chromium"], { encoding: "utf8" });
  browser = await chromium.launch({ executablePath: executablePath.trim() });
});

// Pages and demos that kept running would slow down the later tests until their pages go stale.
afterEach(async () => {
  children.splice(0).forEach((child) => child.kill());
  await Promise.all(browser.contexts().map((context) => context.close()));
});

after(async () => {
  await browser.close();
  rmSync(folder, { recursive: true });
});

test("the numbers equal the dumps while a level is full and markup stays text", async (context) => {
  const sockets = [];
  const silent = createServer((socket) => sockets.push(socket.on("error", () => {})));
  await once(silent.listen(0, "127.0.0.1"), "listening");
  const objects = manifests(silent.address().port);
  kubectl(["apply", "-f", "-"], objects);
  context.after(() => {
    kubectl(["delete", "-f", "-"], objects);
    sockets.forEach((socket) => socket.destroy());
    silent.close();
  });
  await eventually(() => assert.equal(dump("dump_queues").length, 8));
  const { page } = await view();
  const complaints = [];
  page.on("console", (message) => complaints.push(message.text()));
  page.on("pageerror", (error) => complaints.push(error.message));
  const row = page.locator('[data-level="view"]');
  await row.click();
  const limit = Number(await row.locator("[data-limit]").textContent());

  // kubectl would retry the 429s.
  const proxy = start("kubectl", ["proxy", "--port=0"], "pipe");
  const address = (await firstLine(proxy)).split(" ").at(-1);
  const template = { spec: { containers: [{ name: "a", image: "a" }] } };
  for (let sent = 0; sent < limit + 4 + 3; sent++) {
    fetch(`http://${address}${HELD}`, {
      method: "POST",
      headers: { "Content-Type": "application/json", "Impersonate-User": USER },
      body: JSON.stringify({ metadata: { name: "held" }, template }),
    }).catch(() => {});
  }

  await eventually(async () => {
    const [[level], queues] = [dump("dump_priority_levels"), dump("dump_queues")];
    const dumped = [level.ExecutingRequests, level.WaitingRequests, level.RejectedRequests];
    assert.deepEqual(dumped, [String(limit), "4", "3"]);
    const cells = ["[data-seats]", '[data-label="waiting"]', '[data-label="429s"]'];
    assert.deepEqual(await Promise.all(cells.map((cell) => row.locator(cell).textContent())), dumped);
    const waiting = queues.map((queue) => queue.PendingRequests.replace(/^0$/, ""));
    assert.deepEqual(await page.locator(".queues span").allTextContents(), waiting);
    const flow = await page.locator(".flows tbody tr").first().locator("td").allTextContents();
    const hand = queues.filter((queue) => queue.PendingRequests !== "0").map((queue) => queue.Index);
    assert.deepEqual([...flow.slice(0, 5), flow[7]], [USER, "view", "view", String(limit), "4", hand.join(" ")]);
  });

  await page.getByLabel("User").fill(USER);
  await page.getByLabel("Request", { exact: true }).fill(`POST ${HELD}`);
  await page.getByRole("button", { name: "Explain" }).click();
  await page.getByText(`level view (nominal seats: ${limit}), flow ${USER}`).waitFor();
  assert.equal(await page.locator("img").count(), 0);
  assert.deepEqual(complaints, []);
});

test("the keyboard's focus stays on its level while other levels come and go", async () => {
  const { page } = await view();
  const focused = () => page.evaluate("document.activeElement.textContent");
  const spec = { type: "Limited", limited: { limitResponse: { type: "Reject" } } };
  const level = JSON.stringify({ apiVersion: FLOW_CONTROL, kind: "PriorityLevelConfiguration", metadata: { name: "a" }, spec });
  await page.getByRole("button", { name: "global-default" }).focus();

  for (const [verb, state] of [["create", "attached"], ["delete", "detached"]]) {
    kubectl([verb, "-f", "-"], level);
    await page.locator('[data-level="a"]').waitFor({ state });
    assert.equal(await focused(), "global-default");
  }
});

test("an explanation is scrolled into the window", async () => {
  const { page } = await view();
  const viewport = { width: 1366, height: 640 };
  await page.setViewportSize(viewport);
  await page.locator(".findings").waitFor();
  await page.getByLabel("Pause").check();
  await page.getByLabel("User").fill("alice");
  await page.getByLabel("User").press("Enter");
  const answer = page.getByText("level global-default (nominal seats");
  const { y, height } = await answer.boundingBox();
  assert.ok(y >= 0 && y + height <= viewport.height, `the answer spans ${y} to ${y + height}`);
});

test("a wrong token or Host is refused and a lost program is said", async () => {
  const { child, page, url } = await view();
  await page.locator(".state.live").waitFor();
  const stranger = await browser.newPage();
  await stranger.goto(`${url}0`);
  await stranger.getByText("The token is wrong or missing.").waitFor();
  assert.equal(await stranger.locator("[data-level]").count(), 0);
  const [response] = await once(get(url, { headers: { Host: "example.com" } }), "response");
  assert.equal(response.resume().statusCode, 403);
  child.kill();
  await page.getByText("The connection to apiserver apf view is lost.").waitFor();
});

test("a missing permission is said", async () => {
  const config = JSON.parse(kubectl(["config", "view", "--minify", "--flatten", "-o", "json"]));
  config.users[0].user.as = "nobody";
  writeFileSync(join(folder, "nobody"), JSON.stringify(config));
  const { page } = await view("--kubeconfig", join(folder, "nobody"));
  await page.getByText(/Seats and queues cannot be read. A permission is missing: .*"nobody" cannot get path/).waitFor();
  await page.getByText(/FlowSchemas and priority levels cannot be read. A permission is missing/).waitFor();
});

test("a lost cluster is said within sight, and its return is no alert", async () => {
  const data = join(folder, "data");
  const serve = (port) => start(process.env.APISERVER_BINARY, [`--secure-port=${port}`, `--data-dir=${data}`], "pipe");
  const server = serve(0);
  const [, port] = /127\.0\.0\.1:(\d+)/.exec(await firstLine(server));
  const { page } = await view("--kubeconfig", join(data, "kubeconfig"), "--context", "admin");
  await page.locator(".state.live").waitFor();
  await page.getByLabel("User").fill("alice");
  await page.getByLabel("User").press("Enter");
  await page.getByText(/by the FlowSchemas of .* UTC/).waitFor();
  const opacity = () => page.evaluate("getComputedStyle(document.getElementById('explanation')).opacity");
  assert.equal(await opacity(), "1");

  server.kill();
  await once(server, "exit");
  const alert = page.getByText(/The connection to the cluster is lost: .*refused/).first();
  await alert.waitFor();
  await page.locator(".numbers.stale").waitFor();
  assert.equal(await opacity(), "0.5");
  assert.ok((await page.evaluate("scrollY")) > 200);
  assert.ok((await alert.boundingBox()).y >= 0, "the alert is above the window");

  await page.getByLabel("User").press("Enter");
  await page.getByText("The FlowSchemas cannot be read.").waitFor();
  serve(port);
  await page.getByText("the API server restarted, or another server responded").waitFor();
  await page.locator("#explanation").waitFor({ state: "hidden" });
  await eventually(async () => assert.equal(await page.locator("#content .alert").count(), 0));
  assert.match(await page.locator(".state").textContent(), /1 API server seen/);
});

test("an explanation goes when its question is edited", async () => {
  const { page } = await view();
  await page.getByLabel("User").fill("system:node:n1");
  await page.getByLabel("User").press("Enter");
  await page.getByText("A real node is in the group system:nodes").waitFor();
  await page.getByLabel("Request", { exact: true }).fill("");
  assert.ok(await page.locator("#explanation").isHidden());
});

test("a click during a pause shows that level, and changes no number", async () => {
  const { page } = await view();
  await page.locator('[data-level="system"]').waitFor();
  await page.getByLabel("Pause").check();
  const numbers = () => page.locator(".state, dl, .levels").allTextContents();
  const paused = await numbers();
  // Another page shows when the program has newer numbers.
  const running = await browser.newPage();
  await running.goto(page.url());
  const first = await running.locator(".state.live").textContent();
  await eventually(async () => assert.notEqual(await running.locator(".state").textContent(), first));

  await page.locator('[data-level="system"]').click();
  await page.getByRole("heading", { name: "Level system" }).waitFor();
  assert.equal(await page.locator(".shown [aria-pressed=true]").textContent(), "system");
  assert.deepEqual(await numbers(), paused);
});

test("a reload keeps the chosen level", async () => {
  const { page } = await view();
  await page.locator('[data-level="node-high"]').click();
  await page.reload();
  await page.locator(".state.live").waitFor();
  assert.equal(await page.locator(".shown [aria-pressed=true]").textContent(), "node-high");
});

test("nothing is cut off on a phone", async (context) => {
  const name = "long".repeat(15);
  const spec = { type: "Limited", limited: { limitResponse: { type: "Reject" } } };
  const level = JSON.stringify({ apiVersion: FLOW_CONTROL, kind: "PriorityLevelConfiguration", metadata: { name }, spec });
  kubectl(["create", "-f", "-"], level);
  context.after(() => kubectl(["delete", "-f", "-"], level));

  for (const [args, ready] of [[[], `[data-level="${name}"]`], [["--demo"], ".rejections"]]) {
    const { child, page } = await view(...args);
    await page.setViewportSize({ width: 360, height: 667 });
    await page.locator(ready).waitFor();
    await page.getByLabel("User").fill("system:serviceaccount:ci:bot");
    await page.getByLabel("User").press("Enter");
    await page.getByText(/by the FlowSchemas of/).waitFor();
    const cut = await page
      .locator("html, section, pre, .levels td")
      .evaluateAll((all) => all.filter((it) => it.scrollWidth > it.clientWidth + 1).map((it) => it.textContent));
    assert.deepEqual(cut, []);
    child.kill();
  }
});

test("a phone shows the headings of the 429s, the level of each user, and the means", async () => {
  const { page } = await view("--demo");
  await page.setViewportSize({ width: 360, height: 667 });
  await page.locator(".rejections th", { hasText: "429s in" }).waitFor();
  await page.locator(".users").getByText("ci", { exact: true }).first().waitFor();
  for (const table of [".users", ".flows"]) {
    await page.locator(table).getByText("mean of").waitFor();
    await page.locator(`${table} td:nth-child(7)`).first().waitFor();
  }
});

test("the demo overloads a level", async () => {
  const { page } = await view("--demo");
  await page.locator('[data-level="ci"] td.waiting').first().waitFor();
  await page.locator(".findings").getByText("list-without-watch").waitFor();
  await page.locator(".rejections").getByText("the flow's queues were full").waitFor();
  await page.locator(".faults").getByText("slow-lists").waitFor();
});

test("a click on a level shows its charts on a small screen, with whole labels and plain words", async () => {
  const { page } = await view("--demo");
  // What a browser's own bars leave of 1366×768.
  const viewport = { width: 1366, height: 640 };
  await page.setViewportSize(viewport);
  await page.locator(".flows").getByText("all users of this FlowSchema").first().waitFor();
  assert.equal(await page.locator(".levels + .legend .full").textContent(), "all seats in use");
  await page.locator(".findings").getByText("list-without-watch").waitFor();
  await page.getByLabel("Pause").check();
  assert.match(await page.locator(".state").textContent(), /^paused, /);
  await page.locator('[data-level="ci"]').click();
  await eventually(async () => {
    const { y, height } = await page.locator("#detail").boundingBox();
    assert.ok(y >= 0 && y + height <= viewport.height, `the charts span ${y} to ${y + height}`);
    assert.match(await page.locator("#detail .about").textContent(), /such as a user, can wait in 4 queues/);
  });
  assert.match(await page.locator(".state").textContent(), /^paused, /);

  for (const width of [viewport.width, 400]) {
    await page.setViewportSize({ ...viewport, width });
    // A label is centred on its time, which can be at the very end of the axis.
    const room = await page.locator("figure.seats svg").evaluate((chart) => {
      const axis = chart.querySelector(".grid").getBBox();
      return chart.viewBox.baseVal.width - axis.x - axis.width - chart.querySelector(".x").getBBox().width / 2;
    });
    assert.ok(room >= 0, `${-room} units of the last label are cut off at a width of ${width}`);
  }
});
