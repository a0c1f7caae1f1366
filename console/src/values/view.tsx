import "./values.css";

import { type ReactNode, useMemo, useState } from "react";

import { formatCount } from "../lib/format";
import { Placeholder } from "../ui/states";
import type { Decoded } from "./decode";
import { JSON_TOKEN } from "./json";
import type { KubernetesObject } from "./kubernetes";

const MAX_CHARACTERS = 100_000;

/** Until the user asks, the children of a Secret are not in the document at all. */
export function Masked({ isSecret, children }: { isSecret: boolean; children: ReactNode }) {
  const [isRevealed, setRevealed] = useState(false);
  if (!isSecret || isRevealed) return children;
  return (
    <div className="masked">
      <Placeholder icon="lock" title="This Secret is masked">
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
        {token}
      </span>,
    );
    end = index + token.length;
  }
  return [...nodes, json.slice(end)];
}

function Code({ value }: { value: Decoded }) {
  const text = useMemo(() => value.toText(), [value]);
  const [showsAll, setShowsAll] = useState(false);
  const isLong = text.length > MAX_CHARACTERS;
  if (text === "") return <Placeholder icon="file" title="The value is empty" />;
  return (
    <>
      <pre className={`code ${value.format}`} tabIndex={0} aria-label="Value">
        {isLong && !showsAll
          ? text.slice(0, MAX_CHARACTERS)
          : value.format === "JSON" && !isLong
            ? highlightJson(text)
            : text}
      </pre>
      {isLong && !showsAll && (
        <button className="button" onClick={() => setShowsAll(true)}>
          Show the other {formatCount(text.length - MAX_CHARACTERS)} characters
        </button>
      )}
    </>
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
