// The console's charts: throughput, backlog, errors and latency, with outages shaded.
"use strict";
(() => {
  const english = document.documentElement.lang === "en";
  const color = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  const number = new Intl.NumberFormat(english ? "en-US" : "ru", { maximumFractionDigits: 1 });
  const compact = new Intl.NumberFormat(english ? "en-US" : "ru", { notation: "compact" });
  const MOSCOW = "Europe/Moscow";
  const clock = new Intl.DateTimeFormat("ru", { timeZone: MOSCOW, hour: "2-digit", minute: "2-digit" });
  const day = new Intl.DateTimeFormat(english ? "en-GB" : "ru", { timeZone: MOSCOW, day: "numeric", month: "short" });
  const SIDES = ["gosuslugi", "emias"];
  const INTEGER_STEPS = [0, 1, 2, 3, 4, 5, 6, 7, 8].flatMap((power) => [1, 2, 5].map((step) => step * 10 ** power));
  const charts = [...document.querySelectorAll("[data-chart]")].map((element) => ({ element, plot: null }));
  const spans = document.querySelectorAll("[data-span]");
  let span = "hour";

  // Show the figures for the whole period, or for the step under the pointer.
  function updateLegend(chart, index) {
    const name = chart.element.dataset.chart;
    for (const side of SIDES) {
      const value = index == null ? chart.data[side].whole[name] : chart.data[side][name][index];
      chart.element.querySelector(`.series-${side} b`).textContent =
        value == null ? "–" : number.format(value) + (chart.element.dataset.unit || "");
    }
  }

  function shadeOutages(chart, plot) {
    const { ctx, bbox } = plot, right = bbox.left + bbox.width;
    const x = (seconds) => Math.min(Math.max(plot.valToPos(seconds, "x", true), bbox.left), right);
    ctx.save();
    ctx.fillStyle = color("--bad");
    for (const outage of chart.data.outages) {
      const width = Math.max((outage.until == null ? right : x(outage.until)) - x(outage.since), 3 * devicePixelRatio);
      const left = Math.min(x(outage.since), right - width);
      ctx.globalAlpha = 0.14;
      ctx.fillRect(left, bbox.top, width, bbox.height);
      ctx.globalAlpha = 1;
      ctx.fillRect(left, bbox.top, width, 2 * devicePixelRatio);
    }
    ctx.restore();
    chart.element.dataset.outages = chart.data.outages.length;
  }

  function draw(chart, data) {
    const box = chart.element.querySelector(".plot"), name = chart.element.dataset.chart;
    const axis = { stroke: color("--text-muted"), grid: { stroke: color("--border"), width: 1 }, ticks: { show: false }, font: "11px Golos Text" };
    const series = [data.at, ...SIDES.map((side) => data[side][name])];
    const isLatency = name === "most";
    chart.data = data;
    if (chart.plot) chart.plot.setData(series);
    else chart.plot = new uPlot({
      width: box.clientWidth, height: box.clientHeight, legend: { show: false }, padding: [8, 14, 0, 0],
      tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), MOSCOW),
      cursor: { y: false, drag: { x: false, y: false }, sync: { key: "overview" } },
      scales: { y: { range: (_, low, high) => [0, Math.max(high || 0, 1) * 1.1] } },
      axes: [
        { ...axis, grid: { show: false }, size: 24, space: 70, values: (_, ticks) => ticks.map((at) => (data.step < 3600 ? clock : day).format(at * 1000)) },
        { ...axis, size: 44, space: 26, ...(isLatency ? {} : { incrs: INTEGER_STEPS }), values: (_, ticks) => ticks.map((tick) => compact.format(tick)) },
      ],
      series: [{}, ...SIDES.map((side) => ({
        stroke: color(`--${side}-chart`), width: 1.75, spanGaps: true,
        ...(isLatency ? { points: { show: true, size: 4, fill: color(`--${side}-chart`) } } : { points: { show: false }, fill: `${color(`--${side}-chart`)}1f` }),
      }))],
      hooks: {
        drawClear: [(plot) => shadeOutages(chart, plot)],
        setCursor: [(plot) => updateLegend(chart, plot.cursor.idx)],
      },
    }, series, box);
    updateLegend(chart);
  }

  async function refresh(rebuild) {
    if (document.hidden) return;
    try {
      const response = await fetch(`/api/v1/traffic?span=${span}`);
      if (!response.ok) return;
      const data = await response.json();
      for (const chart of charts) {
        if (rebuild) { chart.plot?.destroy(); chart.plot = null; }
        draw(chart, data);
      }
    } catch {
      // live.js warns that the page is out of date
    }
  }

  for (const button of spans) {
    button.addEventListener("click", () => {
      span = button.dataset.span;
      for (const other of spans) other.setAttribute("aria-pressed", String(other === button));
      refresh(true);
    });
  }
  let resizeTimer;
  addEventListener("resize", () => { clearTimeout(resizeTimer); resizeTimer = setTimeout(refresh, 200, true); });
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => refresh(true));
  document.fonts.ready.then(() => refresh());
  setInterval(refresh, 10000, false);
})();
