// The charts of the overview.
"use strict";
(() => {
  const lang = document.documentElement.lang === "en" ? "en-GB" : "ru";
  const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  const number = new Intl.NumberFormat(lang, { maximumFractionDigits: 1 });
  const SIDES = [["gosuslugi", "g"], ["emias", "e"]];
  const charts = [...document.querySelectorAll("[data-chart]")].map((place) => ({ place, plot: null }));
  const spans = document.querySelectorAll("[data-span]");
  let span = "hour";

  // The numbers of the whole span, or those of the step under the pointer.
  function tell(chart, data, at) {
    const name = chart.place.dataset.chart;
    for (const [side, mark] of SIDES) {
      const value = at == null ? data[side].whole[name] : data[side][name][at];
      chart.place.querySelector(`.${mark} b`).textContent =
        value == null ? "–" : number.format(value) + (chart.place.dataset.unit || "");
    }
  }

  function draw(chart, data) {
    const box = chart.place.querySelector(".plot");
    const name = chart.place.dataset.chart;
    const axis = { stroke: colour("--soft"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false }, font: "11px Golos Text" };
    const series = [data.at, ...SIDES.map(([side]) => data[side][name])];
    chart.data = data;
    if (chart.plot) { chart.plot.setData(series); tell(chart, data); return; }
    const bars = name === "carried" && uPlot.paths.stepped({ align: 1 });
    chart.plot = new uPlot({
      width: box.clientWidth, height: box.clientHeight, legend: { show: false },
      tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), "Europe/Moscow"),
      cursor: { y: false, drag: { x: false, y: false } },
      scales: { y: { range: (_, low, high) => [0, Math.max(high || 0, 1) * 1.1] } },
      axes: [
        { ...axis, size: 24, values: (_, ticks) => ticks.map((at) => new Date(at * 1000).toLocaleString(lang, { timeZone: "Europe/Moscow", ...(data.step < 3600 ? { hour: "2-digit", minute: "2-digit" } : { day: "numeric", month: "short" }) })) },
        { ...axis, size: 38, values: (_, ticks) => ticks.map((tick) => number.format(tick)) },
      ],
      series: [{}, ...SIDES.map(([side]) => ({
        stroke: colour(`--${side}`), width: 1.5, points: { size: 4 }, spanGaps: true, ...(bars ? { paths: bars } : {}),
      }))],
      hooks: { setCursor: [(plot) => tell(chart, chart.data, plot.cursor.idx)] },
    }, series, box);
    tell(chart, data);
  }

  async function refresh(anew) {
    if (document.hidden) return;
    try {
      const answer = await fetch(`/api/v1/traffic?span=${span}`);
      if (answer.ok) { 
        const data = await answer.json();
        for (const chart of charts) {
          if (anew) { chart.plot?.destroy(); chart.plot = null; }
          draw(chart, data);
        }
      }
    } catch {
      // said above: the numbers are no longer fresh
    }
  }

  for (const button of spans) {
    button.addEventListener("click", () => {
      span = button.dataset.span;
      for (const one of spans) one.setAttribute("aria-pressed", String(one === button));
      refresh(true);
    });
  }
  let settling;
  addEventListener("resize", () => { clearTimeout(settling); settling = setTimeout(refresh, 200, true); });
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => refresh(true));
  document.fonts.ready.then(() => refresh());
  setInterval(refresh, 10000, false);
})();
