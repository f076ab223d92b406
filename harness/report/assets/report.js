"use strict";
(() => {
const root = document.documentElement;
const all = (selector, from = document) => [...from.querySelectorAll(selector)];
const byId = id => document.getElementById(id);
const data = JSON.parse(byId("data").textContent);
root.classList.add("scripted");
const theme = new URLSearchParams(location.search).get("theme");
if (theme === "light" || theme === "dark") root.dataset.theme = theme;

/* Copy buttons. If clipboard access is denied, `otherwise` runs and returns the button's text. */
function copies(button, text, otherwise) {
  const label = button.textContent;
  button.addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(text());
      button.textContent = "Copied";
    } catch {
      button.textContent = otherwise();
    }
    setTimeout(() => { button.textContent = label; }, 1500);
  });
}
for (const button of all("[data-copy]")) {
  const source = byId(button.dataset.copy);
  copies(button, () => source.textContent.trim(), () => { getSelection().selectAllChildren(source); return "Selected"; });
}

/* A narrow screen shows table rows as cards, in which each cell needs the headings of its column. */
for (const table of all(".scroll table")) {
  const [top, below] = table.tHead.rows, lower = [...below?.cells ?? []];
  const words = cell => [...cell.childNodes].map(node => node.textContent).join(" ").trim();
  const columns = [...top.cells].flatMap(cell => !below || cell.rowSpan > 1 ? [{ label: words(cell) }]
    : lower.splice(0, cell.colSpan).map((own, index) => ({ label: words(own), ...!index && { group: words(cell) } })));
  for (const cell of all("tbody td:not([colspan])", table)) {
    const { label, group } = columns[cell.cellIndex] ?? {};
    if (label) cell.dataset.label = group ? `${group}: ${label}` : label;
  }
  table.classList.add("cards");
}

/* The link runs/latest is one folder higher than the run. */
if (/\/runs\/latest\/[^/]*$/.test(location.pathname)) document.getElementById("index")?.setAttribute("href", "../../index.html");

/* Expand all collapsed sections for printing. */
let folded = [];
addEventListener("beforeprint", () => { folded = all("details:not([open])"); for (const d of folded) d.open = true; });
addEventListener("afterprint", () => { for (const d of folded) d.open = false; });

/* Zoom: one window of time for all panels. Times are microseconds since the run started. */
const chart = byId("chart");
const svgNs = "http:/" + "/www.w3.org/2000/svg";
const full = [0, data.end_us];
let view = [...full];
const geometries = all("svg.geo", chart).map(svg => ({ svg, height: svg.viewBox.baseVal.height, width: svg.viewBox.baseVal.width }));
const placed = all("[data-a]", chart).map(element => ({ element, a: +element.dataset.a, b: element.dataset.b === undefined ? null : +element.dataset.b }));
const axis = document.querySelector("#panel-time svg.panel");
const panels = all("svg.panel", chart);
const minimumUs = Math.max(50, data.end_us / 5000);
const percent = at => (at - view[0]) / (view[1] - view[0]) * 100;

function niceStep(span, wanted) {
  const raw = span / wanted, power = 10 ** Math.floor(Math.log10(raw)), part = raw / power;
  return power * (part <= 1 ? 1 : part <= 2 ? 2 : part <= 5 ? 5 : 10);
}
function element(name, attributes, parent, text) {
  const made = document.createElementNS(svgNs, name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  if (text !== undefined) made.textContent = text;
  parent.append(made);
  return made;
}
function drawTicks() {
  axis.replaceChildren();
  for (const line of all("line.grid", chart)) line.remove();
  const step = niceStep((view[1] - view[0]) / 1e6, Math.max(4, axis.clientWidth / 110));
  const digits = Math.max(0, -Math.floor(Math.log10(step) + 1e-9));
  for (let s = Math.ceil(view[0] / 1e6 / step) * step; s * 1e6 <= view[1]; s += step) {
    const x = percent(s * 1e6);
    if (x < 0 || x > 99) continue;
    const at = x.toFixed(3) + "%";
    element("line", { class: "tick", x1: at, x2: at, y1: 0, y2: 5 }, axis);
    element("text", { class: "tick-label", x: at, y: 19 }, axis, s.toFixed(digits));
    for (const panel of panels) {
      const geometry = panel.querySelector("svg.geo");
      if (!geometry) continue;
      const line = element("line", { class: "grid", x1: at, x2: at, y1: 0, y2: "100%" }, panel);
      panel.insertBefore(line, geometry);
    }
  }
}
function show(from, to) { draw(from, to); remember("time"); }
function draw(from, to) {
  let span = Math.min(Math.max(to - from, minimumUs), full[1]);
  const middle = (from + to) / 2;
  from = Math.min(Math.max(middle - span / 2, 0), full[1] - span);
  view = [from, from + span];
  for (const { svg, width, height } of geometries) {
    svg.setAttribute("viewBox", `${view[0] / full[1] * width} 0 ${span / full[1] * width} ${height}`);
  }
  for (const { element, a, b } of placed) {
    const x = percent(a);
    if (element.localName === "line") {
      element.setAttribute("x1", x + "%"); element.setAttribute("x2", x + "%");
    } else if (element.localName === "rect") {
      const left = Math.max(x, -1), right = Math.min(percent(b), 101);
      element.setAttribute("x", left + "%"); element.setAttribute("width", Math.max(right - left, 0) + "%");
    } else {
      /* Keep a label visible while part of its interval is in view. */
      const link = element.closest("a");
      const lasts = b === null ? link && all("rect[data-b]", link).some(rect => percent(+rect.dataset.b) > 6) : percent(b) > 6;
      element.setAttribute("x", (x < 0 && lasts ? 0 : x) + "%");
    }
  }
  drawTicks();
}
const move = { in: [.5, 0], out: [2, 0], left: [1, -.4], right: [1, .4] };
function act(what) {
  if (what === "all") return show(...full);
  const [scale, shift] = move[what], span = view[1] - view[0], middle = (view[0] + view[1]) / 2 + shift * span;
  show(middle - span * scale / 2, middle + span * scale / 2);
}
for (const button of all("[data-zoom]")) button.addEventListener("click", () => act(button.dataset.zoom));
for (const button of all("[data-zoom-to]")) button.addEventListener("click", () => {
  const [a, b] = button.dataset.zoomTo.split(",").map(Number), room = Math.max((b - a) * .5, full[1] / 100);
  draw(a - room, b + room);
  go("time");
});

/* The pointer: drag to zoom in, hover for a tooltip. */
const tip = byId("tip");
const plotBox = () => axis.getBoundingClientRect();
const timeAt = event => { const box = plotBox(); return view[0] + (event.clientX - box.left) / box.width * (view[1] - view[0]); };
let dragged = null;
const inPlot = event => { const box = plotBox(); return event.clientX >= box.left && event.clientX <= box.right; };
chart.addEventListener("pointerdown", event => {
  if (event.button !== 0 || event.pointerType === "touch" || event.target.closest("a") || !inPlot(event)) return;
  dragged = { from: timeAt(event), x: event.clientX, marks: panels.map(panel => element("rect", { class: "select", y: 0, height: "100%", width: 0 }, panel)) };
  event.preventDefault();
});
addEventListener("pointermove", event => {
  if (!dragged) return;
  const [a, b] = [dragged.from, timeAt(event)].sort((p, q) => p - q).map(percent);
  for (const mark of dragged.marks) { mark.setAttribute("x", a + "%"); mark.setAttribute("width", (b - a) + "%"); }
});
addEventListener("pointerup", event => {
  if (!dragged) return;
  for (const mark of dragged.marks) mark.remove();
  if (Math.abs(event.clientX - dragged.x) > 6) show(...[dragged.from, timeAt(event)].sort((p, q) => p - q));
  dragged = null;
});
chart.addEventListener("dblclick", () => act("all"));
chart.addEventListener("wheel", event => {
  if (!event.shiftKey && !event.ctrlKey) return;
  event.preventDefault();
  const span = view[1] - view[0], turn = event.deltaY || event.deltaX;
  if (event.ctrlKey) {
    const at = timeAt(event), scale = turn > 0 ? 1.25 : .8;
    show(at - (at - view[0]) * scale, at + (view[1] - at) * scale);
  } else show(view[0] + Math.sign(turn) * span * .15, view[1] + Math.sign(turn) * span * .15);
}, { passive: false });

const latency = document.querySelector("#panel-latency svg.panel");
const points = data.points, hidden = { ok: false, fail: false, info: false, kinds: new Set() };
const three = value => value >= 99.5 ? value.toFixed(0) : value >= 9.95 ? value.toFixed(1) : value.toFixed(2);
const length = us => us < 1000 ? us + " µs" : us < 1e6 ? three(us / 1e3) + " ms" : three(us / 1e6) + " s";
function nearest(event) {
  const box = latency.getBoundingClientRect();
  if (event.clientY < box.top || event.clientY > box.bottom) return null;
  const [low, high] = data.latency_ms, perUs = box.width / (view[1] - view[0]), radius = 14;
  const at = timeAt(event), reach = radius / perUs;
  let left = 0, right = points.t.length;
  while (left < right) { const middle = (left + right) >> 1; if (points.t[middle] < at - reach) left = middle + 1; else right = middle; }
  let best = null, distance = radius * radius;
  for (let i = left; i < points.t.length && points.t[i] <= at + reach; i++) {
    if (hidden.kinds.has(points.k[i]) || hidden[points.o[i] ? "fail" : "ok"]) continue;
    const x = box.left + (points.t[i] - view[0]) * perUs;
    const y = box.top + Math.log(high / Math.max(points.l[i] / 1e3, low)) / Math.log(high / low) * box.height;
    const d = (x - event.clientX) ** 2 + (y - event.clientY) ** 2;
    if (d < distance) { distance = d; best = { i, x: x - box.left, y: y - box.top }; }
  }
  return best;
}
const lanes = new Map(data.lanes.map(lane => [lane.id, lane]));
/* The last entry at or before a time. The first element of each entry is its time. */
function lastBefore(entries, at) {
  let left = 0, right = entries.length;
  while (left < right) { const middle = (left + right) >> 1; if (entries[middle][0] <= at) left = middle + 1; else right = middle; }
  return entries[left - 1];
}
let crosses = [], ring = null;
function forget() { tip.hidden = true; for (const cross of crosses) cross.remove(); crosses = []; if (ring) { ring.remove(); ring = null; } }
chart.addEventListener("pointerleave", forget);
chart.addEventListener("pointermove", event => {
  forget();
  if (!inPlot(event) || dragged) return;
  const at = timeAt(event), x = percent(at) + "%";
  crosses = panels.map(panel => element("line", { class: "cross", x1: x, x2: x, y1: 0, y2: "100%" }, panel));
  const wall = new Date(data.started_wall_ms + at / 1e3).toISOString().replace("T", " ").replace("Z", " UTC");
  const lines = [`${(at / 1e6).toFixed(3)} s  (${wall})`];
  const w = Math.floor(at / data.window_us);
  if (data.rate.ok[w] !== undefined) lines.push(`ok ${data.rate.ok[w]} /s · fail ${data.rate.fail[w]} /s · info ${data.rate.info[w]} /s`);
  if (data.quantiles_us[0][w] != null) lines.push(`p50 ${length(data.quantiles_us[0][w])} · p95 ${length(data.quantiles_us[1][w])} · p99 ${length(data.quantiles_us[2][w])}`);
  const led = lastBefore(data.led, at);
  if (led && at <= led[2]) lines.push("leader " + led[1]);
  const lane = lanes.get(event.target.closest(".row")?.id);
  if (lane && at <= lane.until_us) for (const [source, starts] of lane.sources) {
    const stretch = lastBefore(starts, at);
    if (stretch) lines.push(`${source}: ${data.held[stretch[1]]}` + (stretch[2] ? ` (${data.said[stretch[2] - 1]})` : ""));
  }
  if (lane) for (const [a, b, word] of lane.roles) if (a <= at && at < b) lines.push("role: " + word);
  for (const fault of data.faults) if (fault.from_us <= at && at <= fault.to_us) lines.push(`fault ${fault.id}: ${fault.label}`);
  const hit = nearest(event);
  if (hit) {
    const i = hit.i;
    lines.push(`operation ${points.i[i]}: ${data.kinds[points.k[i]]}, process ${points.p[i]}, ${points.o[i] ? "fail" : "ok"} after ${length(points.l[i])}` + (points.n[i] > 1 ? `, and ${points.n[i] - 1} like it` : ""));
    ring = element("circle", { class: "ring", cx: hit.x, cy: hit.y, r: 6 }, latency);
  }
  tip.textContent = lines.join("\n");
  tip.hidden = false;
  const box = chart.getBoundingClientRect(), px = event.clientX - box.left, py = event.clientY - box.top;
  tip.style.left = (px + tip.offsetWidth + 24 > box.width ? Math.max(0, px - tip.offsetWidth - 14) : px + 14) + "px";
  tip.style.top = (py + 14) + "px";
});

/* Filters. Each function applies the current values of its controls. */
const outcomeBoxes = all("[data-outcome]"), kindBoxes = all("input[data-kind]");
const fields = { checker: byId("checker-filter"), verdict: byId("verdict-filter"), op: byId("op-filter") };
function filterChart() {
  for (const box of outcomeBoxes) {
    hidden[box.dataset.outcome] = !box.checked;
    chart.classList.toggle("hide-" + box.dataset.outcome, !box.checked);
  }
  hidden.kinds = new Set(kindBoxes.filter(box => !box.checked).map(box => +box.dataset.kind));
  for (const path of all("path[data-k]", chart)) path.style.display = hidden.kinds.has(+path.dataset.k) ? "none" : "";
}
const operations = all("#op-table tbody tr").map(row => ({ row, text: ("process " + row.cells[1].textContent + " " + row.textContent).toLowerCase() }));
function filterOperations() {
  if (!fields.op) return;
  const words = fields.op.value.toLowerCase().trim();
  let shown = 0;
  for (const { row, text } of operations) { row.hidden = !text.includes(words); shown += !row.hidden; }
  byId("op-count").textContent = words ? `${shown} of ${operations.length}` : "";
}
const checkers = all("[data-verdict]").map(row => {
  const parts = all(`[data-checker="${row.dataset.checker}"]`);
  const texts = [row, ...parts.flatMap(part => all("h4, .story, .notes", part))];
  return { parts, verdict: row.dataset.verdict, text: texts.map(part => part.textContent).join(" ").toLowerCase() };
});
function filterCheckers() {
  if (!fields.checker) return;
  const words = fields.checker.value.toLowerCase().match(/\S+/g) ?? [], verdicts = fields.verdict.value;
  const active = words.length > 0 || verdicts !== "";
  let shown = 0;
  for (const { parts, verdict, text } of checkers) {
    const matches = words.every(word => text.includes(word)) && (!verdicts || verdicts.split(",").includes(verdict));
    for (const part of parts) part.hidden = !matches;
    shown += matches;
  }
  for (const group of all(".checks tbody, .checks tr:has(.folded)")) group.hidden = !group.querySelector("[data-verdict]:not([hidden])");
  if (active) for (const list of all(".checks details")) list.open = true;
  byId("checker-count").textContent = active ? `${shown} of ${checkers.length}` : "";
}
function filter() { filterChart(); filterCheckers(); filterOperations(); }
const presentFields = Object.entries(fields).filter(([, field]) => field);
for (const control of [...outcomeBoxes, ...kindBoxes, ...presentFields.map(([, field]) => field)]) {
  control.addEventListener("input", () => { filter(); remember(control.closest("section").id); });
}

/* The address holds the view: #ANCHOR?t=FROM-TO&hide=OUTCOME&hide-kind=KIND&checker=…&verdict=…&op=… */
function fragment(anchor) {
  const state = new URLSearchParams();
  if (view[1] - view[0] < full[1]) {
    const digits = view[1] - view[0] < 1e6 ? 6 : 3;
    state.set("t", view.map(us => +(us / 1e6).toFixed(digits)).join("-"));
  }
  for (const box of outcomeBoxes) if (!box.checked) state.append("hide", box.dataset.outcome);
  for (const box of kindBoxes) if (!box.checked) state.append("hide-kind", box.value);
  for (const [name, field] of presentFields) if (field.value) state.set(name, field.value);
  return "#" + anchor + (state.size ? "?" + state : "");
}
/* Delayed, because browsers drop rapid changes of the address, as from a mouse wheel. */
let remembering = 0;
const replaceAddress = anchor => history.replaceState(null, "", fragment(anchor));
function remember(anchor) {
  clearTimeout(remembering);
  remembering = setTimeout(replaceAddress, 60, anchor);
}
function go(anchor) {
  clearTimeout(remembering);
  if (location.hash === fragment(anchor)) reveal(anchor); else location.hash = fragment(anchor);
}
function restore() {
  const [, anchor, query] = location.hash.match(/^#?([^?]*)(.*)$/), state = new URLSearchParams(query);
  for (const box of outcomeBoxes) box.checked = !state.getAll("hide").includes(box.dataset.outcome);
  for (const box of kindBoxes) box.checked = !state.getAll("hide-kind").includes(box.value);
  for (const [name, field] of presentFields) field.value = state.get(name) ?? "";
  if (fields.verdict?.selectedIndex < 0) fields.verdict.value = "";
  filter();
  const [from, to = from + 1e6] = (state.get("t") ?? "").split("-").map(seconds => parseFloat(seconds) * 1e6);
  draw(...Number.isFinite(from + to) && from < to ? [from, to] : full);
  reveal(anchor);
}
/* Scrolls to an element, after clearing a filter that hides it and expanding the sections around it. */
function reveal(anchor) {
  document.querySelector(".target")?.classList.remove("target");
  const target = anchor && byId(anchor);
  if (!target) return;
  if (target.closest("[hidden]")) {
    for (const [, field] of presentFields) if (field.closest("section").contains(target)) field.value = "";
    filter();
    replaceAddress(anchor);
  }
  for (let folded = target.closest("details"); folded; folded = folded.parentElement.closest("details")) folded.open = true;
  target.classList.add("target");
  if (target.tabIndex < 0) target.tabIndex = -1;
  target.focus({ preventScroll: true });
  target.scrollIntoView({ block: "start" });
}
addEventListener("hashchange", restore);
addEventListener("click", event => {
  const link = event.target.closest('a[href^="#"]');
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  go(link.getAttribute("href").slice(1));
});
copies(byId("copy-link"), () => { replaceAddress("time"); return location.href; }, () => "Copy it from the address bar");

/* Mark the link of the section that is in view. Of two sections side by side, the first counts. */
const nav = document.querySelector(".sections"), sectionLinks = all("a", nav);
function markSection() {
  const edge = nav.getBoundingClientRect().bottom + 60;
  const current = sectionLinks.find(link => byId(link.hash.slice(1)).getBoundingClientRect().bottom > edge);
  for (const link of sectionLinks) link.ariaCurrent = link === current ? "location" : null;
}
addEventListener("scroll", markSection, { passive: true });

restore();
markSection();
let resizing = 0;
addEventListener("resize", () => { cancelAnimationFrame(resizing); resizing = requestAnimationFrame(drawTicks); });
})();
