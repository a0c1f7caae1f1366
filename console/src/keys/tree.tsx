import { type KeyboardEvent, useEffect, useRef, useState } from "react";

import { type Bytes, escapeBytes } from "../lib/bytes";
import { formatCount } from "../lib/format";
import { useLoad } from "../lib/load";
import { ALL_KEYS, clip, covers } from "../lib/ranges";
import { navigate } from "../lib/route";
import { Icon } from "../ui/icon";
import { Failure, Loading, Placeholder } from "../ui/states";
import { useKeys } from "./context";
import { type Entry, entryOf, listLevel } from "./level";

const MAX_INDENT = 12;
/** A level takes a call for each large prefix, and each counts against the user's limits and is in the audit log. */
const [CALL_PAUSE_MS, MIN_PAUSE_MS] = [2000, 5000];
// A tree may contain only items, so a message is one too. It takes no focus.
const NOTE = { role: "treeitem", "aria-disabled": true };
const ITEMS = "[role=treeitem][tabindex]";

export type Selection = Pick<Entry, "path" | "isPrefix">;

interface LevelProps {
  prefix: Bytes;
  depth: number;
  selection: Selection;
}

const indent = (depth: number) => ({ paddingLeft: 6 + 14 * Math.min(depth, MAX_INDENT) });

function Item({ entry, isOnly, prefix, depth, selection }: LevelProps & { entry: Entry; isOnly: boolean }) {
  const { link } = useKeys();
  const { path, isPrefix, count } = entry;
  const isSelected = selection.path === path && selection.isPrefix === isPrefix;
  const leadsToSelection = isPrefix && selection.path.startsWith(path);
  const [isOpen, setOpen] = useState(leadsToSelection || (isPrefix && isOnly && depth < MAX_INDENT));
  const row = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (leadsToSelection) setOpen(true);
    if (isSelected) row.current?.scrollIntoView({ block: "nearest" });
  }, [leadsToSelection, isSelected]);

  const name = escapeBytes(path.slice(prefix.lastIndexOf("/") + 1)) || "(the prefix itself)";
  const activate = () => {
    if (isPrefix) setOpen(!isOpen || !isSelected);
    navigate(link(isPrefix ? { prefix: path } : { key: path }));
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === "Enter" || event.key === " ") activate();
    else if (isPrefix && event.key === (isOpen ? "ArrowLeft" : "ArrowRight")) setOpen(!isOpen);
    else return;
    event.preventDefault();
    event.stopPropagation();
  };
  return (
    <>
      <div
        ref={row}
        role="treeitem"
        tabIndex={-1}
        title={escapeBytes(path)}
        aria-level={depth + 1}
        aria-expanded={isPrefix ? isOpen : undefined}
        aria-selected={isSelected}
        style={indent(depth)}
        onClick={activate}
        onKeyDown={onKeyDown}
      >
        <span
          className="twisty"
          onClick={(event) => {
            if (!isPrefix) return;
            event.stopPropagation();
            setOpen(!isOpen);
          }}
        >
          {isPrefix && <Icon name="chevron" />}
        </span>
        <Icon name={isPrefix ? "folder" : "file"} />
        <span className="ellipsis">{name}</span>
        {isPrefix && <span className="count">{formatCount(count)}</span>}
      </div>
      {isPrefix && isOpen && <Level prefix={path} from="" depth={depth + 1} selection={selection} />}
    </>
  );
}

/**
 * One page of a level, followed by the next page once the user asks for it. If the selection comes later, a page
 * begins there too, so that the entries in between need not be read.
 */
function Level({ from, until, ...level }: LevelProps & { from: Bytes; until?: Bytes }) {
  const { prefix, depth, selection } = level;
  const { readable } = useKeys();
  const [showsNext, setShowsNext] = useState(false);
  const [jump, setJump] = useState<Bytes>();
  const [early, setEarly] = useState<Entry[]>([]);
  const end = jump ?? until;
  const ranges = clip(readable, { begin: from, end });
  const { data, error } = useLoad((signal) => listLevel(prefix, ranges, setEarly, signal), {
    version: JSON.stringify(ranges),
    everyMs: ({ calls }) => Math.max(calls * CALL_PAUSE_MS, MIN_PAUSE_MS),
  });
  const selected = selection.path.startsWith(prefix) ? entryOf(selection.path, prefix) : "";
  const next = data?.next === undefined ? undefined : entryOf(data.next, prefix);
  const hasNext = next !== undefined && (end === undefined || next < end);
  if (hasNext && !showsNext && selected >= next && (end === undefined || selected < end)) {
    if (jump === undefined) setJump(selected);
    else setShowsNext(true);
  }
  const isRoot = depth === 0 && from === "";
  const entries = data?.entries ?? (error?.isFinal ? [] : early);

  if (isRoot && entries.length === 0) {
    return (
      <div {...NOTE}>
        {data ? (
          <Placeholder icon="search" title={prefix ? "No keys with this prefix" : "No keys"}>
            {!covers(readable, ALL_KEYS) && "Only those that you may read are listed."}
          </Placeholder>
        ) : error ? (
          <Failure error={error} denied="Search for a prefix that you may read." />
        ) : (
          <Loading />
        )}
      </div>
    );
  }
  const showMore = (item: Element) => {
    // This item is about to disappear, and the focus would leave the tree.
    if (item.previousElementSibling instanceof HTMLElement) item.previousElementSibling.focus();
    setShowsNext(true);
  };
  return (
    <>
      {entries.map((entry) => (
        <Item key={entry.path} entry={entry} isOnly={data?.entries.length === 1 && from === ""} {...level} />
      ))}
      {!data && (
        <div className="tree-note" style={indent(depth + 1)} {...NOTE}>
          {error ? error.message : "Loading…"}
        </div>
      )}
      {hasNext &&
        (showsNext ? (
          <Level from={next} until={end} {...level} />
        ) : (
          <div
            role="treeitem"
            className="more"
            tabIndex={-1}
            aria-level={depth + 1}
            style={indent(depth + 1)}
            onClick={(event) => showMore(event.currentTarget)}
            onKeyDown={(event) => event.key === "Enter" && showMore(event.currentTarget)}
          >
            Show more
          </div>
        ))}
      {jump !== undefined && <Level from={jump} until={until} {...level} />}
    </>
  );
}

function moveFocus(event: KeyboardEvent<HTMLElement>) {
  const items = [...event.currentTarget.querySelectorAll<HTMLElement>(ITEMS)];
  const at = items.findIndex((item) => item === document.activeElement);
  const level = (item?: HTMLElement) => Number(item?.getAttribute("aria-level"));
  const targets: Partial<Record<string, HTMLElement>> = {
    ArrowDown: items[at + 1],
    ArrowUp: items[at - 1],
    ArrowRight: level(items[at + 1]) > level(items[at]) ? items[at + 1] : undefined,
    ArrowLeft: items.slice(0, Math.max(at, 0)).findLast((item) => level(item) < level(items[at])),
    Home: items[0],
    End: items.at(-1),
  };
  if (!(event.key in targets)) return;
  event.preventDefault();
  targets[event.key]?.focus();
}

export function Tree({ selection }: { selection: Selection }) {
  const { search } = useKeys();
  // The tree is one tab stop. It passes the focus on to an item, and must not catch Shift-Tab from there.
  const [hasFocus, setHasFocus] = useState(false);
  return (
    <div
      className="tree"
      role="tree"
      aria-label="Keys"
      tabIndex={hasFocus ? -1 : 0}
      onKeyDown={moveFocus}
      onBlur={() => setHasFocus(false)}
      onFocus={({ target, currentTarget: tree }) => {
        setHasFocus(true);
        if (target !== tree || !tree.matches(":focus-visible")) return;
        (tree.querySelector<HTMLElement>("[aria-selected=true]") ?? tree.querySelector(ITEMS))?.focus();
      }}
    >
      <Level key={search} prefix={search} from="" depth={0} selection={selection} />
    </div>
  );
}
