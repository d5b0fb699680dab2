// The JavaScript client's exec, attach, logs, cp and port-forward, against the pod of connections/pod.yaml.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { buffer, text } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Attach, Cp, Exec, KubeConfig, Log, PortForward } from "@kubernetes/client-node";

const pod = ["connections", "target"];

/** @param {string} variable */
function connect(variable = "KUBECONFIG") {
  const config = new KubeConfig();
  config.loadFromFile(process.env[variable]);
  return config;
}

/**
 * Runs a command to its end.
 * @param {string[]} command
 */
async function exec(command, { container = "main", stdin = null, stdout = new PassThrough(), tty = false, user } = {}) {
  const stderr = new PassThrough();
  const ended = new Promise((resolve, reject) => {
    new Exec(connect(user)).exec(...pod, container, command, stdout, stderr, stdin, tty, resolve).catch(reject);
  });
  const [status, out, err] = await Promise.all([ended, buffer(stdout), text(stderr)]);
  return { status, out, err };
}

/**
 * The first bytes of a stream that stays open.
 * @param {Readable} stream
 * @param {number} length
 */
async function first(stream, length) {
  const chunks = [];
  for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
    chunks.push(chunk);
    if ((length -= chunk.length) <= 0) break;
  }
  return Buffer.concat(chunks);
}

test("exec keeps its streams apart and reports the exit code", async () => {
  const command = ["sh", "-c", 'cat; printf %s "$0" >&2; exit 7', "a+b &ü=%"];
  const { status, out, err } = await exec(command, { stdin: Readable.from(["in"]) });
  assert.deepEqual([`${out}`, err, status.details.causes], ["in", "a+b &ü=%", [{ reason: "ExitCode", message: "7" }]]);
});

test("a terminal is resized", async () => {
  const stdout = Object.assign(new PassThrough(), { rows: 24, columns: 80 });
  stdout.once("data", () => Object.assign(stdout, { rows: 50, columns: 132 }).emit("resize"));
  const script = 'for s in "24 80" "50 132"; do until [ "$(stty size 2>&1)" = "$s" ]; do sleep 0.1; done; echo $s; done';
  const { out } = await exec(["sh", "-c", script], { stdin: new PassThrough(), stdout, tty: true });
  assert.equal(`${out}`, "24 80\r\n50 132\r\n");
});

test("a failed exec says why", async () => {
  assert.match((await exec(["absent"])).status.message, /executable file not found/);
  assert.match((await exec(["true"], { container: "ended" })).status.message, /container not found \("ended"\)/);
  await assert.rejects(exec(["true"], { container: "absent" }), ({ message }) => message.endsWith(": 400"));
  await assert.rejects(exec(["true"], { user: "READER_KUBECONFIG" }), ({ message }) => message.endsWith(": 403"));
});

test("binary data is copied both ways", async (t) => {
  const [folder, data] = [await mkdtemp(join(tmpdir(), "connections-")), randomBytes(4 << 20)];
  t.after(() => rm(folder, { recursive: true }));
  await Promise.all(["up", "down"].map((name) => mkdir(join(folder, name))));
  await writeFile(join(folder, "up/javascript"), data);
  await exec(["rm", "-f", "/tmp/javascript"]);
  // Both calls return before the copy is complete.
  const cp = new Cp(connect());
  await cp.cpToPod(...pod, "main", join(folder, "up"), "/tmp");
  while (`${(await exec(["stat", "-c%s", "/tmp/javascript"])).out}` !== `${data.length}\n`) {
    await setTimeout(100, null, { signal: t.signal });
  }
  await cp.cpFromPod(...pod, "main", "tmp/javascript", join(folder, "down"));
  const copy = () => readFile(join(folder, "down/tmp/javascript")).catch(() => Buffer.alloc(0));
  while ((await copy()).length < data.length) await setTimeout(100, null, { signal: t.signal });
  assert.ok(data.equals(await copy()));
});

test("attach reaches the container's process", async (t) => {
  const [stdin, stdout] = [new PassThrough(), new PassThrough()];
  const socket = await new Attach(connect()).attach(...pod, "main", stdout, null, stdin, false);
  t.after(() => socket.close());
  stdin.write("javascript\n");
  assert.equal(`${await first(stdout, 15)}`, "got javascript\n");
});

test("logs are followed to their end", async () => {
  const log = new PassThrough();
  await new Log(connect()).log(...pod, "ended", log, { follow: true, tailLines: 2 });
  assert.equal(await text(log), "two\nthree\n");
});

test("port-forward carries several connections", async () => {
  const echoes = [1, 2, 3].map(async () => {
    const [input, output, data] = [new PassThrough(), new PassThrough(), randomBytes(1 << 20)];
    const socket = await new PortForward(connect()).portForward(...pod, [7000], output, null, input);
    input.write(data);
    assert.ok(data.equals(await first(output, data.length)));
    input.end();
    await once(socket, "close");
  });
  await Promise.all(echoes);
});

test("a closed port is reported", async () => {
  const errors = new PassThrough();
  const socket = await new PortForward(connect()).portForward(...pod, [7001], new PassThrough(), errors, new PassThrough());
  await once(socket, "close");
  assert.match(await text(errors.end()), /connection refused/);
});
