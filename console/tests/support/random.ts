const SEED = Number(process.env.QUORATE_SEED ?? 1);

/** For the names of tests, so that a failure prints it. */
export const SEEDED = `(seed ${SEED})`;

/** Integers from 0 to below `bound`, by the Park-Miller generator. */
export function seededRandom(): (bound: number) => number {
  let state = (SEED % 2147483646) + 1;
  return (bound) => (state = (state * 48271) % 2147483647) % bound;
}
