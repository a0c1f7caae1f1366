import type { Bytes } from "../../src/lib/bytes";

const varint = (n: number): Bytes =>
  n < 128 ? String.fromCharCode(n) : String.fromCharCode((n % 128) + 128) + varint(n >> 7);
export const field = (number: number, value: Bytes): Bytes => varint(number * 8 + 2) + varint(value.length) + value;

/** An object in the namespace "shop", as kube-apiserver stores it. `rest` is its fields after the metadata. */
export function kubernetesValue(kind: Bytes, name: Bytes, labels: Record<string, Bytes>, rest: Bytes = ""): Bytes {
  const pairs = Object.entries(labels).map(([label, value]) => field(11, field(1, label) + field(2, value)));
  const metadata = field(1, name) + field(3, "shop") + pairs.join("");
  return "k8s\0" + field(1, field(1, "v1") + field(2, kind)) + field(2, field(1, metadata) + rest);
}
