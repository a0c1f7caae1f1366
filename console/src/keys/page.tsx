import "./keys.css";

import { useEffect, useMemo, useState } from "react";

import { type Permitted, permittedRanges } from "../api/auth";
import { escapeBytes, unescapeBytes } from "../lib/bytes";
import { useLoad } from "../lib/load";
import { href, navigate, type Route } from "../lib/route";
import { Icon } from "../ui/icon";
import { PageHeader } from "../ui/layout";
import { Await } from "../ui/states";
import { KeysContext, useKeys } from "./context";
import { KeyPane } from "./key_pane";
import { PrefixPane } from "./prefix_pane";
import { Tree } from "./tree";

function Search() {
  const { search, refresh } = useKeys();
  const [text, setText] = useState("");
  useEffect(() => setText(escapeBytes(search)), [search]);
  return (
    <form
      role="search"
      onSubmit={(event) => {
        event.preventDefault();
        navigate(href("keys", { search: unescapeBytes(text) }));
      }}
    >
      <Icon name="search" />
      <input
        value={text}
        onChange={(event) => setText(event.target.value)}
        placeholder="Search by prefix"
        aria-label="Search by prefix"
        spellCheck={false}
      />
      <button type="button" className="button quiet" onClick={refresh} aria-label="Refresh" title="Refresh">
        <Icon name="refresh" />
      </button>
    </form>
  );
}

function Browser({ params, permitted }: { params: Route["params"]; permitted: Permitted }) {
  const { search = "", key, prefix = search, view } = params;
  const [version, setVersion] = useState(0);
  const scope = useMemo(
    () => ({ ...permitted, search, version, refresh: () => setVersion((old) => old + 1) }),
    [permitted, search, version],
  );
  return (
    <KeysContext.Provider value={scope}>
      <div className="browser">
        <section className="card" aria-label="Tree">
          <Search />
          <Tree selection={{ path: key ?? prefix, isPrefix: key === undefined }} />
        </section>
        <section className="card pane" aria-label="Details">
          {key ? <KeyPane key={key} name={key} view={view} /> : <PrefixPane key={prefix} prefix={prefix} view={view} />}
        </section>
      </div>
    </KeysContext.Provider>
  );
}

export function KeysPage({ params }: Pick<Route, "params">) {
  const permitted = useLoad(permittedRanges);
  return (
    <>
      <PageHeader title="Keys" />
      <Await loaded={permitted}>{(ranges) => <Browser params={params} permitted={ranges} />}</Await>
    </>
  );
}
