// Prometheus' text format, as far as the console needs it.

export interface Sample {
  name: string;
  labels: Partial<Record<string, string>>;
  value: number;
}

export function parseMetrics(text: string): Sample[] {
  return text.split("\n").flatMap((line) => {
    const [, name, labels = "", value] = /^(\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
    if (name === undefined) return [];
    const pairs = [...labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(
      ([, label = "", text]) => [label, text] as const,
    );
    return [{ name, labels: Object.fromEntries(pairs), value: Number(value) }];
  });
}

export const named = (samples: Sample[], name: string): Sample[] => samples.filter((sample) => sample.name === name);

/** The sum over all labels. */
export const total = (samples: Sample[], name: string): number =>
  named(samples, name).reduce((sum, sample) => sum + sample.value, 0);

/** How much each counter has grown. A restart resets counters, and then the growth is the new value. */
export function growth(before: Sample[], after: Sample[]): Sample[] {
  const id = ({ name, labels }: Sample) => name + JSON.stringify(labels);
  const old = new Map(before.map((sample) => [id(sample), sample.value]));
  return after.map((sample) => {
    const difference = sample.value - (old.get(id(sample)) ?? 0);
    return { ...sample, value: difference < 0 ? sample.value : difference };
  });
}

/** Interpolates within a bucket, as Prometheus does. Undefined if the histogram is empty. */
export function quantile(samples: Sample[], histogram: string, fraction: number): number | undefined {
  const counts = new Map<number, number>();
  for (const { labels, value } of named(samples, `${histogram}_bucket`)) {
    const bound = labels.le === "+Inf" ? Infinity : Number(labels.le);
    counts.set(bound, (counts.get(bound) ?? 0) + value);
  }
  const rank = fraction * (counts.get(Infinity) ?? 0);
  if (rank === 0) return undefined;
  let [lower, below] = [0, 0];
  for (const [upper, count] of [...counts].sort(([a], [b]) => a - b)) {
    if (count >= rank) return upper === Infinity ? lower : lower + ((upper - lower) * (rank - below)) / (count - below);
    [lower, below] = [upper, count];
  }
  return undefined;
}
