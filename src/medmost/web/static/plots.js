// Small charts of numbers that the page itself holds: data-plot = {x: days or times, lines: [[name, colour, values]]}.
"use strict";
document.fonts.ready.then(() => {
  const lang = document.documentElement.lang === "en" ? "en-GB" : "ru";
  const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  for (const place of document.querySelectorAll("[data-plot]")) {
    const data = JSON.parse(place.dataset.plot);
    const number = new Intl.NumberFormat(lang, data.percent ? { style: "percent", maximumFractionDigits: 1 } : {});
    const legend = place.querySelector(".legend");
    for (const [name, tone, values] of data.lines) {
      const word = document.createElement("span");
      const mean = values.reduce((sum, value) => sum + (value ?? 0), 0) / (values.length || 1);
      word.textContent = `${name} ${number.format(data.percent ? mean : values.at(-1) ?? 0)}`; // a share over all days
      word.style.color = colour(tone);
      legend.append(word);
    }
    const box = place.querySelector(".plot");
    const axis = { stroke: colour("--soft"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false }, font: "11px Golos Text" };
    const day = new Intl.DateTimeFormat(lang, { day: "numeric", month: "short", timeZone: "Europe/Moscow" });
    new uPlot({
      width: box.clientWidth, height: box.clientHeight, legend: { show: false }, cursor: { show: false },
      scales: { y: { range: (_, low, high) => [0, (high || 1) * 1.1] } },
      axes: [
        { ...axis, size: 24, values: (_, ticks) => ticks.map((at) => day.format(at * 1000)).map((label, index, all) => label === all[index - 1] ? "" : label) },
        { ...axis, size: 48, values: (_, ticks) => ticks.map((tick) => number.format(tick)) },
      ],
      series: [{}, ...data.lines.map(([, tone]) => ({ stroke: colour(tone), width: 1.5, points: { size: 5 } }))],
    }, [data.x.map((at) => Date.parse(at) / 1000), ...data.lines.map((line) => line[2])], box);
  }
});
