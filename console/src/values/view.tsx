import "./values.css";

import { type ReactNode, useMemo, useState } from "react";

import { crc32 } from "../lib/bytes";
import { Placeholder } from "../ui/states";
import type { Decoded } from "./decode";
import { type Form, FormBar, formsOf, textOf } from "./forms";
import { JSON_TOKEN } from "./json";
import type { KubernetesObject } from "./kubernetes";
import { LongText, withMarks } from "./text";

const MAX_HIGHLIGHTED = 100_000; // characters

/** Until the user asks, the children of a Secret are not in the document at all. */
export function Masked({ isSecret, note, children }: { isSecret: boolean; note?: string; children: ReactNode }) {
  const [isRevealed, setRevealed] = useState(false);
  if (!isSecret || isRevealed) return children;
  return (
    <div className="masked">
      <Placeholder icon="lock" title="This Secret is masked">
        {note && <p>{note}</p>}
        <button type="button" className="button" onClick={() => setRevealed(true)}>
          Reveal
        </button>
      </Placeholder>
    </div>
  );
}

function highlightJson(json: string): ReactNode[] {
  const nodes: ReactNode[] = [];
  let end = 0;
  for (const { 0: token, index } of json.matchAll(JSON_TOKEN)) {
    if ("{}[],:".includes(token)) continue;
    const kind = !token.startsWith('"') ? "literal" : json[index + token.length] === ":" ? "name" : "string";
    nodes.push(
      json.slice(end, index),
      <span key={index} className={`json-${kind}`}>
        {withMarks(token)}
      </span>,
    );
    end = index + token.length;
  }
  return [...nodes, json.slice(end)];
}

/** The checksum tells values apart whose difference is decoded away, is out of sight, or is between look-alikes. */
function Code({ value }: { value: Decoded }) {
  const [chosen, setChosen] = useState<Form>();
  const forms = formsOf([value]);
  const form = forms.find((one) => one === chosen) ?? forms[0] ?? "Bytes";
  const text = useMemo(() => textOf(value, form), [value, form]);
  const checksum = useMemo(() => crc32(value.bytes), [value]);
  if (value.bytes === "") return <Placeholder icon="file" title="The value is empty" />;
  const isHighlighted = form === "Decoded" && value.format === "JSON" && text.length <= MAX_HIGHLIGHTED;
  return (
    <div>
      <pre className={`code ${form === "Bytes" ? "binary" : value.format}`} tabIndex={0} aria-label="Value">
        {isHighlighted ? highlightJson(text) : <LongText text={text} />}
      </pre>
      <FormBar note={`CRC-32 ${checksum}`} forms={forms} form={form} onChange={setChosen} />
    </div>
  );
}

function ObjectCard({ object }: { object: KubernetesObject }) {
  return (
    <section className="object" aria-label="Kubernetes object">
      <div>
        <span className="badge accent">{object.kind}</span>
        <strong>{object.name}</strong>
        <span className="muted">
          {object.namespace && `in ${object.namespace} · `}
          {object.apiVersion}
        </span>
      </div>
      {object.labels.length > 0 && (
        <div>
          {object.labels.map(([name, value], i) => (
            <span key={i} className="chip mono">
              <span className="muted">{name}=</span>
              {value}
            </span>
          ))}
        </div>
      )}
    </section>
  );
}

export function ValueView({ value }: { value: Decoded }) {
  return (
    <div className="stack">
      {value.object && <ObjectCard object={value.object} />}
      {value.format === "encrypted" && <p className="muted">Kubernetes has encrypted this value.</p>}
      <Masked isSecret={value.isSecret}>
        <Code value={value} />
      </Masked>
    </div>
  );
}
