import { type FormEvent, useEffect, useRef, useState } from "react";

import { type Conflict, type Guard, type KeyValue, put, putUnguarded } from "../api/kv";
import { type Bytes, escapeBytes, unescapeBytes } from "../lib/bytes";
import { formatClock, formatCount } from "../lib/format";
import { refresh, useAction } from "../lib/load";
import { ALL_KEYS, clip, covers, type KeyRange, keyRange, prefixRange } from "../lib/ranges";
import { navigate } from "../lib/route";
import { Confirm } from "../ui/confirm";
import { RangeList } from "../ui/range";
import { Notice, WriteFailure } from "../ui/states";
import { decodeValue, plainText } from "../values/decode";
import { ValueDiff } from "../values/diff";
import { indentJson, parseJson } from "../values/json";
import { useKeys } from "./context";
import { asHex, asText, isCrlfAfter, valueOf } from "./draft";
import { discard, keep, type Unsaved, useUnsaved } from "./unsaved";

interface ConflictProps {
  name: Bytes;
  conflict: Conflict;
  base: Unsaved["base"];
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
        {!current && base?.hasLease && "If you create it again, it has no lease and does not expire."}
      </Notice>
      {current && <ValueDiff name={name} before={current.value} after={value} />}
    </>
  );
}

/** What an editor begins with if there is no draft. A new key's name begins as the first that the user may write. */
function blankInput(name: Bytes, stored: KeyValue | undefined, writable: KeyRange[]) {
  const value = stored?.value ?? "";
  const first = clip(writable, prefixRange(name))[0]?.begin ?? name;
  return {
    base: stored && {
      modRevision: `${stored.modRevision}`,
      hasLease: stored.lease !== undefined,
      isJson: Boolean(parseJson(plainText(value) ?? "")),
    },
    keyText: escapeBytes(stored || first === ALL_KEYS.begin ? name : first),
    draft: asText(value) ?? asHex(value),
  };
}

/** What the user's roles mean for a new key of this name. */
function NameNotice({ name }: { name: Bytes }) {
  const { readable, writable } = useKeys();
  if (name === "") return null;
  if (!covers(writable, keyRange(name))) {
    return (
      <Notice tone="warning">
        Your roles do not let you write this key. {writable.length > 0 && "You may write:"}
        <RangeList ranges={writable} />
      </Notice>
    );
  }
  return covers(readable, keyRange(name)) ? null : (
    <Notice tone="warning">
      You may write this key but not read it. If it exists, Save replaces its value and its lease without a question.
    </Notice>
  );
}

interface EditorProps {
  /** The key, or with `isNew` the prefix in which one is created. */
  name: Bytes;
  isNew?: boolean;
  /** The key as the page has last read it. */
  stored?: KeyValue;
  /** The user may no longer read the key. */
  isDenied?: boolean;
}

export function Editor(props: EditorProps) {
  const [discards, setDiscards] = useState(0);
  const onDiscard = () => {
    discard(props.name, props.isNew ?? false);
    setDiscards(discards + 1);
  };
  return <Form key={discards} {...props} onDiscard={onDiscard} />;
}

function Form({ name, isNew = false, stored, isDenied, onDiscard }: EditorProps & { onDiscard: () => void }) {
  const { link, readable, writable } = useKeys();
  const unsaved = useUnsaved(name, isNew);
  const [resumed] = useState(unsaved);
  // The guard must be the version that the draft began with, even if the page has read a newer one since.
  const [initial] = useState(() => resumed ?? blankInput(name, stored, writable));
  const { base } = initial;
  const [keyText, setKeyText] = useState(initial.keyText);
  const [draft, setDraft] = useState(initial.draft);
  // A Secret stays one while its text is no valid JSON.
  const isSecret = useRef(resumed?.isSecret ?? false);
  useEffect(() => {
    isSecret.current ||= decodeValue(unescapeBytes(keyText), valueOf(draft) ?? "").isSecret;
    const isUntouched = keyText === initial.keyText && JSON.stringify(draft) === JSON.stringify(initial.draft);
    if (isUntouched && !resumed) return discard(name, isNew);
    const time = isUntouched && resumed ? resumed.time : Date.now();
    keep({ name, base, keyText, draft, isSecret: isSecret.current, time });
  }, [name, isNew, initial, resumed, base, keyText, draft]);
  const [conflict, setConflict] = useState<Conflict>();
  const [hasChangedLineEnds, setChangedLineEnds] = useState(false);
  const [savedUnread, setSavedUnread] = useState<Bytes>();
  const { run, busy, error } = useAction();

  const key = unescapeBytes(keyText);
  const value = valueOf(draft);
  const otherForm = () => (value === undefined ? undefined : draft.isHex ? asText(value) : asHex(value));
  const indented = !draft.isHex && parseJson(draft.text) ? indentJson(draft.text) : undefined;
  const breaksJson = !draft.isHex && base?.isJson && indented === undefined;
  const hasMovedOn = base && !isDenied && `${stored?.modRevision}` !== base.modRevision;
  const isReadable = covers(readable, keyRange(key));
  const save = (guard: Guard | undefined) =>
    run(async () => {
      if (value === undefined) return;
      if (isNew && !isReadable) {
        await putUnguarded(key, value);
        setSavedUnread(key);
        return discard(name, isNew);
      }
      const refused = await put(key, value, guard);
      setConflict(refused);
      if (refused) return;
      discard(name, isNew);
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
    save(base && { modRevision: BigInt(base.modRevision) });
  };

  return (
    <form className="stack" onSubmit={submit}>
      {resumed && unsaved && (
        <Notice tone="warning">
          <strong>This is your unsaved draft</strong> of {formatClock(resumed.time)}, not the stored value.{" "}
          <button type="button" className="button" onClick={onDiscard}>
            Discard the draft
          </button>
        </Notice>
      )}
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
      {unsaved && !unsaved.isStored && <p className="muted">This draft will not survive a reload of the page.</p>}
      {isDenied && <Notice tone="warning">Your roles no longer let you read this key.</Notice>}
      {isNew && <NameNotice name={key} />}
      {savedUnread === key && !unsaved && <Notice tone="good">Saved {escapeBytes(key)}.</Notice>}
      {hasMovedOn && !conflict && !busy && (
        <Notice tone="warning">Someone has {stored ? "changed" : "deleted"} the key since this edit began.</Notice>
      )}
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
        {unsaved && <span className="badge warning">draft</span>}
        {indented !== undefined && indented !== draft.text && (
          <button type="button" className="button" onClick={() => setDraft({ ...draft, text: indented })}>
            Indent
          </button>
        )}
        <a className="button" href={link(base ? { key: name } : { prefix: name })} onClick={() => discard(name, isNew)}>
          Cancel
        </a>
        {conflict ? (
          <Confirm question={conflict} disabled={busy} onClick={() => save(conflict.current)}>
            {conflict.current ? "Overwrite" : "Create it again"}
          </Confirm>
        ) : (
          <button className="button primary" disabled={busy || value === undefined}>
            Save
          </button>
        )}
      </div>
    </form>
  );
}
