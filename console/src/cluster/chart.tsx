import Chart from "chart.js/auto";
import { useEffect, useRef } from "react";

import { useStore } from "../lib/store";
import { Card } from "../ui/layout";
import { isDark } from "../ui/theme";
import { HISTORY_MS, type Point } from "./monitor";

export interface Series {
  label: string;
  field: Exclude<keyof Point, "time">;
}

interface Props {
  title: string;
  series: Series[];
  format: (value: number) => string;
  history: Point[];
}

const cssValue = (name: string) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
const formatAge = (seconds: number) =>
  seconds === 0 ? "now" : seconds % 60 ? `${-seconds} s` : `${-seconds / 60} min`;

function createChart(canvas: HTMLCanvasElement, series: Series[], format: Props["format"]) {
  const ticks = { color: cssValue("--muted"), font: { family: cssValue("--sans"), size: 11 } };
  const datasets = series.map(({ label }, i) => {
    const color = cssValue(`--series-${i}`);
    const data: { x: number; y: number }[] = [];
    return { label, data, borderColor: color, backgroundColor: color + "1f", fill: i === 0 };
  });
  return new Chart(canvas, {
    type: "line",
    data: { datasets },
    options: {
      animation: false,
      maintainAspectRatio: false,
      interaction: { mode: "index", intersect: false },
      elements: { point: { radius: 0 }, line: { borderWidth: 1.75, cubicInterpolationMode: "monotone" } },
      scales: {
        x: {
          type: "linear",
          max: 0,
          grid: { display: false, borderColor: cssValue("--line") },
          ticks: { ...ticks, count: 3, maxRotation: 0, callback: (value) => formatAge(Number(value)) },
        },
        y: {
          beginAtZero: true,
          grid: { color: cssValue("--line"), drawBorder: false, tickLength: 0 },
          ticks: { ...ticks, padding: 6, maxTicksLimit: 4, callback: (value) => format(Number(value)) },
        },
      },
      plugins: {
        legend: { display: false },
        tooltip: {
          callbacks: {
            title: ([item]) => `${Math.round(-(item?.parsed.x ?? 0))} s ago`,
            label: ({ dataset, parsed }) => `${dataset.label ?? ""}: ${isNaN(parsed.y) ? "–" : format(parsed.y)}`,
          },
        },
      },
    },
  });
}

/** `series` and `format` must be constants. */
export function LiveChart({ title, series, format, history }: Props) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const chart = useRef<ReturnType<typeof createChart>>();
  const dark = useStore(isDark);
  useEffect(() => {
    if (canvas.current) chart.current = createChart(canvas.current, series, format);
    return () => chart.current?.destroy();
  }, [series, format, dark]);
  useEffect(() => {
    const { current } = chart;
    const now = history.at(-1)?.time ?? 0;
    if (!current?.options.scales?.x) return;
    series.forEach(({ field }, i) => {
      const dataset = current.data.datasets[i];
      if (dataset) dataset.data = history.map((point) => ({ x: (point.time - now) / 1000, y: point[field] ?? NaN }));
    });
    const minutes = Math.ceil(Math.min(now - (history[0]?.time ?? now), HISTORY_MS) / 60_000);
    current.options.scales.x.min = -60 * Math.max(minutes, 1);
    current.update();
  }, [history, series, dark]);

  return (
    <Card title={title}>
      <dl className="legend">
        {series.map(({ label, field }, i) => {
          const value = history.at(-1)?.[field];
          return (
            <div key={field}>
              <dt>
                <span className="swatch" style={{ background: `var(--series-${i})` }} />
                {label}
              </dt>
              <dd>{value === undefined ? "–" : format(value)}</dd>
            </div>
          );
        })}
      </dl>
      <div className="chart">
        <canvas ref={canvas} role="img" aria-label={`${title} over time`} />
      </div>
    </Card>
  );
}
