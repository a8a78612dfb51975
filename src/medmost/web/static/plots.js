// Line charts of data that is embedded in the page. The data-plot attribute contains this JSON:
// {x: ISO dates or times, lines: [[name, CSS color property, values]], percent: true if the values are ratios}.
"use strict";
document.fonts.ready.then(() => {
  const locale = document.documentElement.lang === "en" ? "en-GB" : "ru";
  const cssColor = (property) => getComputedStyle(document.documentElement).getPropertyValue(property).trim();
  for (const figure of document.querySelectorAll("[data-plot]")) {
    const data = JSON.parse(figure.dataset.plot);
    const numberFormat = new Intl.NumberFormat(locale, data.percent ? { style: "percent", maximumFractionDigits: 1 } : {});
    const dayFormat = new Intl.DateTimeFormat(locale, { day: "numeric", month: "short", timeZone: "Europe/Moscow" });
    const legend = figure.querySelector(".legend");
    // The legend displays the mean of a ratio, or the latest value of a count.
    for (const [name, colorProperty, values] of data.lines) {
      const legendItem = document.createElement("span");
      const mean = values.reduce((sum, value) => sum + (value ?? 0), 0) / (values.length || 1);
      legendItem.textContent = `${name} ${numberFormat.format(data.percent ? mean : values.at(-1) ?? 0)}`;
      legendItem.style.color = cssColor(colorProperty);
      legend.append(legendItem);
    }
    // Label only the first tick of each day.
    const dayLabels = (_, ticks) => ticks
      .map((seconds) => dayFormat.format(seconds * 1000))
      .map((label, index, labels) => label === labels[index - 1] ? "" : label);
    const container = figure.querySelector(".plot");
    const axis = { stroke: cssColor("--text-muted"), grid: { stroke: cssColor("--border"), width: 1 }, ticks: { show: false }, font: "11px Golos Text" };
    new uPlot({
      width: container.clientWidth, height: container.clientHeight, legend: { show: false }, cursor: { show: false },
      scales: { y: { range: (_, min, max) => [0, (max || 1) * 1.1] } },
      axes: [
        { ...axis, size: 24, values: dayLabels },
        { ...axis, size: 48, values: (_, ticks) => ticks.map((tick) => numberFormat.format(tick)) },
      ],
      series: [{}, ...data.lines.map(([, colorProperty]) => ({ stroke: cssColor(colorProperty), width: 1.5, points: { size: 5 } }))],
    }, [data.x.map((time) => Date.parse(time) / 1000), ...data.lines.map(([, , values]) => values)], container);
  }
});
