// Decides how a value is shown.
import { type Bytes, decodeUtf8, escapeBytes, toHex } from "../lib/bytes";
import { indentJson, parseJson } from "./json";
import { fromJson, fromProtobuf, type KubernetesObject } from "./kubernetes";

const SUMMARY_BYTES = 200;

export interface Decoded {
  bytes: Bytes;
  format: "text" | "JSON" | "binary" | "protobuf" | "encrypted";
  /** The lines to show. This takes time for a large value. */
  toText: () => string;
  object?: KubernetesObject;
  isSecret: boolean;
}

export function hexDump(bytes: Bytes): string {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const row = bytes.slice(at, at + 16);
    lines.push(
      `${at.toString(16).padStart(6, "0")}  ${toHex(row, "")
        .replace(/.{4}(?!$)/g, "$& ")
        .padEnd(39)}  ${row.replace(/[^ -~]/g, ".")}`,
    );
  }
  return lines.join("\n");
}

/** Undefined for binary data. */
export function plainText(value: Bytes): string | undefined {
  const text = decodeUtf8(value);
  return text === undefined || /[^\P{Cc}\t\n\r]/u.test(text) ? undefined : text;
}

function classify(value: Bytes): Omit<Decoded, "bytes" | "isSecret"> {
  if (value.startsWith("k8s:enc:")) return { format: "encrypted", toText: () => hexDump(value) };
  const message = fromProtobuf(value);
  if (message) return { format: "protobuf", toText: message.format, object: message.object };
  const text = plainText(value);
  if (text === undefined) return { format: "binary", toText: () => hexDump(value) };
  const json = parseJson(text);
  if (json) return { format: "JSON", toText: () => indentJson(text), object: fromJson(json) };
  return { format: "text", toText: () => text };
}

export function decodeValue(key: Bytes, value: Bytes): Decoded {
  const decoded = classify(value);
  const isSecret = decoded.object?.kind === "Secret" || /^\/[^/]+\/secrets\//.test(key);
  return { ...decoded, bytes: value, isSecret: isSecret && decoded.format !== "encrypted" };
}

/** One line for a list of changes. */
export function summarize({ bytes, format, object, isSecret }: Decoded): string {
  if (object) return `${object.kind} ${object.name}`;
  if (isSecret) return "masked";
  if (format !== "text" && format !== "JSON") return format;
  return escapeBytes(bytes.slice(0, SUMMARY_BYTES)) + (bytes.length > SUMMARY_BYTES ? "…" : "");
}
