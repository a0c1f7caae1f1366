// Kubernetes stores built-in objects as "k8s\0" and a protobuf envelope, and custom resources as JSON.
import { type Bytes, escapeBytes, escapeText } from "../lib/bytes";
import { bytesFields, type FieldNames, formatMessage, parseMessage } from "./protobuf";

const MAGIC = "k8s\0";
const PAIR: FieldNames = { 1: "key", 2: "value" };
const TIME: FieldNames = { 1: "seconds", 2: "nanos" };
const METADATA: FieldNames = {
  1: "name",
  2: "generateName",
  3: "namespace",
  5: "uid",
  6: "resourceVersion",
  7: "generation",
  8: ["creationTimestamp", TIME],
  9: ["deletionTimestamp", TIME],
  11: ["labels", PAIR],
  12: ["annotations", PAIR],
  13: ["ownerReferences", { 1: "kind", 3: "name", 4: "uid", 5: "apiVersion" }],
  14: "finalizers",
  17: ["managedFields", { 1: "manager", 2: "operation", 3: "apiVersion", 4: ["time", TIME] }],
};

/** All texts are escaped for display. */
export interface KubernetesObject {
  apiVersion: string;
  kind: string;
  name: string;
  namespace: string;
  labels: [string, string][];
}

const first = (message: Bytes | undefined, number: number) => bytesFields(message, number)[0];
const text = (message: Bytes | undefined, number: number) => escapeBytes(first(message, number) ?? "");

/** `format` gives all fields of the object as text. */
export function fromProtobuf(value: Bytes): { object: KubernetesObject; format: () => string } | undefined {
  if (!value.startsWith(MAGIC)) return undefined;
  const envelope = value.slice(MAGIC.length);
  const [type, body] = [first(envelope, 1), first(envelope, 2)];
  const fields = parseMessage(body ?? "");
  if (type === undefined || fields === undefined) return undefined;
  const metadata = first(body, 1);
  return {
    object: {
      apiVersion: text(type, 1),
      kind: text(type, 2),
      name: text(metadata, 1),
      namespace: text(metadata, 3),
      labels: bytesFields(metadata, 11).map((pair) => [text(pair, 1), text(pair, 2)]),
    },
    format: () => formatMessage(fields, { 1: ["metadata", METADATA] }).join("\n"),
  };
}

const record = (value: unknown) => (typeof value === "object" && value ? (value as Record<string, unknown>) : {});
const string = (value: unknown) => (typeof value === "string" ? escapeText(value) : "");

export function fromJson(json: object): KubernetesObject | undefined {
  const { apiVersion, kind, metadata } = record(json);
  if (typeof apiVersion !== "string" || typeof kind !== "string") return undefined;
  const { name, namespace, labels } = record(metadata);
  return {
    apiVersion: string(apiVersion),
    kind: string(kind),
    name: string(name),
    namespace: string(namespace),
    labels: Object.entries(record(labels)).map(([label, value]) => [string(label), string(value)]),
  };
}
