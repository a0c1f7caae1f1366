// Protobuf messages without their schema.
import { type Bytes, decodeUtf8, toHex } from "../lib/bytes";

const MAX_DEPTH = 24;
const MAX_INLINE = 72;

export interface Field {
  number: number;
  value: Bytes | bigint;
}

/** Undefined if `bytes` is no message. A fixed-width number is returned as its bytes. */
export function parseMessage(bytes: Bytes): Field[] | undefined {
  let at = 0;
  const varint = () => {
    let value = 0n;
    for (let shift = 0n; shift < 70n && at < bytes.length; shift += 7n) {
      const byte = bytes.charCodeAt(at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return undefined;
  };
  const take = (size?: bigint) =>
    size === undefined || size > bytes.length - at ? undefined : bytes.slice(at, (at += Number(size)));
  const readers = [varint, () => take(8n), () => take(varint()), undefined, undefined, () => take(4n)];

  const fields: Field[] = [];
  while (at < bytes.length) {
    const tag = varint() ?? 0n;
    const value = readers[Number(tag & 7n)]?.();
    if (tag < 8n || value === undefined) return undefined;
    fields.push({ number: Number(tag >> 3n), value });
  }
  return fields;
}

/** The values of a field of the type bytes, string or message. */
export function bytesFields(message: Bytes | undefined, number: number): Bytes[] {
  const fields = parseMessage(message ?? "") ?? [];
  return fields.flatMap((field) => (field.number === number && typeof field.value === "string" ? [field.value] : []));
}

/** The names of those fields that are known, and of their fields in turn. */
export type FieldNames = Partial<Record<number, string | [string, FieldNames]>>;

/** A tree like that of `protoc --decode_raw`. Leaves out empty fields, of which Kubernetes writes many. */
export function formatMessage(fields: Field[], names: FieldNames = {}, depth = 0): string[] {
  const indent = "  ".repeat(depth);
  return fields.flatMap(({ number, value }) => {
    const known = names[number] ?? `${number}`;
    const [name, inner] = typeof known === "string" ? [known] : known;
    if (typeof value === "bigint") return [`${indent}${name}: ${BigInt.asIntN(64, value)}`];
    if (value === "") return [];
    const text = decodeUtf8(value);
    const isPlain = text !== undefined && !/\p{Cc}/u.test(text);
    const nested = isPlain || depth >= MAX_DEPTH ? undefined : parseMessage(value);
    if (!nested) return [`${indent}${name}: ${text === undefined ? toHex(value) : JSON.stringify(text)}`];
    const lines = formatMessage(nested, inner, depth + 1);
    if (lines.length === 0) return [];
    const inline = `${indent}${name} { ${lines.map((line) => line.trim()).join(", ")} }`;
    return lines.length <= 2 && inline.length <= MAX_INLINE ? [inline] : [`${indent}${name} {`, ...lines, `${indent}}`];
  });
}
