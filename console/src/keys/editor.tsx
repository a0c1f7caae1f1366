import { type FormEvent, useEffect, useState } from "react";

import { type Conflict, type KeyValue, put } from "../api/kv";
import { type Bytes, escapeBytes, unescapeBytes } from "../lib/bytes";
import { formatCount } from "../lib/format";
import { useAction } from "../lib/load";
import { navigate } from "../lib/route";
import { Notice, WriteFailure } from "../ui/states";
import { plainText } from "../values/decode";
import { ValueDiff } from "../values/diff";
import { indentJson, parseJson } from "../values/json";
import { useKeys } from "./context";
import { asHex, asText, type Draft, isCrlfAfter, valueOf } from "./draft";

interface ConflictProps {
  name: Bytes;
  conflict: Conflict;
  base?: KeyValue;
  value?: Bytes;
}

function ConflictView({ name, conflict: { current }, base, value }: ConflictProps) {
  return (
    <>
      <Notice tone="error">
        <strong>Not saved.</strong>{" "}
        {!current
          ? "The key has been deleted since you opened it."
          : base
            ? `The key was changed at revision ${formatCount(current.modRevision)}, after you opened it.`
            : "The key already exists."}{" "}
        {current && "These are the differences from the stored value (−) to yours (+)."}{" "}
        {current?.lease && "If you overwrite it, it keeps its lease and expires with that."}
        {!current && base?.lease && "If you create it again, it has no lease and does not expire."}
      </Notice>
      {current && <ValueDiff name={name} before={current.value} after={value} />}
    </>
  );
}

/** The input of editors that were left without saving or cancelling. Logging out reloads the page, which clears it. */
const unsaved = new Map<string, { base?: KeyValue; keyText: string; draft: Draft }>();

/** Edits `read`. Without it, creates a key, whose name begins as `name`. */
export function Editor({ name, read }: { name: Bytes; read?: KeyValue }) {
  const { link, refresh } = useKeys();
  const id = `${read ? "edit" : "new"} ${name}`;
  // The guard must be the version that the draft began with, even if the page has read a newer one since.
  const [initial] = useState(
    () =>
      unsaved.get(id) ?? {
        base: read,
        keyText: escapeBytes(name),
        draft: asText(read?.value ?? "") ?? asHex(read?.value ?? ""),
      },
  );
  const { base } = initial;
  const [keyText, setKeyText] = useState(initial.keyText);
  const [draft, setDraft] = useState(initial.draft);
  useEffect(() => {
    if (draft !== initial.draft) unsaved.set(id, { base, keyText, draft });
  }, [id, initial, base, keyText, draft]);
  const [conflict, setConflict] = useState<Conflict>();
  const [hasChangedLineEnds, setChangedLineEnds] = useState(false);
  const { run, busy, error } = useAction();

  const key = unescapeBytes(keyText);
  const value = valueOf(draft);
  const otherForm = () => (value === undefined ? undefined : draft.isHex ? asText(value) : asHex(value));
  const indented = !draft.isHex && parseJson(draft.text) ? indentJson(draft.text) : undefined;
  const breaksJson = !draft.isHex && base && indented === undefined && parseJson(plainText(base.value) ?? "");
  const save = (guard: KeyValue | undefined) =>
    run(async () => {
      if (value === undefined) return;
      const refused = await put(key, value, guard);
      setConflict(refused);
      if (refused) return;
      unsaved.delete(id);
      refresh();
      navigate(link({ key }));
    });
  const onInsert = (data: DataTransfer, start: number, end: number) => {
    if (draft.isHex) return;
    const isCrlf = isCrlfAfter(draft, start, end, data.getData("text/plain"));
    if (isCrlf === undefined) setChangedLineEnds(true);
    else setDraft({ ...draft, isCrlf });
  };
  const submit = (event: FormEvent) => {
    event.preventDefault();
    save(base);
  };

  return (
    <form className="stack" onSubmit={submit}>
      {!base && (
        <label>
          Key
          <input
            className="mono"
            value={keyText}
            onChange={(event) => {
              setKeyText(event.target.value);
              setConflict(undefined);
            }}
            spellCheck={false}
            required
            autoFocus
          />
        </label>
      )}
      <textarea
        className="mono"
        aria-label="Value"
        placeholder="Value"
        rows={conflict ? 7 : 14}
        value={draft.text}
        onChange={({ target: { value: text } }) => setDraft((old) => ({ ...old, text }))}
        onPaste={({ clipboardData, currentTarget: area }) =>
          onInsert(clipboardData, area.selectionStart, area.selectionEnd)
        }
        onDrop={({ dataTransfer }) => onInsert(dataTransfer, 0, 0)}
        spellCheck={false}
        autoFocus={base !== undefined}
      />
      {value === undefined && <Notice tone="warning">Write each byte as two hexadecimal digits.</Notice>}
      {hasChangedLineEnds && !draft.isHex && (
        <Notice tone="warning">
          The pasted text left line ends of different kinds. All will be saved as {draft.isCrlf ? "CRLF" : "LF"}. To mix
          them, edit the value as hexadecimal.
        </Notice>
      )}
      {breaksJson && <Notice tone="warning">The stored value is JSON, and this is not.</Notice>}
      {conflict && <ConflictView name={key} conflict={conflict} base={base} value={value} />}
      <WriteFailure error={error} />
      <div className="actions">
        <label className="inline">
          <input
            type="checkbox"
            checked={draft.isHex}
            disabled={draft.isHex && !otherForm()}
            onChange={() => setDraft(otherForm() ?? draft)}
          />
          Hexadecimal
        </label>
        {!draft.isHex && (
          <label className="inline">
            <input
              type="checkbox"
              checked={draft.isCrlf}
              onChange={() => setDraft({ ...draft, isCrlf: !draft.isCrlf })}
            />
            CRLF line ends
          </label>
        )}
        <span className="grow" />
        {indented !== undefined && indented !== draft.text && (
          <button type="button" className="button" onClick={() => setDraft({ ...draft, text: indented })}>
            Indent
          </button>
        )}
        <a className="button" href={link(base ? { key: name } : { prefix: name })} onClick={() => unsaved.delete(id)}>
          Cancel
        </a>
        {conflict ? (
          <button
            key="force"
            type="button"
            className="button danger"
            disabled={busy}
            onClick={() => save(conflict.current)}
          >
            {conflict.current ? "Overwrite" : "Create it again"}
          </button>
        ) : (
          <button className="button primary" disabled={busy || value === undefined}>
            Save
          </button>
        )}
      </div>
    </form>
  );
}
