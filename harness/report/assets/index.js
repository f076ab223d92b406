// Draws the index from its embedded rows. Text of runs enters the page only as text nodes.
// The filters are kept in the address, after the #.
"use strict";
const FIRST_ROWS = { campaigns: 5, signatures: 5, runs: 25 };
const MORE_ROWS = 200;
const POLL_MS = 2000;
const GLYPHS = { invalid: "✗", unknown: "?", valid: "✓", running: "…", "not-judged": "–" };

const byId = (id) => document.getElementById(id);
const form = byId("finder");
const fields = [...form.elements].filter((field) => field.name);
const live = byId("live");
let index = JSON.parse(byId("data").textContent);
let limits = { ...FIRST_ROWS };

function element(tag, className, ...children) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  made.append(...children);
  return made;
}
const cell = (className, ...children) => element("td", className, ...children);
const small = (text) => element("small", "", text);
const code = (text) => element("code", "", text);
const link = (href, content) => Object.assign(element("a", "", content), { href });
const relative = (path) => "./" + path.split("/").map(encodeURIComponent).join("/");
const signatureLink = (id) => link("#signature=" + encodeURIComponent(id), code(id));
const novelty = (title) => small(title ? `known: ${title}` : "not a known defect");
const dotted = (...parts) => parts.filter(Boolean).join(" · ");
const count = (number) => String(number).replace(/\B(?=(\d{3})+$)/g, ",");
const countedRuns = (number) => `${count(number)} ${number === 1 ? "run" : "runs"}`;
const time = (seconds) => (seconds ? new Date(seconds * 1000).toISOString().slice(0, 16).replace("T", " ") : "");
const state = (row) => row.verdict ?? (row.running ? "running" : "not-judged");
const spaced = (name) => name.replace("-", " ");
const verdictCell = (row) => cell("v " + state(row), `${GLYPHS[state(row)]} ${spaced(state(row))}`, ...(row.interrupted ? [" ", element("span", "stamp", "interrupted")] : []));

function matches(filter, row, systems, signatures, texts) {
  if (filter.verdict && filter.verdict !== state(row)) return false;
  if (filter.system && !systems.includes(filter.system)) return false;
  if (filter.signature && !signatures.includes(filter.signature)) return false;
  if (filter.from && time(row.started_s) < filter.from) return false;
  if (filter.to && time(row.started_s).slice(0, 10) > filter.to) return false;
  if (!filter.q) return true;
  const text = [systems, signatures, texts].flat(3).join(" ").toLowerCase();
  return filter.q.toLowerCase().split(/\s+/).every((word) => text.includes(word));
}

// Groups runs, which come newest first, by signature.
function signaturesOf(runs) {
  const groups = new Map();
  for (const run of runs) {
    for (const signature of run.signatures) {
      if (!groups.has(signature.id)) groups.set(signature.id, { ...signature, runs: 0, last_s: run.started_s, known: run.known[signature.id] });
      const group = groups.get(signature.id);
      group.runs += 1;
      group.known &&= run.known[signature.id];
      group.first_s = run.started_s;
    }
  }
  return groups;
}

function runCells(run) {
  const hasPage = run.has_report || (live && run.system);
  const found = run.signatures.map((one) => element("div", "", signatureLink(one.id), " ", one.words, novelty(run.known[one.id])));
  const progress = run.running && `phase: ${run.phase ?? "starting"}`;
  const stamp = run.simulated ? [" ", element("span", "stamp", "simulation")] : [];
  const faults = run.nemesis === "none" ? "no faults" : run.nemesis;
  return [
    verdictCell(run),
    cell("nowrap", hasPage ? link(relative(run.folder + "/report.html"), code(run.id)) : code(run.id)),
    cell("nowrap", time(run.started_s), small(run.running || run.duration_s === null ? "" : `took ${run.duration_s} s`)),
    cell("test", dotted(run.release, run.suite, run.scenario ?? run.workload) || run.name, ...stamp, small(dotted(faults, run.seed && `seed ${run.seed}`))),
    cell("long", ...found, dotted(progress, !found.length && run.finding, ...run.remarks)),
  ];
}

function fill(name, rows, cells) {
  const section = byId(name);
  const drawn = rows.slice(0, limits[name]).map((row) => element("tr", "", ...cells(row)));
  section.hidden = rows.length === 0;
  section.querySelector("tbody").replaceChildren(...drawn);
  const more = section.querySelector("button");
  more.hidden = drawn.length === rows.length;
  more.textContent = `Show more ${name} (${count(rows.length - drawn.length)} left)`;
}

function draw() {
  const filter = Object.fromEntries(new FormData(form));
  const runs = index.runs.filter((run) => {
    const failures = run.signatures.map((one) => [one.words, one.symptoms]);
    const texts = [run.folder, run.release, run.scenario, run.workload, run.nemesis, run.suite, run.seed, run.finding, failures, run.interrupted ? "interrupted" : ""];
    return matches(filter, run, [run.system], run.signatures.map((one) => one.id), texts);
  });
  const campaigns = index.campaigns.filter((one) => matches(filter, one, one.systems, one.signatures, [one.name, one.page]));
  // First and last seen ignore the filters, or every failure would look new under a date filter.
  const ever = signaturesOf(index.runs);
  const signatures = [...signaturesOf(runs).values()].map((group) => ({ ...ever.get(group.id), runs: group.runs }));
  signatures.sort((one, other) => other.first_s - one.first_s);

  fill("runs", runs, runCells);
  fill("campaigns", campaigns, (one) => [
    verdictCell(one),
    cell("", link(relative(one.page), one.name)),
    cell("nowrap", time(one.started_s)),
    cell("", one.systems.join(", ")),
    cell("long", one.headline, small(one.totals)),
  ]);
  fill("signatures", signatures, (group) => [
    cell("", signatureLink(group.id)),
    cell("nowrap", group.system),
    cell("nowrap", countedRuns(group.runs)),
    cell("long", group.words, novelty(group.known)),
    cell("nowrap first-seen", time(group.first_s)),
    cell("nowrap last-seen", time(group.last_s)),
  ]);
  const byState = Object.keys(GLYPHS).map((name) => {
    const number = runs.filter((run) => state(run) === name).length;
    return number && `${count(number)} ${spaced(name)}`;
  });
  const share = runs.length < index.runs.length ? `${count(runs.length)} of ` : "";
  byId("totals").textContent = dotted(share + countedRuns(index.runs.length), ...byState);
  byId("empty").hidden = runs.length > 0;
  byId("empty").textContent = index.runs.length ? "No run matches these filters." : "No runs yet; harness run makes one.";
}

function readAddress() {
  const wanted = new URLSearchParams(location.hash.slice(1));
  const systems = [...index.runs.map((run) => run.system), ...index.campaigns.flatMap((one) => one.systems)];
  const choices = {
    verdict: Object.keys(GLYPHS).map((name) => [name, spaced(name)]),
    system: systems.filter(Boolean).sort().map((name) => [name, name]),
    signature: [...signaturesOf(index.runs).values()].map((one) => [one.id, `${one.id} ${one.words.slice(0, 90)}`]),
  };
  for (const field of fields) {
    const value = wanted.get(field.name) ?? "";
    if (choices[field.name]) {
      const options = new Map([["", "any"], ...choices[field.name]]);
      if (!options.has(value)) options.set(value, value);
      field.replaceChildren(...[...options].map(([key, label]) => new Option(label, key)));
    }
    if (field.value !== value) field.value = value;
  }
  draw();
}

function filtersChanged() {
  history.replaceState(null, "", "#" + new URLSearchParams([...new FormData(form)].filter(([, value]) => value)));
  limits = { ...FIRST_ROWS };
  draw();
}

async function poll() {
  let status = "Live: this page follows the runs.";
  try {
    const fresh = document.hidden ? index : await (await fetch("index.json")).json();
    if (JSON.stringify(fresh) !== JSON.stringify(index)) {
      const focused = document.activeElement.href;
      index = fresh;
      readAddress();
      [...document.links].find((one) => one.href === focused)?.focus({ preventScroll: true });
    }
  } catch {
    status = "Not live: harness serve does not answer.";
  }
  if (live.textContent !== status) live.textContent = status;
  setTimeout(poll, POLL_MS);
}

form.addEventListener("input", filtersChanged);
form.addEventListener("submit", (event) => event.preventDefault());
byId("clear").addEventListener("click", () => {
  form.reset();
  filtersChanged();
});
for (const name of Object.keys(FIRST_ROWS)) {
  byId(name).querySelector("button").addEventListener("click", () => {
    const firstNew = limits[name];
    limits[name] += MORE_ROWS;
    draw();
    byId(name).querySelector("tbody").rows[firstNew].querySelector("a")?.focus();
  });
}
addEventListener("hashchange", () => {
  readAddress();
  scrollTo(0, 0);
});
readAddress();
if (live) setTimeout(poll, POLL_MS);
