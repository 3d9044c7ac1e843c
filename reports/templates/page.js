/* Shows the values of charts under the pointer and the arrow keys. Everything else on the page works without it. */
"use strict";

const all = (root, selector) => [...root.querySelectorAll(selector)];
const numbers = list => list.split("|").map(Number);

function append(parent, tag, className, text = "") {
  return parent.appendChild(Object.assign(document.createElement(tag), { className, textContent: text }));
}

/* The edges of a plot in the window, in whichever of its drawings is displayed. */
function edges(readout) {
  const svg = all(readout.parentNode, "svg[data-edges]").find(one => one.getBoundingClientRect().width);
  const box = svg.getBoundingClientRect();
  return numbers(svg.dataset.edges).map(edge => box.left + edge * box.width / svg.viewBox.baseVal.width);
}

function clock(milliseconds) {
  const date = new Date(milliseconds);
  const utc = `${date.toISOString().slice(0, 19).replace("T", " ")} UTC`;
  return date.getTimezoneOffset() ? `${utc}, ${date.toTimeString().slice(0, 8)} local` : utc;
}

function describe(tip, readouts, stop) {
  const { labels, step, started } = readouts[0].dataset;
  tip.replaceChildren();
  append(tip, "strong", "", labels.split("|")[stop]);
  if (started) append(tip, "p", "note", clock(Number(started) + stop * step * 1000));

  for (const readout of readouts) {
    const label = readout.parentNode.querySelector(".panel")?.textContent;
    if (readouts.length > 1) append(tip, "p", "note", label);
    for (const series of all(readout, "data")) {
      const key = readout.closest("figure").querySelector(`.keys [class$="${series.dataset.style}"]`)?.closest("li");
      const row = append(tip, "p", "reading", `${series.textContent || key?.textContent.trim() || label} `);
      if (key) row.prepend(key.firstChild.cloneNode(true));
      append(row, "strong", "", series.value.split("|")[stop] || "none");
    }
  }

  const overlaps = ({ dataset: { from, to } }) => from < (stop + 1) * step && to >= stop * step;
  const active = all(readouts[0], "[data-from]").filter(overlaps);
  for (const name of new Set(active.map(period => period.textContent))) append(tip, "p", "", name);
}

/* Gives the plots in `area`, which share their x axis, one cursor. */
function follow(area) {
  const readouts = all(area, ".readout");
  if (!readouts[0]?.dataset.places) return;
  const places = numbers(readouts[0].dataset.places);
  const cursor = append(area, "div", "cursor");
  const tip = append(area, "div", "tip");
  let stop = 0;

  tip.setAttribute("role", "status");
  area.setAttribute("role", "group");
  area.setAttribute("aria-label", "Chart. The left and right arrow keys read its values.");
  area.classList.add("plot");
  area.tabIndex = 0;

  function show(wanted) {
    stop = Math.max(0, Math.min(wanted, places.length - 1));
    describe(tip, readouts, stop);

    const [left, right] = edges(readouts[0]);
    const box = area.getBoundingClientRect();
    const x = left + places[stop] * (right - left) - box.left;
    const beside = x > box.width / 2 ? x - tip.offsetWidth - 12 : x + 12;
    cursor.style.left = `${x}px`;
    tip.style.left = `${Math.max(0, Math.min(beside, box.width - tip.offsetWidth))}px`;
    tip.style.top = `${Math.max(0, 56 - box.top)}px`;
  }

  function point(event) {
    const [left, right] = edges(readouts[0]);
    const distances = places.map(place => Math.abs(left + place * (right - left) - event.clientX));
    show(distances.indexOf(Math.min(...distances)));
  }

  function press(event) {
    if (event.key === "Escape") tip.replaceChildren();
    const stride = event.shiftKey ? 10 : 1;
    const wanted = { ArrowLeft: stop - stride, ArrowRight: stop + stride, Home: 0, End: Infinity }[event.key];
    if (wanted === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    show(wanted);
  }

  area.addEventListener("pointermove", point);
  area.addEventListener("pointerdown", point);
  area.addEventListener("keydown", press);
  area.addEventListener("focus", () => show(stop));
  for (const type of ["pointerleave", "blur"]) area.addEventListener(type, () => tip.replaceChildren());
}

function markView() {
  const links = all(document, "nav a");
  const current = links.find(link => link.hash === location.hash) ?? links[0];
  for (const link of links) link.setAttribute("aria-current", link === current);
}

all(document, ".opening, .stacked > div, .multiples > div").forEach(follow);
addEventListener("hashchange", markView);
markView();
