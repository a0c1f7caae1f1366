export const formatCount = (count: number | bigint): string => count.toLocaleString("en-US");

export const plural = (count: number, noun: string): string => `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;

const significant = (value: number) => formatCount(value >= 100 ? Math.round(value) : Number(value.toPrecision(3)));

function inDecimalUnit(bytes: number): [size: number, unit: string] {
  const units = ["B", "kB", "MB", "GB", "TB"];
  const power = Math.min(Math.floor(Math.log10(Math.max(bytes, 1)) / 3), units.length - 1);
  return [bytes / 1000 ** power, units[power] ?? ""];
}

/** In decimal units, as quoratectl prints sizes. */
export function formatBytes(bytes: number): string {
  const [size, unit] = inDecimalUnit(bytes);
  return `${significant(size)} ${unit}`;
}

/** As `quoratectl status` prints a quota: in GiB or MiB if it is a whole number of them, and else in decimal units. */
export function formatQuota(bytes: number): string {
  const [MIB, GIB] = [2 ** 20, 2 ** 30];
  if (bytes < 10) return `${bytes} B`;
  if (bytes % GIB === 0) return `${bytes / GIB} GiB`;
  if (bytes % MIB === 0) return `${bytes / MIB} MiB`;
  const [size, unit] = inDecimalUnit(bytes);
  const rounded = Math.round(size * 10) / 10;
  return `${rounded.toFixed(rounded < 10 ? 1 : 0)} ${unit}`;
}

export const formatRate = (perSecond: number): string =>
  `${formatCount(perSecond >= 10 ? Math.round(perSecond) : Number(perSecond.toFixed(1)))}/s`;

export const formatLatency = (seconds: number): string =>
  seconds >= 1 ? `${significant(seconds)} s` : `${formatCount(Number((seconds * 1000).toPrecision(2)))} ms`;

export function formatDuration(seconds: number): string {
  const whole = Math.floor(seconds);
  const pair = (large: number, unit: string, small: number, smallUnit: string) =>
    `${formatCount(Math.floor(large))} ${unit}` + (small >= 1 ? ` ${Math.floor(small)} ${smallUnit}` : "");
  if (whole >= 86400) return pair(whole / 86400, "d", (whole % 86400) / 3600, "h");
  if (whole >= 3600) return pair(whole / 3600, "h", (whole % 3600) / 60, "min");
  return whole >= 60 ? pair(whole / 60, "min", whole % 60, "s") : `${whole} s`;
}

export function formatPercent(part: number, whole: number): string {
  const percent = whole > 0 ? (100 * part) / whole : 0;
  return percent > 0 && percent < 1 ? "<1%" : `${Math.round(percent)}%`;
}

/** The use of a quota, rounded down as `quoratectl status` does, so that 100% means full. */
export function formatUse(used: number, quota: number): string {
  const percent = (100 * used) / quota;
  return percent > 0 && percent < 1 ? "<1%" : `${Math.floor(percent)}%`;
}

/** An ID, which the API gives in decimal and the tools print in hexadecimal. */
export const formatId = (decimal: string): string => BigInt(decimal).toString(16);

/** With leading zeros, as the tools print it. */
export const formatLease = (decimal: string): string =>
  formatId(decimal).replace(
    /^(-?)(.*)/,
    (_, sign: string, digits: string) => sign + digits.padStart(16 - sign.length, "0"),
  );

export const formatClock = (unixMs: number): string => new Date(unixMs).toLocaleTimeString("en-GB");

export const formatDate = (unixMs: number): string => new Date(unixMs).toISOString().slice(0, 10);
