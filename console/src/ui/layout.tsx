import { type FormEvent, type ReactNode, useEffect, useState } from "react";

import { type Bytes, escapeBytes, unescapeBytes } from "../lib/bytes";
import { formatClock } from "../lib/format";
import { refresh, useAge } from "../lib/load";
import { navigate } from "../lib/route";
import { Icon } from "./icon";

function Age() {
  const { readAt, isRecent, isCostly, error, isOverdue } = useAge();
  const isStale = error !== undefined || isOverdue;
  return (
    <div className="age muted">
      {readAt !== undefined && (isRecent && !isStale ? "Read just now" : `Read at ${formatClock(readAt)}`)}
      {!isRecent && !isStale && isCostly && ". Costly data is read less often."}
      <button className="button quiet" onClick={refresh} aria-label="Refresh" title="Refresh">
        <Icon name="refresh" />
      </button>
    </div>
  );
}

export function PageHeader({ title, children }: { title: string; children?: ReactNode }) {
  return (
    <header className="page-header">
      <h1>{title}</h1>
      {children}
      <Age />
    </header>
  );
}

/** A search field, whose text is `value` until the user types. */
export function Search(props: { label: string; value: Bytes; link: (text: Bytes) => string }) {
  const { label, value, link } = props;
  const [text, setText] = useState("");
  useEffect(() => setText(escapeBytes(value)), [value]);
  const submit = (event: FormEvent) => {
    event.preventDefault();
    navigate(link(unescapeBytes(text)));
    refresh();
  };
  return (
    <form role="search" onSubmit={submit}>
      <Icon name="search" />
      <input
        value={text}
        onChange={(event) => setText(event.target.value)}
        placeholder={label}
        aria-label={label}
        spellCheck={false}
      />
    </form>
  );
}

export function Card({ title, aside, children }: { title: string; aside?: ReactNode; children: ReactNode }) {
  return (
    <section className="card" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {aside}
      </header>
      {children}
    </section>
  );
}

export function Stat({ label, value, note }: { label: string; value: string; note?: string }) {
  return (
    <div className="card stat">
      <span className="muted">{label}</span>
      <small className="muted">{note}</small>
      <strong>{value}</strong>
    </div>
  );
}

/** A bar that is filled to `fraction`. The text beside it gives the number. */
export function Meter({ fraction, tone = "" }: { fraction: number; tone?: string }) {
  return (
    <span className={`meter ${tone}`} aria-hidden="true">
      <span style={{ width: `${100 * Math.min(Math.max(fraction, 0), 1)}%` }} />
    </span>
  );
}

/** A key on one line. If it is too long, its beginning is cut, because keys differ at their ends. */
export function KeyText({ name }: { name: Bytes }) {
  return (
    <span className="key-text mono ellipsis" title={escapeBytes(name)}>
      <bdi dir="ltr">{escapeBytes(name)}</bdi>
    </span>
  );
}

/** `path`, with a link for each of its prefixes. */
export function Breadcrumbs({ path, link }: { path: Bytes; link: (prefix: Bytes) => string }) {
  const maxLinks = 32;
  const ends = [...path.slice(0, -1).matchAll(/\//g)].slice(0, maxLinks).map((slash) => slash.index + 1);
  return (
    <span className="breadcrumbs mono">
      {ends.map((end, i) => (
        <a key={end} href={link(path.slice(0, end))}>
          {escapeBytes(path.slice(ends[i - 1] ?? 0, end))}
        </a>
      ))}
      {escapeBytes(path.slice(ends.at(-1) ?? 0))}
    </span>
  );
}

export function Tabs({ tabs }: { tabs: { label: string; href: string; isCurrent: boolean }[] }) {
  return (
    <nav className="tabs" aria-label="Views">
      {tabs.map(({ label, href, isCurrent }) => (
        <a key={label} href={href} aria-current={isCurrent ? "page" : undefined}>
          {label}
        </a>
      ))}
    </nav>
  );
}

/** Links to the pages before and after `page`, which counts from 0. */
export function Pager(props: { page: number; size: number; total: number; link: (page: number) => string }) {
  const { page, size, total, link } = props;
  if (total <= size) return null;
  return (
    <nav className="pager" aria-label="Pages">
      <span className="muted">
        {page * size + 1}–{Math.min((page + 1) * size, total)} of {total}
      </span>
      {page > 0 && (
        <a className="button" href={link(page - 1)}>
          Previous
        </a>
      )}
      {(page + 1) * size < total && (
        <a className="button" href={link(page + 1)}>
          Next
        </a>
      )}
    </nav>
  );
}

/** The page that a URL's parameter names, or the nearest that exists. */
export function pageOf(parameter: string | undefined, size: number, total: number): number {
  return Math.max(Math.min(Math.floor(Number(parameter)) || 0, Math.ceil(total / size) - 1), 0);
}
